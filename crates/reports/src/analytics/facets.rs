//! Facets: the frequent values of several fields and a histogram by outcome, from one scan.

use std::collections::BTreeMap;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use futures::TryStreamExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_query::analysis::field::Field;
use watershed_query::analysis::range::{self, Range};
use watershed_query::analysis::{BUCKET_VALUES_MAX, ValueCounts, filter};
use watershed_query::{QueryError, search_field};
use watershed_schema::Kind;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use crate::Reader;
use crate::reader::or_if_too_large;
use crate::summaries::{Rows, VOLUME, Wanted};

const FIELDS_MAX: usize = 32;
const LIMIT_DEFAULT: usize = 10;
const LIMIT_MAX: usize = 1000;
const BUCKETS_MAX: u16 = 1000;

/// The histogram counts one integer per event: its bucket times `FLAGS`, plus these bits.
const ERROR: i64 = 1;
const SUCCESS: i64 = 2;
const FLAG_BITS: u32 = 2;
const FLAGS: i64 = 1 << FLAG_BITS;
const _: () = assert!(
    BUCKETS_MAX as i64 * FLAGS <= BUCKET_VALUES_MAX as i64,
    "the histogram must be exact"
);

/// The events and fields to count.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FacetsRequest {
    /// Columns, paths such as `properties.plan`, or other fields of a search such as `service`.
    #[schemars(length(max = FIELDS_MAX))]
    fields: Vec<String>,
    filters: Vec<String>,
    since: String,
    from: String,
    to: String,
    timezone: String,
    /// Values per field; 10 by default.
    #[schemars(range(min = 1, max = LIMIT_MAX))]
    limit: Option<usize>,
    /// The width of the histogram's buckets, of which there may be 1 000. It requires `since` or
    /// `from`. Without it there is no histogram.
    #[schemars(range(min = 1))]
    bucket_ms: Option<u64>,
}

/// The counts.
#[derive(Debug, Serialize, JsonSchema)]
pub struct FacetsResponse {
    /// The matching events.
    total: i64,
    facets: Vec<Facet>,
    /// Buckets that have events, by time.
    histogram: Vec<Bucket>,
}

/// The frequent values of a field. Counts are exact for up to 4 096 distinct values.
#[derive(Debug, Serialize, JsonSchema)]
struct Facet {
    field: String,
    #[serde(flatten)]
    counts: ValueCounts,
}

/// Exact counts by outcome. Errors are the events with `is_error`.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "OutcomeBucket")]
struct Bucket {
    /// RFC 3339.
    start: String,
    success: u64,
    error: u64,
    other: u64,
}

impl Reader {
    /// Counts the frequent values of fields among the events that match a search.
    #[boxed]
    pub async fn facets(&self, request: &FacetsRequest) -> Result<FacetsResponse, QueryError> {
        let limit = request.limit.unwrap_or(LIMIT_DEFAULT);
        if !(1..=LIMIT_MAX).contains(&limit) {
            let message = format!("{limit} is not between 1 and {LIMIT_MAX}");
            return Err(QueryError::invalid("limit", message));
        }
        let now_us = chrono::Utc::now().timestamp_micros();
        let mut range = range_of!(request, now_us)?;
        let histogram = request
            .bucket_ms
            .map(|width| Histogram::new(width, range.from_us, *range.to_us.get_or_insert(now_us)))
            .transpose()?;
        // This parses the filters, which needs the stack of a query thread.
        let owned = request.clone();
        let (summarised, general) = self
            .engine
            .run_query(|_| async move { statements(&owned, range, histogram) })
            .await?;
        let read = |sql: Sql| async move { self.batches(&sql).await?.try_collect().await };
        let batches: Vec<RecordBatch> = match summarised {
            Some(sql) => or_if_too_large(read(sql), read(general)).await?,
            None => read(general).await?,
        };
        let row = batches.iter().find(|batch| batch.num_rows() > 0);
        let row = row.ok_or_else(|| internal("the aggregate returned no row"))?;
        let counts = |column: usize| {
            serde_json::from_str::<ValueCounts>(row.column(column).as_string::<i32>().value(0))
                .map_err(internal)
        };
        let mut facets = Vec::new();
        for (index, field) in request.fields.iter().enumerate() {
            let mut counts = counts(index + 1)?;
            counts.values.truncate(limit);
            facets.push(Facet {
                field: field.clone(),
                counts,
            });
        }
        Ok(FacetsResponse {
            total: row.column(0).as_primitive::<Int64Type>().value(0),
            histogram: match histogram {
                Some(histogram) => histogram.buckets(counts(facets.len() + 1)?)?,
                None => Vec::new(),
            },
            facets,
        })
    }
}

/// SQL for the value of each field, and for the same as a dictionary.
fn values(fields: &[String]) -> Result<[Vec<Sql>; 2], QueryError> {
    if fields.len() > FIELDS_MAX {
        let message = format!("{} fields, limit {FIELDS_MAX}", fields.len());
        return Err(QueryError::invalid("fields", message));
    }
    let (mut values, mut dictionaries) = (Vec::new(), Vec::new());
    for (index, name) in fields.iter().enumerate() {
        let field = Field::of(&format!("fields[{index}]"), name);
        let is_text = matches!(field, Ok(Field::Column(column)) if column.kind() == Kind::Text);
        let value = match field {
            Err(unknown) => search_field(name).or(Err(unknown))?,
            Ok(Field::Column(column)) => Sql::name(column.name()),
            Ok(Field::Computed(name)) => Sql::name(name),
            Ok(Field::Path(column, path)) => {
                sql!(
                    "json_get({column}, {path})",
                    column = Sql::name(column),
                    path = Sql::text(&path)
                )
            }
        };
        // Most files store texts as dictionaries, whose keys are cheaper to count.
        dictionaries.push(match is_text {
            true => sql!("arrow_cast({value}, 'Dictionary(Int32, Utf8)')", value),
            false => value.clone(),
        });
        values.push(value);
    }
    Ok([values, dictionaries])
}

