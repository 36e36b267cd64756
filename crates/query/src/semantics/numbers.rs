//! Corrects arithmetic, and the comparison and aggregation of doubles.
//!
//! * Integer overflow is an error. DataFusion wraps around.
//! * -0.0 equals 0.0, and NaN is greater than every number. Arrow compares by bit pattern.
//! * Statistical aggregates skip NaN and infinity, as analytics do.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    AggregateUDF, Distinct, Expr, ExprSchemable as _, GroupingSet, LogicalPlan, Operator,
    Projection, WindowFunctionDefinition,
};

use crate::functions::Internal;
use crate::functions::checked_sum::CHECKED_SUM;
use crate::plans::{compared, literal, replace};
use crate::upstream::correlated_keys;

/// Aggregates that skip values that are not finite.
const STATISTICS: [&str; 13] = [
    "sum",
    "avg",
    "min",
    "max",
    "median",
    "stddev",
    "stddev_pop",
    "var",
    "var_pop",
    "percentile_cont",
    "approx_median",
    "approx_percentile_cont",
    "approx_percentile_cont_with_weight",
];

fn is_double(expr: &Expr, schema: &DFSchema) -> bool {
    matches!(expr.get_type(schema), Ok(DataType::Float64))
}

fn canonicalize(expr: &mut Expr, schema: &DFSchema) {
    if is_double(expr, schema) && !is_ordinary_constant(expr) && !correlated_keys::is_key(expr) {
        replace(expr, |value| Internal::Canonical.of(value));
    }
}

fn is_ordinary_constant(expr: &Expr) -> bool {
    match literal(expr) {
        Some(ScalarValue::Float64(Some(value))) => value.is_normal(),
        Some(ScalarValue::Int64(Some(value))) => *value != 0,
        _ => false,
    }
}

pub(crate) fn correct(expr: &mut Expr, schema: &DFSchema) -> Result<()> {
    match expr {
        Expr::BinaryExpr(binary)
            if matches!(
                binary.op,
                Operator::Plus | Operator::Minus | Operator::Multiply
            ) =>
        {
            let is_integer = |side: &Expr| match side {
                // Computing the type again at each link of a chain would take cubic time.
                Expr::ScalarFunction(call)
                    if matches!(call.func.inner().downcast_ref(), Some(Internal::Checked(_))) =>
                {
                    true
                }
                _ => side.get_type(schema).is_ok_and(|kind| kind.is_integer()),
            };
            if is_integer(&binary.right) && is_integer(&binary.left) {
                let operands = vec![
                    std::mem::take(&mut *binary.left),
                    std::mem::take(&mut *binary.right),
                ];
                *expr = Internal::Checked(binary.op).call(operands);
            }
        }
        Expr::AggregateFunction(call) => {
            let params = &mut call.params;
            correct_aggregate(&mut call.func, &mut params.args, schema);
            for key in params.order_by.iter_mut().rev().skip(1) {
                canonicalize(&mut key.expr, schema);
            }
            if params.distinct && params.order_by.is_empty() {
                for value in params
                    .args
                    .iter_mut()
                    .filter(|value| is_double(value, schema))
                {
                    replace(value, |value| Internal::DistinctValue.of(value));
                }
            }
        }
        Expr::WindowFunction(call) => {
            let params = &mut call.params;
            if let WindowFunctionDefinition::AggregateUDF(function) = &mut call.fun {
                correct_aggregate(function, &mut params.args, schema);
            }
            if params.distinct {
                for value in &mut params.args {
                    canonicalize(value, schema);
                }
            }
            let order = params.order_by.iter_mut().map(|key| &mut key.expr);
            order
                .chain(&mut params.partition_by)
                .for_each(|key| canonicalize(key, schema));
        }
        Expr::InSubquery(test) if is_double(&test.expr, schema) => {
            canonicalize(&mut test.expr, schema);
            canonicalize_columns(&mut test.subquery.subquery)?;
        }
        Expr::ScalarFunction(call) if call.name() == "nullif" => {
            call.args
                .iter_mut()
                .for_each(|value| canonicalize(value, schema));
        }
        _ => {
            let operands = compared(expr);
            let mut variables = operands
                .iter()
                .filter(|operand| !is_ordinary_constant(operand));
            // `duration_ms > 100` stays as it is, so that statistics can skip row groups.
            let is_plain = matches!(
                (variables.next(), variables.next()),
                (Some(Expr::Column(_)), None)
            );
            if !is_plain && operands.last().is_some_and(|last| is_double(last, schema)) {
                operands
                    .into_iter()
                    .for_each(|operand| canonicalize(operand, schema));
            }
        }
    }
    Ok(())
}

