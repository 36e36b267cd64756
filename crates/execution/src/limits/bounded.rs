//! A wrapper around every function of a plan that limits its memory and makes it cancellable.
//!
//! The size of a result is estimated before the call and counted after it. Expensive calls are
//! made for a few rows at a time.

mod cost;
mod levenshtein;
pub(crate) mod window;

use std::sync::Arc;

use arrow::array::Array;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{DFSchema, Result, ScalarValue, exec_err};
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature,
};

use crate::functions::{Internal, pattern};
use crate::runtime::{Scope, check_cancelled, threads, width};
use crate::upstream::scalar_shortcuts;

/// Smaller results are not counted.
const COUNTED_BYTES: usize = 32 << 10;
/// The steps between two checks for cancellation: some tens of milliseconds.
const SLICE_STEPS: usize = 1 << 24;
/// The most steps for one row of a function that cannot be interrupted.
const ROW_STEPS_MAX: usize = 1 << 30;

/// Wraps the function that `expr` calls, if it calls one.
pub fn apply(expr: &mut Expr, schema: &DFSchema) {
    match expr {
        Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat => {
            *expr = Internal::Concatenation.of(std::mem::take(expr));
            wrap(expr);
        }
        Expr::WindowFunction(call) => window::wrap(call, schema),
        Expr::ScalarFunction(call) if call.func.inner().is::<Internal>() => {}
        _ => wrap(expr),
    }
}

fn wrap(expr: &mut Expr) {
    // DataFusion recognizes `get_field` by its type; it only selects a part of its argument.
    if let Expr::ScalarFunction(call) = expr
        && call.name() != "get_field"
        && !call.func.inner().is::<Bounded>()
    {
        call.func = Arc::new(Bounded(Arc::clone(&call.func)).into());
    } else if let Some((operator, operands)) = pattern::take_if_slow(expr) {
        *expr = Internal::Match(operator).call(operands);
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Bounded(pub(crate) Arc<ScalarUDF>);

impl Bounded {
    fn invoke_in_slices(
        &self,
        call: &ScalarFunctionArgs,
        rows: usize,
        row_steps: usize,
    ) -> Result<ColumnarValue> {
        if self.name() == "levenshtein" {
            return levenshtein::invoke(call, rows);
        }
        if row_steps > ROW_STEPS_MAX {
            return exec_err!(
                "{}: the arguments are too large: the product of their sizes is {row_steps}, limit {ROW_STEPS_MAX}",
                self.name()
            );
        }
        let slice_rows = (SLICE_STEPS / row_steps).max(1);
        let mut parts = Vec::new();
        for start in (0..rows).step_by(slice_rows) {
            check_cancelled()?;
            let mut slice = call.clone();
            let number_rows = slice_rows.min(rows - start);
            slice.number_rows = number_rows;
            for argument in &mut slice.args {
                if let ColumnarValue::Array(values) = argument {
                    *values = values.slice(start, number_rows);
                }
            }
            parts.push(scalar_shortcuts::invoke(&self.0, slice)?.into_array(number_rows)?);
        }
        let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
        Ok(arrow::compute::concat(&parts)?.into())
    }

    /// Counts a result for a batch of `rows` rows.
    fn counted(&self, result: ColumnarValue, rows: usize) -> Result<ColumnarValue> {
        let bytes = match &result {
            ColumnarValue::Array(values) => width::of_array(values),
            // The consumer may copy a constant into each row.
            ColumnarValue::Scalar(value) if value.size() > 1024 => value.size() * rows,
            ColumnarValue::Scalar(_) => 0,
        };
        if bytes < COUNTED_BYTES {
            return Ok(result);
        }
        let scope = Scope::current();
        scope.allow_result(self.name(), rows, bytes)?;
        let values = result.into_array(rows)?;
        scope.track(&values, bytes)?;
        Ok(values.into())
    }
}

impl ScalarUDFImpl for Bounded {
    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        check_cancelled()?;
        let batch_rows = call.number_rows;
        let is_constant = !call.args.is_empty()
            && call
                .args
                .iter()
                .all(|value| matches!(value, ColumnarValue::Scalar(_)));
        let rows = if is_constant { 1 } else { batch_rows };
        let bytes = cost::result_bytes(self.name(), &call.args, rows)?;
        let mut working_memory = None;
        if bytes >= COUNTED_BYTES {
            let scope = Scope::current();
            scope.allow_result(self.name(), rows, bytes)?;
            // Buffers grow by doubling, and constants are copied.
            working_memory = Some(scope.reserve(3 * bytes)?);
        }
        let is_fixed = width::is_fixed(call.return_type());
        let row_steps = cost::row_steps(self.name(), &call.args);
        let mut result = if row_steps.saturating_mul(rows) > SLICE_STEPS {
            threads::compute(true, || self.invoke_in_slices(&call, rows, row_steps))?
        } else {
            scalar_shortcuts::invoke(&self.0, call)?
        };
        if let ColumnarValue::Array(values) = &result
            && is_constant
            && values.len() == 1
            && batch_rows != 1
        {
            result = ScalarValue::try_from_array(values, 0)?.into();
        }
        drop(working_memory);
        if is_fixed {
            Ok(result)
        } else {
            self.counted(result, batch_rows)
        }
    }

    fn simplify(&self, args: Vec<Expr>, context: &SimplifyContext) -> Result<ExprSimplifyResult> {
        // It would join constants with the separator, without any limit.
        if self.name() == "concat_ws" {
            return Ok(ExprSimplifyResult::Original(args));
        }
        let mut result = self.0.simplify(args, context)?;
        if let ExprSimplifyResult::Simplified(expr) = &mut result {
            wrap(expr);
        }
        Ok(result)
    }

    fn name(&self) -> &str {
        self.0.name()
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        self.0.schema_name(args)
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

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.0.return_field_from_args(args)
    }

    fn preimage(
        &self,
        args: &[Expr],
        value: &Expr,
        context: &SimplifyContext,
    ) -> Result<PreimageResult> {
        self.0.preimage(args, value, context)
    }

    fn short_circuits(&self) -> bool {
        self.0.short_circuits()
    }

    fn conditional_arguments<'a>(
        &self,
        args: &'a [Expr],
    ) -> Option<(Vec<&'a Expr>, Vec<&'a Expr>)> {
        self.0.conditional_arguments(args)
    }

    fn evaluate_bounds(&self, inputs: &[&Interval]) -> Result<Interval> {
        self.0.evaluate_bounds(inputs)
    }

    fn output_ordering(&self, inputs: &[ExprProperties]) -> Result<SortProperties> {
        self.0.output_ordering(inputs)
    }

    fn preserves_lex_ordering(&self, inputs: &[ExprProperties]) -> Result<bool> {
        self.0.preserves_lex_ordering(inputs)
    }
}
