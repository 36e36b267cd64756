//! The events that a report covers, and their division into time buckets.

use chrono::{DateTime, SecondsFormat};
use schemars::JsonSchema;
use serde::Serialize;
use watershed_schema::sql;
use watershed_schema::sql::{Fragment, Sql};

const BUCKETS: i64 = 30;
/// SQL for the time of an event.
pub(crate) const MICROS: &str = "CAST(timestamp AS BIGINT)";

/// The events of a time range that match a search.
#[derive(Clone, Debug)]
pub struct Selection {
    pub search: String,
    /// Inclusive, as is the end.
    pub from_us: i64,
    pub to_us: i64,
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
    pub(crate) fn has_search(&self) -> bool {
        !self.search.trim().is_empty()
    }

    /// The SQL condition for the search, from `from_us` to the end of the range.
    pub(crate) fn condition(&self, from_us: i64) -> Sql {
        let range = between(from_us, self.to_us);
        if self.has_search() {
            sql!(
                "{range} AND search({text})",
                range,
                text = Sql::text(&self.search)
            )
        } else {
            range
        }
    }

    pub(crate) fn bucket_us(&self) -> i64 {
        ((self.to_us - self.from_us) / BUCKETS).max(1)
    }

    /// SQL for the bucket of a time in microseconds. It is -1 before the range.
    pub(crate) fn bucket(&self, micros: impl Fragment) -> Sql {
        let (width, last) = (self.bucket_us(), BUCKETS - 1);
        let origin = self.from_us - width;
        sql!(
            "least(greatest(CAST(({micros} - ({origin})) / {width} AS BIGINT) - 1, -1), {last})",
            micros,
            origin,
            width,
            last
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
pub(crate) fn trend() -> Sql {
    let sums = (0..BUCKETS).map(|at| sql!("sum(CASE WHEN bucket = {at} THEN n ELSE 0 END)", at));
    sql!("make_array({sums})", sums = Sql::join(sums, ", "))
}

/// The SQL condition for a range with inclusive bounds.
pub(crate) fn between(from_us: i64, to_us: i64) -> Sql {
    let [from, to] = [from_us.max(0), to_us].map(|at_us| Sql::text(&time(at_us)));
    sql!("timestamp >= {from} AND timestamp <= {to}", from, to)
}

/// RFC 3339.
#[must_use]
pub fn time(micros: i64) -> String {
    let time = DateTime::from_timestamp_micros(micros).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Micros, true)
}
