//! The groups of one partition of an aggregate, identified by 96 bits of their keys' hash.
//!
//! Among a billion groups, the chance that any two are taken for one is below 10⁻¹¹.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::SchemaRef;
use datafusion::common::{Result, resources_datafusion_err};
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::{ExecutionPlan as _, PhysicalExpr};

use crate::optimizer::row_hashes::{RowHasher, Table};

/// The slots of this many rows stay in the processor's cache between loading and using them.
const PREPARED_ROWS: usize = 256;

pub(super) struct Groups {
    plan: Arc<AggregateExec>,
    key_schema: SchemaRef,
    hasher: RowHasher,
    /// The number of each group.
    numbers: Table<{ u32::BITS }>,
    table_memory: MemoryReservation,
    count: u32,
    /// In the order of the numbers.
    keys: Vec<RecordBatch>,
    key_bytes: usize,
    accumulators: Vec<Box<dyn GroupsAccumulator>>,
    memory: MemoryReservation,
}

impl Groups {
    pub(super) fn new(plan: Arc<AggregateExec>, memory: MemoryReservation) -> Result<Self> {
        let calls = plan.aggr_expr().iter();
        Ok(Self {
            key_schema: plan.group_expr().group_schema(&plan.input().schema())?,
            hasher: RowHasher::random(),
            numbers: Table::default(),
            table_memory: memory.new_empty(),
            count: 0,
            keys: Vec::new(),
            key_bytes: 0,
            accumulators: calls
                .map(|call| call.create_groups_accumulator())
                .collect::<Result<_>>()?,
            memory,
            plan,
        })
    }

    pub(super) fn add(&mut self, rows: &RecordBatch) -> Result<()> {
        let evaluate =
            |expr: &Arc<dyn PhysicalExpr>| expr.evaluate(rows)?.into_array(rows.num_rows());
        let evaluate_all = |all: Vec<_>| all.iter().map(evaluate).collect::<Result<Vec<_>>>();
        let keys = evaluate_all(self.plan.group_expr().input_exprs())?;
        let groups = self.number(&RecordBatch::try_new(Arc::clone(&self.key_schema), keys)?)?;
        let calls = self.plan.aggr_expr().iter().zip(self.plan.filter_expr());
        for ((call, filter), accumulator) in calls.zip(&mut self.accumulators) {
            let filter = filter.as_ref().map(evaluate).transpose()?;
            accumulator.update_batch(
                &evaluate_all(call.expressions())?,
                &groups,
                filter.as_ref().map(|filter| filter.as_boolean()),
                self.count as usize,
            )?;
        }
        let states = self.accumulators.iter().map(|state| state.size());
        self.memory
            .try_resize(self.key_bytes + states.sum::<usize>())
    }

    /// The group of each row.
    fn number(&mut self, keys: &RecordBatch) -> Result<Vec<usize>> {
        let hashes = self.hasher.of(keys)?;
        let too_many = || resources_datafusion_err!("more than {} groups", u32::MAX);
        u32::try_from(self.count as usize + hashes.len()).map_err(|_overflow| too_many())?;
        let (mut groups, mut is_new) = (Vec::with_capacity(hashes.len()), Vec::new());
        for some in hashes.chunks(PREPARED_ROWS) {
            self.numbers
                .prepare(some.iter().copied(), &self.table_memory)?;
            for hash in some {
                let entry = (hash >> u32::BITS << u32::BITS) | u128::from(self.count);
                let known = self.numbers.find_or_add(entry);
                groups.push((known.unwrap_or(entry) & u128::from(u32::MAX)) as usize);
                is_new.push(known.is_none());
                self.count += u32::from(known.is_none());
            }
        }
        let new = filter_record_batch(keys, &BooleanArray::from(is_new))?;
        if new.num_rows() > 0 {
            self.key_bytes += new.get_array_memory_size();
            self.keys.push(new);
        }
        Ok(groups)
    }

    /// The keys and results. Their memory stays reserved until the iterator is dropped.
    pub(super) fn finish(self) -> Result<impl Iterator<Item = Result<RecordBatch>>> {
        drop((self.numbers, self.table_memory));
        let results = (self.accumulators.into_iter())
            .map(|mut accumulator| accumulator.evaluate(EmitTo::All))
            .collect::<Result<Vec<_>>>()?;
        let sizes = results.iter().map(|result| result.get_array_memory_size());
        let (schema, memory, mut first) = (self.plan.schema(), self.memory, 0);
        memory.try_resize(self.key_bytes + sizes.sum::<usize>())?;
        Ok(self.keys.into_iter().map(move |keys| {
            let (_held, rows) = (&memory, keys.num_rows());
            let mut columns = keys.columns().to_vec();
            columns.extend(results.iter().map(|result| result.slice(first, rows)));
            first += rows;
            Ok(RecordBatch::try_new(Arc::clone(&schema), columns)?)
        }))
    }
}
