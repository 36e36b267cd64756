//! Aggregates over the window frames that DataFusion gets wrong.
//!
//! It ends a `RANGE` frame of `n PRECEDING` with the batch if the key is NULL
//! (apache/datafusion#25860), and `bit_xor` is 0 once its values have left the frame (#26485).

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _};
use arrow::compute::filter;
use arrow::datatypes::{FieldRef, Schema};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::NullTreatment;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, Expr, ExprSchemable as _, PartitionEvaluator, Signature, Volatility,
    WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition, WindowUDFImpl, lit,
};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{Column, Literal};

use crate::runtime::check_cancelled;

static SIGNATURE: LazyLock<Signature> =
    LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));

/// Replaces such an aggregate by a window function, whose last argument is the `FILTER`.
pub fn correct(expr: &mut Expr, schema: &DFSchema) {
    let Expr::WindowFunction(call) = expr else {
        return;
    };
    let (WindowFunctionDefinition::AggregateUDF(function), params) = (&call.fun, &mut call.params)
    else {
        return;
    };
    let frame = &params.window_frame;
    let is_sliding = !frame.start_bound.is_unbounded();
    let may_end_early = frame.units == WindowFrameUnits::Range
        && matches!(frame.end_bound, WindowFrameBound::Preceding(_))
        && (params.order_by.iter()).any(|key| key.expr.nullable(schema).unwrap_or(true));
    if may_end_early || (is_sliding && function.name() == "bit_xor") {
        let over_frame = OverFrame {
            function: Arc::clone(function),
            is_sliding,
            is_distinct: std::mem::take(&mut params.distinct),
            ignores_nulls: params.null_treatment == Some(NullTreatment::IgnoreNulls),
        };
        let condition = params.filter.take();
        params.args.push(condition.map_or(lit(true), |it| *it));
        call.fun = WindowFunctionDefinition::WindowUDF(Arc::new(over_frame.into()));
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct OverFrame {
    pub(crate) function: Arc<AggregateUDF>,
    pub(crate) is_sliding: bool,
    pub(crate) is_distinct: bool,
    pub(crate) ignores_nulls: bool,
}

impl WindowUDFImpl for OverFrame {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        let field = self
            .function
            .return_field(without_last(args.input_fields()))?;
        Ok(Arc::new(field.as_ref().clone().with_name(args.name())))
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let fields = without_last(args.input_fields());
        // Some functions need their constants, such as a percentile.
        let inputs = fields.iter().zip(args.input_exprs()).enumerate();
        let inputs = inputs.map(|(index, (field, input))| {
            if input.is::<Literal>() {
                Arc::clone(input)
            } else {
                Arc::new(Column::new(field.name(), index))
            }
        });
        let aggregate = AggregateExprBuilder::new(Arc::clone(&self.function), inputs.collect())
            .schema(Arc::new(Schema::new(fields)))
            .alias(self.name())
            .with_distinct(self.is_distinct)
            .with_ignore_nulls(self.ignores_nulls)
            .build()?;
        Ok(Box::new(Evaluator {
            aggregate,
            arguments: fields.len(),
            is_sliding: self.is_sliding,
            held: None,
        }))
    }
}

fn without_last<T>(all: &[T]) -> &[T] {
    &all[..all.len() - 1]
}

/// Evaluates the frames of one partition, whose two ends only move forward.
#[derive(Debug)]
struct Evaluator {
    aggregate: AggregateFunctionExpr,
    arguments: usize,
    is_sliding: bool,
    held: Option<Held>,
}

/// The last frame that was not empty.
#[derive(Debug)]
struct Held {
    accumulator: Box<dyn Accumulator>,
    rows: Range<usize>,
    /// The values of the first argument that are not NULL.
    values: usize,
}

impl Evaluator {
    /// The arguments in those of the rows that satisfy the condition.
    fn select(&self, columns: &[ArrayRef], rows: Range<usize>) -> Result<Vec<ArrayRef>> {
        let slice = |column: &ArrayRef| column.slice(rows.start, rows.len());
        let condition = slice(&columns[self.arguments]);
        let arguments = columns[..self.arguments].iter();
        arguments
            .map(|column| Ok(filter(&slice(column), condition.as_boolean())?))
            .collect()
    }

    fn begin(&self, row: usize) -> Result<Held> {
        Ok(Held {
            accumulator: if self.is_sliding {
                self.aggregate.create_sliding_accumulator()?
            } else {
                self.aggregate.create_accumulator()?
            },
            rows: row..row,
            values: 0,
        })
    }

    fn of_no_rows(&self) -> Result<ScalarValue> {
        self.aggregate
            .default_value(self.aggregate.field().data_type())
    }
}

impl PartitionEvaluator for Evaluator {
    fn uses_window_frame(&self) -> bool {
        true
    }

    fn evaluate(&mut self, columns: &[ArrayRef], frame: &Range<usize>) -> Result<ScalarValue> {
        check_cancelled()?;
        if frame.is_empty() {
            return self.of_no_rows();
        }
        let mut held = match self.held.take() {
            Some(held) if frame.start < held.rows.end => held,
            _ => self.begin(frame.start)?,
        };
        let values = |rows: &[ArrayRef]| rows[0].len() - rows[0].logical_null_count();
        if held.rows.end < frame.end {
            let added = self.select(columns, held.rows.end..frame.end)?;
            held.accumulator.update_batch(&added)?;
            held.values += values(&added);
        }
        if held.rows.start < frame.start {
            let removed = self.select(columns, held.rows.start..frame.start)?;
            held.accumulator.retract_batch(&removed)?;
            held.values -= values(&removed);
        }
        held.rows.clone_from(frame);
        let result = if held.values == 0 && self.aggregate.fun().name() == "bit_xor" {
            self.of_no_rows()
        } else {
            held.accumulator.evaluate()
        };
        self.held = Some(held);
        result
    }
}
