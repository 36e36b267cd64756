//! An aggregate over many groups with string keys.
//!
//! DataFusion's waits for two cache misses per row, one after the other: for the table and for the
//! stored key. This one compares only hashes, and loads the slots of many rows at once.

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt as _, stream};

use super::Plan;
use super::groups::Groups;
use crate::optimizer::row_hashes;
use crate::{Optimization, runtime};

/// Replaces a single-phase aggregate over unordered input, if its keys and functions allow it.
pub fn or_unchanged(plan: AggregateExec) -> Result<Plan> {
    let keys = plan.group_expr().group_schema(&plan.input().schema())?;
    // A kept view would keep all strings of its batch.
    let has_views = (keys.fields().iter()).any(|key| key.data_type() == &DataType::Utf8View);
    let are_grouped = (plan.aggr_expr().iter()).all(|call| call.groups_accumulator_supported());
    if has_views
        || !are_grouped
        || !row_hashes::suits(&keys)
        || !runtime::applies(Optimization::GroupByHash)
    {
        return Ok(Arc::new(plan));
    }
    Ok(Arc::new(AggregateByHash {
        input: Arc::clone(plan.input()),
        plan: Arc::new(plan),
    }))
}

#[derive(Debug)]
pub struct AggregateByHash {
    input: Plan,
    /// Describes the work; it is not executed.
    pub plan: Arc<AggregateExec>,
}

impl DisplayAs for AggregateByHash {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of ", self.name())?;
        self.plan.fmt_as(format, f)
    }
}

impl ExecutionPlan for AggregateByHash {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "AggregateByHash"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.plan.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let (input, plan) = (children.swap_remove(0), Arc::clone(&self.plan));
        Ok(Arc::new(Self { input, plan }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let memory = MemoryConsumer::new("GROUP BY").register(context.memory_pool());
        let mut groups = Groups::new(Arc::clone(&self.plan), memory)?;
        let mut input = self.input.execute(partition, context)?;
        let results = async move {
            while let Some(rows) = input.try_next().await? {
                groups.add(&rows)?;
            }
            drop(input);
            groups.finish().map(stream::iter)
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            stream::once(results).try_flatten(),
        )))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray};
    use arrow::util::pretty::pretty_format_batches;
    use datafusion::datasource::memory::MemorySourceConfig;
    use datafusion::execution::runtime_env::RuntimeEnvBuilder;
    use datafusion::functions_aggregate::sum::sum_udaf;
    use datafusion::physical_expr::aggregate::AggregateExprBuilder;
    use datafusion::physical_expr::expressions::col;
    use datafusion::physical_plan::aggregates::{AggregateMode, PhysicalGroupBy};
    use datafusion::physical_plan::collect;

    use super::*;

    /// `SELECT text, number, sum(number) FILTER (WHERE counts) GROUP BY 1, 2` over random rows.
    fn aggregate() -> AggregateExec {
        let mut random = fastrand::Rng::with_seed(1);
        let batches = [700, 0, 1, 3_000, 5].map(|rows| {
            let mut draw = |below| Vec::from_iter((0..rows).map(|_| random.i64(0..below)));
            let text = |at: i64| (at > 0).then(|| "a".repeat(usize::try_from(at - 1).unwrap()));
            let texts = StringArray::from_iter(draw(250).into_iter().map(text));
            let numbers = Int64Array::from_iter(draw(5).into_iter().map(|n| (n > 0).then_some(n)));
            let counts = draw(3).into_iter().map(|n| (n > 0).then_some(n > 1));
            let columns: [(_, ArrayRef, _); 3] = [
                ("text", Arc::new(texts), true),
                ("number", Arc::new(numbers), true),
                ("counts", Arc::new(BooleanArray::from_iter(counts)), true),
            ];
            RecordBatch::try_from_iter_with_nullable(columns).unwrap()
        });
        let schema = batches[0].schema();
        let column = |name| col(name, &schema).unwrap();
        let keys = ["text", "number"].map(|name| (column(name), name.to_owned()));
        let sum = AggregateExprBuilder::new(sum_udaf(), vec![column("number")]);
        let sum = sum.schema(Arc::clone(&schema)).alias("sum").build();
        AggregateExec::try_new(
            AggregateMode::Single,
            PhysicalGroupBy::new_single(keys.into()),
            vec![Arc::new(sum.unwrap())],
            vec![Some(column("counts"))],
            MemorySourceConfig::try_new_exec(&[batches.into()], Arc::clone(&schema), None).unwrap(),
            Arc::clone(&schema),
        )
        .unwrap()
    }

    async fn sorted_rows(plan: Plan) -> Vec<String> {
        let batches = collect(plan, Arc::default()).await.unwrap();
        let table = pretty_format_batches(&batches).unwrap().to_string();
        let mut rows = Vec::from_iter(table.lines().map(str::to_owned));
        rows.sort_unstable();
        rows
    }

    #[tokio::test]
    async fn results_equal_those_of_datafusion() {
        let ours = or_unchanged(aggregate()).unwrap();
        assert!(ours.is::<AggregateByHash>());
        let rows = sorted_rows(ours).await;
        assert!(rows.len() > 1_000);
        assert_eq!(rows, sorted_rows(Arc::new(aggregate())).await);
    }

    #[tokio::test]
    async fn groups_count_against_the_memory_limit() {
        let runtime = RuntimeEnvBuilder::new().with_memory_limit(100 << 10, 1.0);
        let context = TaskContext::default().with_runtime(runtime.build_arc().unwrap());
        let result = collect(or_unchanged(aggregate()).unwrap(), Arc::new(context)).await;
        assert!(result.unwrap_err().to_string().contains("GROUP BY"));
    }
}
