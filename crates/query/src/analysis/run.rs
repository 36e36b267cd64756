//! Runs an analysis: plans, folds the rows as they come, starts again when rows were trimmed under it.

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use datafusion::execution::memory_pool::MemoryConsumer;
use futures::future::BoxFuture;

use datafusion::prelude::DataFrame;
use futures::StreamExt as _;

use watershed_schema::{TenantId, proto};

use super::range::Range;
use super::source::{EVENTS, HOT, Source};
use crate::computed::Needs;
use crate::runtime::Attempts;
use crate::session::Executable;
use crate::{Engine, QueryError};

/// A plan, and the way its rows are folded into a result.
pub trait Analysis: Sync {
    /// The accumulated result.
    type Fold: Default + Send;

    /// The computed columns that the plan reads.
    fn needs(&self) -> &Needs;

    /// Rows must have the columns of [`Source::tallies`].
    fn plan(&self, source: &Source) -> Result<DataFrame, QueryError>;

    fn take(&self, fold: &mut Self::Fold, rows: &RecordBatch) -> Result<(), QueryError>;

    /// Bytes that the fold holds.
    fn bytes(&self, fold: &Self::Fold) -> usize;
}

impl Engine {
    /// The result is returned in one piece, so the analysis can start again at any point.
    pub fn analyse<'a, A: Analysis>(
        &'a self,
        tenant: &'a TenantId,
        now_us: i64,
        analysis: &'a A,
        range: &'a Range,
    ) -> BoxFuture<'a, Result<(A::Fold, proto::Coverage), QueryError>> {
        Box::pin(async move {
            let mut attempts = Attempts::begin();
            loop {
                match self.once(tenant, analysis).await {
                    Err(error) if attempts.should_retry(&error) => {}
                    Err(error) => return Err(error),
                    Ok((fold, source, (events, hot))) => {
                        return Ok((fold, source.coverage(range, now_us, events, hot)));
                    }
                }
            }
        })
    }

    async fn once<A: Analysis>(
        &self,
        tenant: &TenantId,
        analysis: &A,
    ) -> Result<(A::Fold, Source, (u64, u64)), QueryError> {
        let memory_bytes = self.limits.memory_bytes;
        let of = |error| QueryError::of(error, memory_bytes);
        let source = Source::pin(self, tenant, analysis.needs()).await?;
        let held =
            MemoryConsumer::new("answer").register(&source.session.runtime_env().memory_pool);
        let plan = Executable::of(analysis.plan(&source)?).await.map_err(of)?;
        let mut rows = self.execute(tenant, plan).await.map_err(of)?;
        let (mut fold, mut events, mut hot) = (A::Fold::default(), 0, 0);
        while let Some(batch) = rows.next().await {
            let batch = batch.map_err(of)?;
            events += total(&batch, EVENTS);
            hot += total(&batch, HOT);
            analysis.take(&mut fold, &batch)?;
            held.try_resize(analysis.bytes(&fold)).map_err(of)?;
        }
        Ok((fold, source, (events, hot)))
    }
}

/// Sum of a column of counts; 0 when there is none.
pub fn total(rows: &RecordBatch, column: &str) -> u64 {
    let counts = rows
        .column_by_name(column)
        .map(|counts| counts.as_primitive::<Int64Type>());
    counts.map_or(0, |counts| {
        counts
            .values()
            .iter()
            .map(|count| count.unsigned_abs())
            .sum()
    })
}