/// The statements of PostgreSQL's clients ask for NaN and infinity in this way.
fn keeps_all(value: &Expr) -> bool {
    matches!(value, Expr::ScalarFunction(call) if call.func.inner().downcast_ref() == Some(&Internal::Canonical))
}

fn correct_aggregate(function: &mut Arc<AggregateUDF>, args: &mut [Expr], schema: &DFSchema) {
    let Some(value) = args.first_mut() else {
        return;
    };
    match value.get_type(schema) {
        Ok(DataType::Float64) if STATISTICS.contains(&function.name()) && !keeps_all(value) => {
            replace(value, |value| Internal::Finite.of(value));
        }
        Ok(DataType::Int64) if function.name() == "sum" => *function = Arc::clone(&CHECKED_SUM),
        _ => {}
    }
}

/// Corrects the keys of groups, joins and sorts.
pub(crate) fn correct_keys(mut node: LogicalPlan) -> Result<LogicalPlan> {
    match &mut node {
        LogicalPlan::Aggregate(aggregate) => {
            for key in aggregate.group_expr.iter_mut().flat_map(keys_of) {
                canonicalize_named(key, aggregate.input.schema());
            }
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let order = distinct.sort_expr.iter_mut().flatten();
            for key in order.map(|key| &mut key.expr).chain(&mut distinct.on_expr) {
                canonicalize(key, distinct.input.schema());
            }
        }
        LogicalPlan::Distinct(Distinct::All(input)) => canonicalize_columns(input)?,
        LogicalPlan::Join(join) => {
            for (left, right) in &mut join.on {
                canonicalize(left, join.left.schema());
                canonicalize(right, join.right.schema());
            }
        }
        // In the last key, any order of the two zeros is right.
        LogicalPlan::Sort(sort) => {
            for key in sort.expr.iter_mut().rev().skip(1) {
                canonicalize(&mut key.expr, sort.input.schema());
            }
        }
        _ => {}
    }
    Ok(node)
}

/// The keys in one element of `GROUP BY`.
fn keys_of(element: &mut Expr) -> Vec<&mut Expr> {
    match element {
        Expr::GroupingSet(GroupingSet::Rollup(keys) | GroupingSet::Cube(keys)) => {
            keys.iter_mut().collect()
        }
        Expr::GroupingSet(GroupingSet::GroupingSets(sets)) => sets.iter_mut().flatten().collect(),
        key => vec![key],
    }
}

fn canonicalize_named(expr: &mut Expr, schema: &DFSchema) {
    if is_double(expr, schema) && !correlated_keys::is_key(expr) {
        let name = NamePreserver::new_for_projection().save(expr);
        replace(expr, |value| {
            name.restore(Internal::Canonical.of(value.unalias()))
        });
    }
}

fn canonicalize_columns(plan: &mut Arc<LogicalPlan>) -> Result<()> {
    let schema = plan.schema();
    if schema
        .fields()
        .iter()
        .any(|field| *field.data_type() == DataType::Float64)
    {
        let mut columns: Vec<_> = schema.columns().into_iter().map(Expr::Column).collect();
        columns
            .iter_mut()
            .for_each(|column| canonicalize_named(column, schema));
        *plan = Arc::new(LogicalPlan::Projection(Projection::try_new(
            columns,
            Arc::clone(plan),
        )?));
    }
    Ok(())
}
