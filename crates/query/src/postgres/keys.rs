//! Sorts, groups and joins numerics, intervals and `jsonb` by their values: `1.0` equals `1.00`.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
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
    if let [Expr::GroupingSet(_)] = &aggregate.group_expr[..] {
        return with_trimmed_sets(planner, aggregate);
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

/// The keys of grouping sets are also their results, so numerics lose their trailing zeros instead.
fn with_trimmed_sets(planner: &Planner, aggregate: Aggregate) -> Result<LogicalPlan> {
    let input = Arc::clone(aggregate.input.schema());
    let trim = |key: Expr| {
        if has_one_form(&key) || key.get_type(&input)? != Type::Numeric.arrow() {
            return Ok(Transformed::no(key));
        }
        let name = NamePreserver::new_for_projection().save(&key);
        let trimmed = (planner.at(&input)).part("_trimmed", [(key, Type::Numeric)])?;
        Ok(Transformed::yes(name.restore(trimmed)))
    };
    let groups = LogicalPlan::Aggregate(aggregate).map_expressions(|expr| {
        expr.transform_up(|part| match &part {
            Expr::GroupingSet(_) => part.map_children(trim),
            Expr::AggregateFunction(call) if call.func.name() == "grouping" => {
                part.map_children(trim)
            }
            _ => Ok(Transformed::no(part)),
        })
    });
    Ok(groups?.data)
}
