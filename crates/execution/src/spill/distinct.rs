//! Turns each `count(DISTINCT x)` of an aggregate into a grouping by `x`, and joins the results.
//!
//! The values of one group would otherwise have to fit into memory. DataFusion does this only for a
//! count that has no filter and is used beside nothing but `sum`, `min` and `max`.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, JoinType, NullEquality, Result};
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, col, when};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use crate::plans::without_alias;

const VALUE: &str = "_value";

#[derive(Debug)]
pub struct DistinctAsGroups;

impl OptimizerRule for DistinctAsGroups {
    fn name(&self) -> &'static str {
        "distinct_as_groups"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        match &plan {
            LogicalPlan::Aggregate(aggregate)
                if aggregate
                    .aggr_expr
                    .iter()
                    .any(|call| counted(call).is_some())
                    && !matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)])
                    && !plan.expressions().iter().any(Expr::is_volatile)
                    && is_repeatable(&aggregate.input)? =>
            {
                as_groups(aggregate).map(Transformed::yes)
            }
            _ => Ok(Transformed::no(plan)),
        }
    }
}

/// The argument and the filter of a distinct count.
fn counted(call: &Expr) -> Option<(&Expr, Option<&Expr>)> {
    let Expr::AggregateFunction(call) = without_alias(call) else {
        return None;
    };
    let [value] = &call.params.args[..] else {
        return None;
    };
    (call.func.name() == "count" && call.params.distinct)
        .then_some((value, call.params.filter.as_deref()))
}

/// Whether the plan gives the same rows each time, as it is run once for each count.
fn is_repeatable(plan: &LogicalPlan) -> Result<bool> {
    use LogicalPlan::{Filter, Join, Projection, SubqueryAlias, TableScan, Union, Unnest};
    let varies = plan.exists(|node| {
        let is_plain = match node {
            TableScan(scan) => scan.fetch.is_none(),
            Filter(_) | Join(_) | Projection(_) | SubqueryAlias(_) | Union(_) | Unnest(_) => true,
            _ => false,
        };
        Ok(!is_plain || node.expressions().iter().any(Expr::is_volatile))
    });
    Ok(!varies?)
}

fn as_groups(aggregate: &Aggregate) -> Result<LogicalPlan> {
    let name = |place: usize| format!("_{place}");
    let named = |(place, expr): (usize, &Expr)| without_alias(expr).clone().alias(name(place));
    let group = |input, keys, calls| {
        Aggregate::try_new(input, keys, calls).map(|plan| Arc::new(LogicalPlan::Aggregate(plan)))
    };
    let keys = Vec::from_iter(aggregate.group_expr.iter().enumerate().map(named));
    let key_columns = Vec::from_iter((0..keys.len()).map(|place| col(name(place))));
    // Every branch has a row for every group.
    let (mut branches, mut others) = (Vec::new(), Vec::new());
    for (place, call) in (keys.len()..).zip(&aggregate.aggr_expr) {
        let value = match counted(call) {
            Some((value, Some(filter))) => when(filter.clone(), value.clone()).end()?,
            Some((value, None)) => value.clone(),
            None => {
                others.push(named((place, call)));
                continue;
            }
        };
        let by_value = [&keys[..], &[value.alias(VALUE)]].concat();
        let values = group(Arc::clone(&aggregate.input), by_value, Vec::new())?;
        let counts = vec![count(col(VALUE)).alias(name(place))];
        branches.push(group(values, key_columns.clone(), counts)?);
    }
    if !others.is_empty() {
        branches.push(group(Arc::clone(&aggregate.input), keys.clone(), others)?);
    }

    let keys_of = |branch: usize| {
        Vec::from_iter((0..keys.len()).map(|place| Column::new(Some(name(branch)), name(place))))
    };
    let mut joined = LogicalPlanBuilder::from(branches.remove(0)).alias(name(0))?;
    for (number, branch) in (1..).zip(branches) {
        let branch = LogicalPlanBuilder::from(branch)
            .alias(name(number))?
            .build()?;
        joined = if keys.is_empty() {
            joined.cross_join(branch)?
        } else {
            let on = (keys_of(0), keys_of(number));
            joined.join_detailed(
                branch,
                JoinType::Inner,
                on,
                None,
                NullEquality::NullEqualsNull,
            )?
        };
    }
    let mut sources = keys_of(0).into_iter().map(Expr::Column);
    let columns = aggregate
        .schema
        .iter()
        .enumerate()
        .map(|(place, (table, field))| {
            let source = sources.next().unwrap_or_else(|| col(name(place)));
            source.alias_qualified(table.cloned(), field.name())
        });
    joined.project(Vec::from_iter(columns))?.build()
}
