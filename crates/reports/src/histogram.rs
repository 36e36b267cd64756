//! The number of events in each bucket of time, by level or by duration.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_panels::Labels;
use watershed_query::QueryError;
use watershed_schema::conventions::LEVELS;
use watershed_schema::sql;
use watershed_schema::sql::Sql;
use watershed_supervision::boxed;

use crate::selection::between;
use crate::summaries::{self, DURATIONS, VOLUME, Wanted};
use crate::{Reader, Selection};

const BUCKETS_MAX: i64 = 1_000;

/// The value by which a histogram tells events apart.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "HistogramKey")]
pub enum Key {
    /// The level, or `other` for any other and none.
    Level,
    /// Of the events with a duration: eight times its logarithm to the base 10, rounded down.
    Duration,
}

/// The events with one key in one bucket.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HistogramCell")]
pub struct Cell {
    /// The start of the bucket.
    time_ms: i64,
    key: String,
    events: u64,
}

impl Reader {
    /// The cells that have events, by time. Buckets begin at multiples of their width.
    #[boxed]
    pub async fn histogram(
        &self,
        selection: &Selection,
        by: Key,
        bucket_ms: i64,
    ) -> Result<Vec<Cell>, QueryError> {
        let length_us = selection.to_us - selection.from_us;
        let least_ms = length_us / 1_000 / BUCKETS_MAX + 1;
        if bucket_ms < least_ms {
            let message =
                format!("{bucket_ms} is too small for this range, the minimum is {least_ms}");
            return Err(QueryError::invalid("bucket_ms", message));
        }
        let bucket_us = bucket_ms.saturating_mul(1_000);
        let mut conditions = summaries::conditions(&selection.search, &Labels::new())?;
        let summary = match by {
            Key::Level => &VOLUME,
            Key::Duration => {
                conditions.push(DURATIONS.condition());
                &DURATIONS
            }
        };
        let wanted = Wanted {
            times: &between(selection.from_us, selection.to_us),
            length_us,
            conditions: &conditions,
            values: &[],
            bucket_us: Some(bucket_us),
        };
        let rows = summary.read_or_events(&wanted, true);
        let key = match by {
            Key::Level => sql!(
                "CASE WHEN log_level IN ({levels}) THEN log_level ELSE 'other' END",
                levels = Sql::list(LEVELS.map(|names| names[0]))
            ),
            Key::Duration => rows.key.into(),
        };
        self.select(sql!(
            "SELECT bucket * {bucket_ms} AS time_ms, CAST(own AS TEXT) AS key, events FROM (
               SELECT {micros} / {bucket_us} AS bucket, {key} AS own, {n} AS events FROM {from} GROUP BY 1, 2)
             ORDER BY bucket, own", bucket_ms, bucket_us, key,
            micros = rows.micros,
            n = rows.count(),
            from = rows.from
        ))
        .await
    }
}