/// The statement over summaries, if they have all that is wanted, and that over the events.
fn statements(
    request: &FacetsRequest,
    range: Range,
    histogram: Option<Histogram>,
) -> Result<(Option<Sql>, Sql), QueryError> {
    let [values, dictionaries] = values(&request.fields)?;
    let length = range.from_us.filter(|from| *from >= 0).zip(range.to_us);
    #[expect(
        clippy::disallowed_methods,
        reason = "each was parsed as one condition"
    )]
    let filters = filter::check("filters", &request.filters)?
        .into_iter()
        .map(Sql::checked);
    let wanted = Wanted {
        times: &range::sql(range),
        length_us: length.map_or(i64::MAX, |(from, to)| to.saturating_sub(from)),
        conditions: &Vec::from_iter(filters),
        values: &values,
        bucket_us: None,
    };
    let counted = |rows: &Rows, values: &[Sql], histogram: Option<Histogram>| {
        let weight = if rows.is_summary { ", n" } else { "" };
        let (mut counts, mut columns) = (Vec::new(), vec![sql!("1{weight}", weight)]);
        let key = histogram.map(|histogram| histogram.key(&rows.micros));
        for (index, value) in values.iter().chain(&key).enumerate() {
            let function = if index < values.len() {
                "value_counts"
            } else {
                "_bucket_counts"
            };
            counts.push(sql!(
                "{function}(facet_{index}{weight})",
                function,
                index,
                weight
            ));
            columns.push(sql!("{value} AS facet_{index}", value, index));
        }
        (
            counts,
            sql!(
                "(SELECT {columns} FROM {from})",
                columns = Sql::join(columns, ", "),
                from = rows.from
            ),
        )
    };
    let with_total = |rows: &Rows, (counts, from): (Vec<Sql>, Sql)| {
        let counts = Sql::join(counts.iter().map(|one| sql!(", {one}", one)), "");
        sql!(
            "SELECT {total}{counts} FROM {from}",
            counts,
            from,
            total = rows.count()
        )
    };
    let events = wanted.events();
    let general = with_total(&events, counted(&events, &dictionaries, histogram));
    let summarised = || {
        let bucket_us = histogram.map(|histogram| histogram.width_us);
        if let Some(rows) = bucket_us.and_then(|_| {
            VOLUME.read(&Wanted {
                bucket_us,
                ..wanted
            })
        }) {
            return Some(with_total(&rows, counted(&rows, &values, histogram)));
        }
        let rows = wanted.counts()?;
        let facets = with_total(&rows, counted(&rows, &values, None));
        let Some(histogram) = histogram else {
            return Some(facets);
        };
        let rows = VOLUME.read(&Wanted {
            values: &[],
            bucket_us,
            ..wanted
        })?;
        let (counts, from) = counted(&rows, &[], Some(histogram));
        Some(sql!(
            "SELECT * FROM ({facets}), (SELECT {counts} FROM {from})",
            facets,
            from,
            counts = Sql::join(counts, "")
        ))
    };
    Ok((summarised(), general))
}

/// Buckets that begin at multiples of their width.
#[derive(Clone, Copy)]
struct Histogram {
    start_us: i64,
    width_us: i64,
}

impl Histogram {
    fn new(width_ms: u64, from_us: Option<i64>, to_us: i64) -> Result<Self, QueryError> {
        let invalid = |message: String| QueryError::invalid("bucket_ms", message);
        let from_us = from_us.ok_or_else(|| invalid("requires since or from".to_owned()))?;
        if width_ms == 0 {
            return Err(invalid("0 is too small, the minimum is 1".to_owned()));
        }
        let width_us = i64::try_from(width_ms.saturating_mul(1000)).unwrap_or(i64::MAX);
        let start_us = from_us.saturating_sub(from_us.rem_euclid(width_us));
        let buckets = to_us.saturating_sub(start_us) / width_us + 1;
        if buckets > BUCKETS_MAX.into() {
            return Err(invalid(format!(
                "{width_ms} gives {buckets} buckets, limit {BUCKETS_MAX}"
            )));
        }
        // Keys that do not move with the range keep their cached states.
        let start_us = start_us.min(0);
        Ok(Self { start_us, width_us })
    }

    fn key(self, micros: &Sql) -> Sql {
        let Self { start_us, width_us } = self;
        sql!(
            "((({micros} - ({start_us})) / {width_us}) << {FLAG_BITS}) \
             | ({ERROR} * CAST(is_error AS BIGINT) + {SUCCESS} * CAST((outcome = 'success') IS TRUE AS BIGINT))",
            micros,
            start_us,
            width_us,
            FLAG_BITS,
            ERROR,
            SUCCESS
        )
    }

    fn buckets(self, counts: ValueCounts) -> Result<Vec<Bucket>, QueryError> {
        let mut buckets = BTreeMap::new();
        for entry in counts.values {
            let key: i64 = entry.value.parse().map_err(internal)?;
            let number = key / FLAGS;
            let bucket = buckets.entry(number).or_insert_with(|| Bucket {
                start: range::text(self.start_us + number * self.width_us),
                ..Bucket::default()
            });
            match key % FLAGS {
                0 => bucket.other += entry.count,
                SUCCESS => bucket.success += entry.count,
                _ => bucket.error += entry.count,
            }
        }
        Ok(buckets.into_values().collect())
    }
}

fn internal(error: impl std::fmt::Display) -> QueryError {
    QueryError::Internal(format!("facets: {error}"))
}
