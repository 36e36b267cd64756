//! Moves casts to dictionaries, rounded times and derived values into the scans, where files make them cheap.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr, make_with_child};
use datafusion::physical_plan::union::UnionExec;

use super::time_buckets;
use crate::scan::lake::buckets::rounded_column;
use crate::scan::lake::conditions::is_comparison;
use crate::scan::lake::derived;
use crate::{Optimization, runtime};

type Plan = Arc<dyn ExecutionPlan>;

/// DataFusion moves a projection below a union only if it removes columns.
#[derive(Debug)]
pub struct IntoScans;

impl PhysicalOptimizerRule for IntoScans {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let plan = plan.transform_down(time_buckets::below_aggregate)?.data;
        let plan = plan.transform_up(over_comparisons)?.data;
        let plan = plan.transform_down(beside_shared)?.data;
        Ok(plan.transform_down(below_union)?.data)
    }

    fn name(&self) -> &'static str {
        "into_scans"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

fn is_derived(column: &ProjectionExpr) -> bool {
    let found = column.expr.exists(|part| Ok(derived::of(part).is_some()));
    found.unwrap_or(false)
}

fn reads_derived(projection: &ProjectionExec) -> bool {
    projection.expr().iter().any(is_derived) && runtime::is_on(Optimization::DerivedColumns)
}

/// Computed columns share conditions such as `event_type = 'trace'`, which DataFusion puts into a
/// projection of their own. That would keep the one above it out of the scans.
fn over_comparisons(mut node: Plan) -> Result<Transformed<Plan>> {
    let is_cheap = |ProjectionExpr { expr, .. }: &ProjectionExpr| {
        let parts = expr.children();
        parts.iter().all(|part| part.children().is_empty())
            && parts.iter().filter(|part| part.is::<Column>()).count() <= 1
            && is_comparison(expr)
    };
    let mut is_changed = false;
    while let Some(upper) = node.downcast_ref::<ProjectionExec>()
        && let Some(lower) = upper.input().downcast_ref::<ProjectionExec>()
        && reads_derived(upper)
        && lower.expr().iter().all(is_cheap)
    {
        let both = lower.projection_expr().try_merge(upper.projection_expr())?;
        let both = ProjectionExec::try_new(both.iter().cloned(), Arc::clone(lower.input()))?;
        (node, is_changed) = (Arc::new(both) as Plan, true);
    }
    Ok(Transformed::new_transformed(node, is_changed))
}

/// A projection with a costly value that is used twice stays apart, and only it reaches the scans.
/// The derived values above it move into it, unless they need such a value.
fn beside_shared(node: Plan) -> Result<Transformed<Plan>> {
    let upper = node
        .downcast_ref::<ProjectionExec>()
        .filter(|upper| reads_derived(upper));
    let lower = upper.and_then(|upper| upper.input().downcast_ref::<ProjectionExec>());
    let Some((upper, lower)) = upper.zip(lower) else {
        return Ok(Transformed::no(node));
    };
    let source = |column: &Column| &lower.expr()[column.index()];
    let moves = |one: &ProjectionExpr| {
        is_derived(one)
            && collect_columns(&one.expr)
                .iter()
                .all(|column| source(column).expr.is::<Column>())
    };
    if !upper.expr().iter().any(moves) {
        return Ok(Transformed::no(node));
    }
    let (mut above, mut below) = (upper.expr().to_vec(), Vec::<ProjectionExpr>::new());
    let mut from_below = |wanted: &ProjectionExpr| {
        let at = below
            .iter()
            .position(|known| known == wanted)
            .unwrap_or_else(|| {
                below.push(wanted.clone());
                below.len() - 1
            });
        Arc::new(Column::new(&wanted.alias, at))
    };
    for (at, one) in above.iter_mut().enumerate() {
        let is_moved = moves(one);
        let rebased = Arc::clone(&one.expr).transform_up(|part| {
            Ok(match part.downcast_ref::<Column>().map(source) {
                Some(source) if is_moved => Transformed::yes(Arc::clone(&source.expr)),
                Some(source) => Transformed::yes(from_below(source) as _),
                None => Transformed::no(part),
            })
        });
        one.expr = rebased?.data;
        if is_moved {
            one.expr = from_below(&ProjectionExpr::new(
                Arc::clone(&one.expr),
                format!("__derived_{at}"),
            ));
        }
    }
    let lower = Arc::new(ProjectionExec::try_new(below, Arc::clone(lower.input()))?);
    Ok(Transformed::yes(Arc::new(ProjectionExec::try_new(
        above, lower,
    )?)))
}

fn below_union(node: Plan) -> Result<Transformed<Plan>> {
    let is_dictionary = |field: &FieldRef| matches!(field.data_type(), DataType::Dictionary(..));
    let is_rounding = |column: &ProjectionExpr| rounded_column(&column.expr).is_some();
    let is_cheaper_in_scan = node
        .downcast_ref::<ProjectionExec>()
        .is_some_and(|projection| {
            (node.schema().fields().iter().any(is_dictionary)
                && runtime::is_on(Optimization::Dictionaries))
                || (projection.expr().iter().any(is_rounding)
                    && runtime::is_on(Optimization::TimeBuckets))
                || reads_derived(projection)
        });
    if !is_cheaper_in_scan {
        return Ok(Transformed::no(node));
    }
    let mut node = ProjectionPushdown::new().optimize(node, &ConfigOptions::new())?;
    if let Some(projection) = node.downcast_ref::<ProjectionExec>()
        && projection.input().is::<UnionExec>()
    {
        let inputs = projection.input().children().into_iter();
        let inputs = inputs.map(|input| make_with_child(projection, input));
        node = UnionExec::try_new(inputs.collect::<Result<_>>()?)?;
    }
    Ok(Transformed::yes(node))
}
