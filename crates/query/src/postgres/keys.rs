//! Sorts, groups and joins numerics, intervals and `jsonb` by their values: `1.0` equals `1.00`.

use std::sync::Arc;

use datafusion::common::{Result, not_impl_err};
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable as _, LogicalPlan, Projection, col,
};
use watershed_pgtypes::Type;

use super::typing::Planner;
use crate::functions::postgres::Call;
use crate::plans::without_alias;

pub(super) fn apply(planner: &Planner, mut node: LogicalPlan) -> Result<LogicalPlan> {
    let by_key = |key: &mut Expr, input: &LogicalPlan| {
        *key = planner.at(input.schema()).own_key(std::mem::take(key))?;
        Ok::<_, datafusion::error::DataFusionError>(())
    };
    match &mut node {
        LogicalPlan::Sort(sort) => sort
            .expr
            .iter_mut()
            .try_for_each(|key| by_key(&mut key.expr, &sort.input))?,
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let order = distinct
                .sort_expr
                .iter_mut()
                .flatten()
                .map(|key| &mut key.expr);
            order
                .chain(&mut distinct.on_expr)
                .try_for_each(|key| by_key(key, &distinct.input))?;
        }
        LogicalPlan::Join(join) => {
            let (of_left, of_right) = (
                planner.at(join.left.schema()),
                planner.at(join.right.schema()),
            );
            for (left, right) in &mut join.on {
                let (own, other) = (of_left.typed(left.clone())?, of_right.typed(right.clone())?);
                if let Some(shared) = own
                    .kind
                    .shared_with(other.kind)
                    .filter(|_| own.kind.has_key() || other.kind.has_key())
                {
                    (*left, *right) = (of_left.key(own, shared)?, of_right.key(other, shared)?);
                }
            }
        }
        LogicalPlan::Distinct(Distinct::All(input)) => {
            let columns = input
                .schema()
                .columns()
                .into_iter()
                .map(Expr::Column)
                .collect();
            if input
                .schema()
                .fields()
                .iter()
                .any(|field| Type::of(field.data_type()).has_key())
            {
                return grouped(
                    planner,
                    Aggregate::try_new(Arc::clone(input), columns, Vec::new())?,
                );
            }
        }
        _ => {}
    }
    match node {
        LogicalPlan::Aggregate(aggregate) => grouped(planner, aggregate),
        other => Ok(other),
    }
}

/// Whether equal values of the expression are always written alike.
fn has_one_form(expr: &Expr) -> bool {
    Call::of(without_alias(expr)).is_some_and(|(function, arguments)| match function.name() {
        "extract" | "floor" | "ceil" | "_period" => true,
        "round" | "trunc" | "_modifiers" => arguments[1..]
            .iter()
            .all(|digits| digits.as_literal().is_some()),
        "::" => function.arguments()[0].is_integer(),
        _ => false,
    })
}

/// Groups by the keys of such values, and returns one of the values for each group.
fn grouped(planner: &Planner, aggregate: Aggregate) -> Result<LogicalPlan> {
    let input = aggregate.input.schema();
    let needs_key = |value: &Expr| {
        !has_one_form(value)
            && value
                .get_type(input)
                .is_ok_and(|kind| Type::of(&kind).has_key())
    };
    if let [Expr::GroupingSet(sets)] = &aggregate.group_expr[..]
        && sets.distinct_expr().into_iter().any(needs_key)
    {
        return not_impl_err!("grouping sets of numerics, intervals or jsonb; round or cast them");
    }
    if !aggregate.group_expr.iter().any(needs_key) {
        return Ok(LogicalPlan::Aggregate(aggregate));
    }
    let (mut keys, mut calls) = (aggregate.group_expr, aggregate.aggr_expr);
    let mut columns = Vec::from_iter(aggregate.schema.columns().into_iter().map(Expr::Column));
    for (at, key) in keys
        .iter_mut()
        .enumerate()
        .filter(|(_, key)| needs_key(key))
    {
        let (value, name) = (std::mem::take(key).unalias(), format!("_value{at}"));
        let (table, field) = aggregate.schema.qualified_field(at);
        calls.push(min(value.clone()).alias(&name));
        columns[at] = col(name).alias_qualified(table.cloned(), field.name());
        *key = planner.at(input).own_key(value)?.alias(format!("_key{at}"));
    }
    let groups = LogicalPlan::Aggregate(Aggregate::try_new(
        Arc::clone(&aggregate.input),
        keys,
        calls,
    )?);
    Projection::try_new(columns, Arc::new(groups)).map(LogicalPlan::Projection)
}
