//! The aggregate whose state is packs. Only its first phase runs: readers take the states as they come.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{Accumulator, AggregateUDFImpl, Signature, Volatility};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{Column, col, lit};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::projection::ProjectionExec;
use serde::{Deserialize, Serialize};
use watershed_schema::Placeholders;

use super::Pack;
use super::writer::Writer;
use crate::plans::Plan;

const NAME: &str = "_pack";

/// The events of one actor and kind that a pack has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Keep {
    All,
    First,
    /// The last. The one text is a JSON object, and the key and value of each member are a kind.
    LastMembers,
}

/// Takes the user, the anonymous id, the time, the shard, the position, and any texts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Packer {
    pub keep: Keep,
    /// The ids that count as absent, if the actor is a person.
    pub placeholders: Option<Vec<String>>,
    /// Whether the reader applies the scan's range of time again. No slice is then cut by it.
    pub may_exceed_range: bool,
}

impl Packer {
    /// The packer that an aggregate consists of.
    pub(crate) fn of(calls: &[Arc<AggregateFunctionExpr>]) -> Option<&Self> {
        calls.first()?.fun().inner().downcast_ref()
    }

    /// A plan with the columns `number` and the states of these rows, by the column `group` if there is one.
    pub fn over(self, rows: Plan, group: Option<&str>, number: u32) -> Result<Plan> {
        let schema = rows.schema();
        let fields = schema.fields().iter().enumerate();
        let arguments = fields.map(|(at, field)| Arc::new(Column::new(field.name(), at)) as _);
        let call = AggregateExprBuilder::new(Arc::new(self.into()), arguments.collect());
        let call = Arc::new(call.schema(Arc::clone(&schema)).alias(NAME).build()?);
        let groups = group.map(|name| col(name, &schema).map(|column| (column, name.to_owned())));
        let groups = PhysicalGroupBy::new_single(Vec::from_iter(groups.transpose()?));
        let (mode, calls) = (AggregateMode::Partial, vec![call]);
        let partial = AggregateExec::try_new(mode, groups, calls, vec![None], rows, schema)?;
        let states = Arc::new(CoalescePartitionsExec::new(Arc::new(partial)));
        let state: Arc<dyn PhysicalExpr> =
            Arc::new(Column::new(NAME, usize::from(group.is_some())));
        let columns = [(lit(number), "number".to_owned()), (state, NAME.to_owned())];
        Ok(Arc::new(ProjectionExec::try_new(columns, states)?))
    }
}

impl AggregateUDFImpl for Packer {
    fn name(&self) -> &'static str {
        NAME
    }

    fn signature(&self) -> &Signature {
        static ANY: LazyLock<Signature> =
            LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));
        &ANY
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn state_fields(&self, _: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        Ok(vec![Arc::new(Field::new(NAME, DataType::Binary, true))])
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Packs {
            keep: self.keep,
            placeholders: self.placeholders.as_ref().map(Placeholders::new),
            writer: Writer::default(),
            state: Vec::new(),
        }))
    }
}

#[derive(Debug)]
struct Packs {
    keep: Keep,
    placeholders: Option<Placeholders>,
    writer: Writer,
    state: Vec<u8>,
}

impl Packs {
    fn finish_pack(&mut self) -> Result<()> {
        std::mem::take(&mut self.writer).finish(self.keep, &mut self.state)
    }
}

impl Accumulator for Packs {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let (placeholders, mut row) = (self.placeholders.clone(), 0);
        while let Some(next) = (self.writer).add(columns, row, self.keep, placeholders.as_ref()) {
            self.finish_pack()?;
            row = next;
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for state in states[0].as_binary::<i32>().iter().flatten() {
            if self.keep == Keep::All {
                self.state.extend_from_slice(state);
                continue;
            }
            for pack in Pack::all(state) {
                if self.writer.merge(&pack?)? {
                    self.finish_pack()?;
                }
            }
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.finish_pack()?;
        Ok(ScalarValue::Binary(Some(std::mem::take(&mut self.state))))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.writer.bytes() + self.state.capacity()
    }
}
