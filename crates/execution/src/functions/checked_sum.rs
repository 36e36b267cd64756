//! `sum` of 64-bit integers that fails when the result does not fit.
//!
//! DataFusion's own accumulators add in 128 bits, so the order of the rows does not matter.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, Decimal128Array, Int64Array};
use arrow::datatypes::{DataType, Decimal128Type, Field, FieldRef, Int64Type};
use datafusion::common::{HashMap, Result, ScalarValue, exec_datafusion_err, internal_err};
use datafusion::functions_aggregate::sum::Sum;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, Signature,
};

const WIDE: DataType = DataType::Decimal128(38, 0);

/// Replaces `sum` of integers.
pub static CHECKED_SUM: LazyLock<Arc<AggregateUDF>> =
    LazyLock::new(|| Arc::new(CheckedSum::default().into()));

#[derive(Debug, Default, PartialEq, Eq, Hash)]
struct CheckedSum(Sum);

fn wide_field() -> FieldRef {
    Arc::new(Field::new("sum", WIDE, true))
}

fn wide_args(args: AccumulatorArgs<'_>) -> AccumulatorArgs<'_> {
    AccumulatorArgs {
        return_field: wide_field(),
        ..args
    }
}

impl AggregateUDFImpl for CheckedSum {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int64)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.0.state_fields(StateFieldsArgs {
            return_field: wide_field(),
            ..args
        })
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Widened(self.0.accumulator(wide_args(args))?)))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        if args.is_distinct {
            return Ok(Box::<SlidingDistinct>::default());
        }
        Ok(Box::new(Widened(
            self.0.create_sliding_accumulator(wide_args(args))?,
        )))
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.0.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Widened(
            self.0.create_groups_accumulator(wide_args(args))?,
        )))
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }
}

fn widen(values: &[ArrayRef]) -> [ArrayRef; 1] {
    let wide: Decimal128Array = values[0].as_primitive::<Int64Type>().unary(i128::from);
    [Arc::new(wide.with_data_type(WIDE))]
}

fn narrow(sum: i128) -> Result<i64> {
    i64::try_from(sum).map_err(|_overflow| exec_datafusion_err!("integer overflow: the sum {sum} does not fit into BIGINT; cast the values to DOUBLE or DECIMAL(38, 0)"))
}

/// `sum(DISTINCT x)` over a moving window frame, which DataFusion has for 64 bits only.
#[derive(Debug, Default)]
struct SlidingDistinct {
    counts: HashMap<i64, usize>,
    sum: i128,
}

impl Accumulator for SlidingDistinct {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for value in values[0].as_primitive::<Int64Type>().iter().flatten() {
            let count = self.counts.entry(value).or_default();
            *count += 1;
            if *count == 1 {
                self.sum += i128::from(value);
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for value in values[0].as_primitive::<Int64Type>().iter().flatten() {
            match self.counts.remove(&value) {
                Some(1) => self.sum -= i128::from(value),
                Some(count) => drop(self.counts.insert(value, count - 1)),
                None => return internal_err!("{value} is not in the window frame"),
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("window frames are not merged")
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("window frames are not merged")
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let sum = (!self.counts.is_empty()).then(|| narrow(self.sum));
        Ok(ScalarValue::Int64(sum.transpose()?))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.counts.capacity() * size_of::<(i64, usize)>()
    }
}

#[derive(Debug)]
struct Widened<A>(A);

impl Accumulator for Widened<Box<dyn Accumulator>> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(&widen(values))
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.retract_batch(&widen(values))
    }

    fn supports_retract_batch(&self) -> bool {
        self.0.supports_retract_batch()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.0.state()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Int64(match self.0.evaluate()? {
            ScalarValue::Decimal128(Some(sum), ..) => Some(narrow(sum)?),
            _ => None,
        }))
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}

impl GroupsAccumulator for Widened<Box<dyn GroupsAccumulator>> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.0
            .update_batch(&widen(values), groups, filter, group_count)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        self.0.merge_batch(states, groups, group_count)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.0.state(emit_to)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.0.convert_to_state(&widen(values), filter)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let sums: Int64Array = self
            .0
            .evaluate(emit_to)?
            .as_primitive::<Decimal128Type>()
            .try_unary(narrow)?;
        Ok(Arc::new(sums))
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}
