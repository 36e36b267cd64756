//! The selection of events that errors and log patterns share, and its division into time buckets.

use arrow::json::ArrayWriter;
use chrono::{DateTime, SecondsFormat};
use futures::TryStreamExt as _;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use watershed_access::{Caller, Refusal};
use watershed_memory::request;

use crate::{Service, Statement, TimeRange};

const BUCKETS: i64 = 30;
const RANGE_DEFAULT_US: i64 = 3_600_000_000;

/// The events of a time range that match a search.
#[derive(Clone, Debug)]
pub struct Selection {
    search: String,
    pub(crate) from_us: i64,
    /// Inclusive.
    pub(crate) to_us: i64,
}

/// The time axis of the trends in a response.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Axis {
    /// The start of the range, RFC 3339.
    from: String,
    /// Its end, inclusive.
    to: String,
    /// The width of each of the 30 parts of a trend.
    bucket_ms: f64,
}

impl Selection {
    /// A range ends now, and lasts an hour, unless it says otherwise.
    pub fn new(search: String, range: &TimeRange) -> Result<Self, Refusal> {
        let micros = |field: &str, bound: &Option<String>| {
            let time = bound
                .as_deref()
                .map(DateTime::parse_from_rfc3339)
                .transpose();
            time.map(|time| time.map(|time| time.timestamp_micros()))
                .map_err(|error| Refusal::Invalid(format!("{field}: {error}")))
        };
        let to_us = micros("to", &range.to)?.unwrap_or_else(watershed_actors::now_us);
        let from_us = micros("from", &range.from)?.unwrap_or(to_us - RANGE_DEFAULT_US);
        if from_us > to_us {
            let (from, to) = (time(from_us), time(to_us));
            return Err(Refusal::Invalid(format!("from: {from} is after {to}")));
        }
        Ok(Self {
            search,
            from_us,
            to_us,
        })
    }

    /// The events of a search after one microsecond and up to another.
    pub(crate) fn within(search: &str, after_us: i64, to_us: i64) -> Self {
        Self {
            search: search.to_owned(),
            from_us: after_us + 1,
            to_us,
        }
    }

    pub(crate) fn has_search(&self) -> bool {
        !self.search.trim().is_empty()
    }

    /// The SQL condition for the search, from `from_us` to the end of the range.
    pub(crate) fn condition(&self, from_us: i64) -> String {
        let range = between(from_us, self.to_us);
        if self.has_search() {
            format!("{range} AND search('{}')", self.search.replace('\'', "''"))
        } else {
            range
        }
    }

    fn bucket_us(&self) -> i64 {
        ((self.to_us - self.from_us) / BUCKETS).max(1)
    }

    /// SQL for the bucket of a time in microseconds. It is -1 before the range.
    pub(crate) fn bucket(&self, micros: &str) -> String {
        let (width, last) = (self.bucket_us(), BUCKETS - 1);
        let origin = self.from_us - width;
        format!(
            "least(greatest(CAST(({micros} - ({origin})) / {width} AS BIGINT) - 1, -1), {last})"
        )
    }

    pub(crate) fn axis(&self) -> Axis {
        Axis {
            from: time(self.from_us),
            to: time(self.to_us),
            bucket_ms: self.bucket_us() as f64 / 1000.0,
        }
    }
}

/// SQL for a list with the sum of the column `n` for each value of the column `bucket`.
pub(crate) fn trend() -> String {
    let sums = (0..BUCKETS).map(|at| format!("sum(CASE WHEN bucket = {at} THEN n ELSE 0 END)"));
    format!("make_array({})", Vec::from_iter(sums).join(", "))
}

/// The SQL condition for a range with inclusive bounds.
pub(crate) fn between(from_us: i64, to_us: i64) -> String {
    let (from, to) = (time(from_us.max(0)), time(to_us));
    format!("timestamp >= '{from}' AND timestamp <= '{to}'")
}

/// RFC 3339.
pub(crate) fn time(micros: i64) -> String {
    let time = DateTime::from_timestamp_micros(micros).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Micros, true)
}

impl Service {
    /// Runs a statement that limits its result, and reads each row as a struct.
    pub(crate) async fn select<T: DeserializeOwned>(
        &self,
        caller: &Caller,
        sql: String,
    ) -> Result<Vec<T>, Refusal> {
        let failed = |error: &dyn std::error::Error| Refusal::Internal(format!("result: {error}"));
        let statement = Statement {
            sql,
            ..Statement::default()
        };
        let mut batches = self.execute(caller, statement).await?.batches;
        let mut rows = Vec::new();
        while let Some(batch) = batches.try_next().await? {
            request::check()?;
            let mut json = ArrayWriter::new(Vec::new());
            let written = json.write(&batch).and_then(|()| json.finish());
            written.map_err(|error| failed(&error))?;
            let read = serde_json::from_slice::<Vec<T>>(&json.into_inner());
            rows.extend(read.map_err(|error| failed(&error))?);
        }
        Ok(rows)
    }
}
