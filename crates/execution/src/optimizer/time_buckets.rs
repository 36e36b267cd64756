//! Avoids reading `timestamp` from a file that is within one bucket of `GROUP BY date_trunc(…)`.
//!
//! The rounding is moved from the aggregate into the scans. There it becomes a constant for each file
//! whose first and last time round to the same value.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{ExecutionPlan, InputOrderMode, PhysicalExpr};

use crate::scan::lake::buckets::rounded_column;
use crate::{Optimization, runtime};

type Expr = Arc<dyn PhysicalExpr>;
type Plan = Arc<dyn ExecutionPlan>;

/// Puts the rounding into a projection below an aggregate that has no other use for the time.
pub(crate) fn below_aggregate(node: Plan) -> Result<Transformed<Plan>> {
    let Some((partial, key, time)) = rounding_of(&node) else {
        return Ok(Transformed::no(node));
    };
    let schema = partial.input().schema();
    let columns = schema.fields().iter().enumerate().map(|(index, field)| {
        let column = Arc::new(Column::new(field.name(), index)) as Expr;
        (column, field.name().clone())
    });
    let (mut columns, mut keys) = (
        Vec::from_iter(columns),
        partial.group_expr().expr().to_vec(),
    );
    // Other columns keep their places, so the aggregates need no change.
    columns[time] = keys[key].clone();
    keys[key].0 = Arc::new(Column::new(&keys[key].1, time));
    let rounded = ProjectionExec::try_new(columns, Arc::clone(partial.input()))?;
    let aggregate = AggregateExec::try_new(
        AggregateMode::Partial,
        PhysicalGroupBy::new_single(keys),
        partial.aggr_expr().to_vec(),
        partial.filter_expr().to_vec(),
        Arc::new(rounded),
        partial.input_schema(),
    )?;
    let aggregate = aggregate.with_limit_options(partial.limit_options());
    Ok(Transformed::yes(Arc::new(aggregate)))
}

/// The aggregate, the index of its key that rounds the time, and the index of the time in its input.
fn rounding_of(node: &Plan) -> Option<(&AggregateExec, usize, usize)> {
    let partial = node.downcast_ref::<AggregateExec>()?;
    let mut others = partial.group_expr().input_exprs();
    let key = others
        .iter()
        .position(|key| rounded_column(key).is_some())?;
    let time = rounded_column(&others.remove(key))?.index();
    for call in partial.aggr_expr() {
        let all = call.all_expressions();
        others.extend(all.args.into_iter().chain(all.order_by_exprs));
    }
    others.extend(partial.filter_expr().iter().flatten().cloned());
    let mut used = others.iter().flat_map(collect_columns);
    let applies = *partial.mode() == AggregateMode::Partial
        && *partial.input_order_mode() == InputOrderMode::Linear
        && partial.group_expr().is_single()
        && used.all(|column| column.index() != time)
        && runtime::is_on(Optimization::TimeBuckets);
    applies.then_some((partial, key, time))
}
