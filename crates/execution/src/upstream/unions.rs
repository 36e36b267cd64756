//! Gives all batches of a union the union's schema.
//!
//! DataFusion passes them on with the schema of their input. A sort with a limit takes the schema of
//! its first batch, and fails if a later one has NULLs in a column that was not nullable there.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::TryStreamExt as _;

use crate::plans::is_union;

/// Whether this is a union with a column that is nullable in only some of its inputs.
pub(crate) fn is_uneven(plan: &dyn ExecutionPlan) -> bool {
    let differs = |input: &&Arc<dyn ExecutionPlan>| {
        let (own, all) = (input.schema(), plan.schema());
        let mut fields = own.fields().iter().zip(all.fields());
        fields.any(|(own, all)| own.is_nullable() != all.is_nullable())
    };
    is_union(plan) && plan.children().iter().any(differs)
}

pub(crate) fn relabel(
    batches: SendableRecordBatchStream,
    schema: SchemaRef,
) -> SendableRecordBatchStream {
    let label = Arc::clone(&schema);
    let batches = batches.map_ok(move |batch| {
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&label), batch.columns().to_vec(), &options)
            .unwrap_or(batch)
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, batches))
}

#[cfg(test)]
mod tests {
    use arrow::array::StringArray;
    use datafusion::datasource::memory::MemorySourceConfig;
    use datafusion::physical_plan::collect;
    use datafusion::physical_plan::union::UnionExec;

    use super::*;
    use crate::limits::checkpoint;

    #[tokio::test]
    async fn batches_of_a_union_have_its_schema() {
        let input = |value: Option<&str>| -> Arc<dyn ExecutionPlan> {
            let column = ("k", Arc::new(StringArray::from(vec![value])) as _);
            let batch = RecordBatch::try_from_iter([column]).unwrap();
            MemorySourceConfig::try_new_exec(&[vec![batch.clone()]], batch.schema(), None).unwrap()
        };
        let union = UnionExec::try_new(vec![input(Some("a")), input(None)]).unwrap();
        let are_even = async |plan| {
            let batches = collect(plan, Arc::default()).await.unwrap();
            batches.iter().all(|batch| batch.schema() == union.schema())
        };
        assert!(!are_even(Arc::clone(&union)).await, "DataFusion's defect");
        assert!(are_even(checkpoint::insert(Arc::clone(&union)).unwrap()).await);
    }
}
