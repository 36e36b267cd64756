//! PromQL queries, which run as the SQL table function `promql`.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use serde::{Deserialize, Deserializer};
use watershed_schema::sql::literal;

use crate::{Client, Error, QueryStream, decode};

/// A query, by default at the server's current time. Await it to run it.
#[derive(Clone, Debug)]
#[must_use = "a query runs when it is awaited"]
pub struct Query<'a> {
    client: &'a Client,
    text: String,
    /// The function's arguments after the text.
    times: String,
}

/// The result of a query. A scalar is one series without labels.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Response {
    /// In the order of the query.
    pub series: Vec<Series>,
    /// Reasons why the result may be incomplete or wrong.
    pub warnings: Vec<String>,
}

/// The samples of one set of labels, oldest first.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Series {
    /// Includes `__name__` if the query keeps the metric's name.
    pub labels: BTreeMap<String, String>,
    /// Samples that are numbers.
    pub samples: Vec<(SystemTime, f64)>,
    /// Samples that are native histograms.
    pub histograms: Vec<(SystemTime, Histogram)>,
}

/// A native histogram.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Histogram {
    /// The number of observations.
    #[serde(deserialize_with = "number")]
    pub count: f64,
    /// Their sum.
    #[serde(deserialize_with = "number")]
    pub sum: f64,
    /// The buckets that are not empty, ascending.
    #[serde(default)]
    pub buckets: Vec<Bucket>,
}

/// A bucket of a [`Histogram`].
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Bucket {
    /// The included bounds: 0 the upper, 1 the lower, 2 neither, 3 both.
    pub boundaries: u8,
    /// The lower bound.
    #[serde(deserialize_with = "number")]
    pub lower: f64,
    /// The upper bound.
    #[serde(deserialize_with = "number")]
    pub upper: f64,
    /// The number of observations in this bucket alone.
    #[serde(deserialize_with = "number")]
    pub count: f64,
}

/// Numbers are text, because JSON has no NaN and no infinity.
fn number<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    let text = String::deserialize(from)?;
    text.parse().map_err(serde::de::Error::custom)
}

#[derive(Deserialize)]
struct Row {
    name: Option<String>,
    labels: BTreeMap<String, String>,
    timestamp: SystemTime,
    value: Option<f64>,
    histogram: Option<Histogram>,
    warnings: Option<String>,
}

impl Client {
    /// Starts a PromQL query.
    pub fn promql(&self, query: &str) -> Query<'_> {
        Query {
            client: self,
            text: literal(query),
            times: String::new(),
        }
    }
}

fn time(at: SystemTime) -> String {
    let (sign, distance) = match at.duration_since(UNIX_EPOCH) {
        Ok(after) => ("", after),
        Err(before) => ("-", before.duration()),
    };
    format!("to_timestamp_millis({sign}{})", distance.as_millis())
}

impl Query<'_> {
    /// Evaluates the query at this time.
    pub fn at(mut self, at: SystemTime) -> Self {
        self.times = format!(", {}", time(at));
        self
    }

    /// Evaluates the query at `start` and after each `step`, up to `end`.
    pub fn range(mut self, start: SystemTime, end: SystemTime, step: Duration) -> Self {
        self.times = format!(", {}, {}, '{}ms'", time(start), time(end), step.as_millis());
        self
    }

    /// Runs the query and yields Arrow batches with a row for each sample.
    ///
    /// # Errors
    /// [`Error::Status`] when the query is invalid, or the server has no PromQL.
    pub async fn rows(self) -> Result<QueryStream, Error> {
        let sql = format!("SELECT * FROM promql({}{})", self.text, self.times);
        let rows = self.client.query_stream(&sql).await;
        rows.map_err(|error| match &error {
            Error::Status(status) if status.message().contains(UNKNOWN_FUNCTION) => Error::local(
                tonic::Status::unimplemented("this server has no PromQL; upgrade it"),
            ),
            _ => error,
        })
    }

    async fn collect(self) -> Result<Response, Error> {
        let (mut batches, mut response) = (self.rows().await?, Response::default());
        let mut rows = Vec::new();
        while let Some(batch) = batches.try_next().await? {
            decode::rows(&batch, &mut rows)?;
            rows.drain(..).for_each(|row| response.add(row));
        }
        Ok(response)
    }
}

/// Part of the error of a server from before PromQL.
const UNKNOWN_FUNCTION: &str = "refused: table function";

impl Response {
    /// The rows of a series arrive together, and each has all warnings.
    fn add(&mut self, mut row: Row) {
        if let Some(warnings) = row.warnings.filter(|_| self.warnings.is_empty()) {
            self.warnings.extend(warnings.lines().map(str::to_owned));
        }
        if row.value.is_none() && row.histogram.is_none() {
            return;
        }
        let name = row.name.map(|name| ("__name__".to_owned(), name));
        row.labels.extend(name);
        let last = self.series.pop_if(|last| last.labels == row.labels);
        let mut series = last.unwrap_or_default();
        series.labels = row.labels;
        let at = row.timestamp;
        series.samples.extend(row.value.map(|one| (at, one)));
        series.histograms.extend(row.histogram.map(|one| (at, one)));
        self.series.push(series);
    }
}

impl<'a> IntoFuture for Query<'a> {
    type Output = Result<Response, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.collect().boxed()
    }
}
