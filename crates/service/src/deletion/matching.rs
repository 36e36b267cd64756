//! The rows that a search finds in a time range, by their positions.

use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;
use watershed_access::{Caller, Refusal};
use watershed_reports::time;
use watershed_schema::DeletedRows;
use watershed_schema::proto::{CountRowsToDeleteResponse, DeleteMatchingRequest};
use watershed_traces::literal;

use crate::Service;

/// The rows of one job. More take several.
const JOB_ROWS_MAX: usize = 500_000;

/// A search, and how far its rows have been read.
pub(super) struct Matching {
    condition: String,
    after: u64,
    is_done: bool,
}

impl Matching {
    pub(super) fn new(request: &DeleteMatchingRequest) -> Result<Self, Refusal> {
        if request.search.trim().is_empty() {
            return Err(Refusal::Invalid("search: must not be empty".to_owned()));
        }
        let [from, to] = [request.from_us, request.to_us].map(time);
        if request.from_us >= request.to_us {
            return Err(Refusal::Invalid(format!(
                "from, to: {from} is not before {to}"
            )));
        }
        let condition = format!(
            "timestamp >= '{from}' AND timestamp <= '{to}' AND search({})",
            literal(&request.search)
        );
        Ok(Self {
            condition,
            after: 0,
            is_done: false,
        })
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }
}

impl Service {
    /// The positions of the next rows, in order.
    pub(super) async fn next_positions(
        &self,
        caller: &Caller,
        matching: &mut Matching,
    ) -> Result<Vec<u64>, Refusal> {
        let sql = format!(
            "SELECT place FROM (SELECT CAST(_shard AS BIGINT) * {} + _seq AS place FROM events WHERE {}) \
             WHERE place > {} ORDER BY place LIMIT {JOB_ROWS_MAX}",
            DeletedRows::SHARD_POSITIONS,
            matching.condition,
            matching.after,
        );
        let mut positions = Vec::new();
        self.each_batch(caller, sql, Vec::new(), |batch| {
            let places = batch.column(0).as_primitive::<Int64Type>().values().iter();
            positions.extend(places.map(|place| place.unsigned_abs()));
        })
        .await?;
        matching.after = positions.last().copied().unwrap_or(matching.after);
        matching.is_done = positions.len() < JOB_ROWS_MAX;
        Ok(positions)
    }

    pub(super) async fn count_matching(
        &self,
        caller: &Caller,
        matching: &Matching,
    ) -> Result<CountRowsToDeleteResponse, Refusal> {
        let sql = format!(
            "SELECT count(*), count(CASE WHEN _tier = 'lake' THEN 1 END) FROM events WHERE {}",
            matching.condition
        );
        let mut counted = CountRowsToDeleteResponse::default();
        self.each_batch(caller, sql, Vec::new(), |batch| {
            let [all, lake] = [0, 1].map(|at| {
                batch
                    .column(at)
                    .as_primitive::<Int64Type>()
                    .values()
                    .iter()
                    .sum::<i64>()
                    .unsigned_abs()
            });
            counted.lake_rows += lake;
            counted.hot_rows += all - lake;
        })
        .await?;
        Ok(counted)
    }
}
