//! Limits aggregates over windows. `array_agg(x) OVER ()` returns all values for each row, and
//! `median` reads all values for each row, without ever leaving the operator.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ExprSchemable as _, Signature,
    WindowFunctionDefinition,
};

use crate::runtime::{Scope, check_cancelled, width};

pub(super) fn wrap(call: &mut WindowFunction, schema: &DFSchema) {
    let WindowFunctionDefinition::AggregateUDF(function) = &mut call.fun else {
        return;
    };
    let is_cheap = match function.name() {
        "count" | "sum" | "avg" => !call.params.distinct,
        "min" | "max" => call.params.args.iter().all(|value| {
            value
                .get_type(schema)
                .is_ok_and(|kind| width::is_fixed(&kind))
        }),
        _ => false,
    };
    if !is_cheap {
        *function = Arc::new(OverWindow(Arc::clone(function)).into());
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct OverWindow(pub(crate) Arc<AggregateUDF>);

impl AggregateUDFImpl for OverWindow {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn return_field(&self, fields: &[FieldRef]) -> Result<FieldRef> {
        self.0.return_field(fields)
    }

    fn is_nullable(&self) -> bool {
        self.0.is_nullable()
    }

    fn default_value(&self, data_type: &DataType) -> Result<ScalarValue> {
        self.0.default_value(data_type)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Counted {
            inner: self.0.accumulator(args)?,
            new_rows: 0,
        }))
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(Counted {
            inner: self.0.create_sliding_accumulator(args)?,
            new_rows: 0,
        }))
    }
}

#[derive(Debug)]
struct Counted {
    inner: Box<dyn Accumulator>,
    /// The rows added since the last result, which may all get a copy of the next one.
    new_rows: usize,
}

impl Accumulator for Counted {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.new_rows += values.first().map_or(0, |values| values.len());
        self.inner.update_batch(values)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        check_cancelled()?;
        let value = self.inner.evaluate()?;
        let copies = std::mem::take(&mut self.new_rows).max(1);
        if !width::is_fixed(&value.data_type()) {
            let bytes = width::of_array(&value.to_array()?) * copies;
            let scope = Scope::current();
            let before = scope.window_bytes.fetch_add(bytes, Ordering::Relaxed);
            scope.allow_result("a window function", 1, before + bytes)?;
        }
        Ok(value)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn size(&self) -> usize {
        self.inner.size()
    }
}
