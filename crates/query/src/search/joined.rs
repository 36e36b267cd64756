//! `ORDER BY timestamp LIMIT n` over an inner join, from the newest (or oldest) events of that side.
//!
//! Those have few keys, which [`keys_first`] looks up. Any bound on their time gives a prefix of the
//! full result, so n rows are all of it.

use datafusion::common::{JoinType, Result, ScalarValue};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, col, lit};
use futures::TryStreamExt as _;
use tokio::time::Instant;
use watershed_schema::Column;

use super::shape::{Shape, is_repeatable};
use crate::plans::origin;
use crate::scan::predicates::Predicates;
use crate::session::Planner;
use crate::{Optimization, Progress, keys_first, runtime};

/// The largest `LIMIT`.
const ROWS_MAX: usize = 100;
/// The events that are tried for each row, because some may have no partner.
const EVENTS_PER_ROW: usize = 2;

/// The result; `None` for another plan, or if those events give too few rows.
pub(super) async fn execute(
    planner: &Planner,
    plan: &LogicalPlan,
    deadline: Instant,
) -> Result<Option<SendableRecordBatchStream>> {
    if runtime::is_on(Optimization::KeysFirst)
        && let Some((wanted, scan, search)) = shape(plan)
        && let Some(path) = keys_first::leading(plan, scan).await
        && let Some(bound) = Box::pin(bound(planner, search, deadline)).await
    {
        let bounded = keys_first::changed(plan.clone(), &path, &|scan| {
            keys_first::filtered(scan, bound.clone())
        })?;
        let bounded = Box::pin(keys_first::apply(planner, bounded)).await?;
        let (found, rows) = super::held(planner, &bounded).await?;
        return Ok((found == wanted).then_some(rows));
    }
    Ok(None)
}

/// The limit, the scan whose times order the result, and a search for the first of these times.
fn shape(plan: &LogicalPlan) -> Option<(usize, &LogicalPlan, Shape)> {
    let mut node = plan;
    while let LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) = node {
        node = node.inputs()[0];
    }
    let LogicalPlan::Sort(top) = node else {
        return None;
    };
    let (wanted, key) = (
        top.fetch.filter(|rows| *rows <= ROWS_MAX)?,
        top.expr.first()?,
    );
    let (LogicalPlan::Join(join), index) = origin(&key.expr, &top.input)? else {
        return None;
    };
    let side = if index < join.left.schema().fields().len() {
        &join.left
    } else {
        &join.right
    };
    let (node, index) = origin(&Expr::from(join.schema.qualified_field(index)), side)?;
    let LogicalPlan::TableScan(scan) = node else {
        return None;
    };
    let filters = unnormalize_cols(scan.filters.iter().cloned());
    // A range leaves out the rows without a time, which other engines can write.
    if join.join_type != JoinType::Inner
        || Predicates::of(&filters).from_us.is_none()
        || !is_repeatable(plan)
    {
        return None;
    }
    let time = Expr::from(node.schema().qualified_field(index));
    let rows = LogicalPlanBuilder::from(node.clone())
        .filter(conjunction(filters)?)
        .ok()?;
    let times = rows.project([time.clone()]).ok()?;
    let first = times.sort_with_limit([key.with_expr(time)], Some(EVENTS_PER_ROW * wanted));
    Some((wanted, node, Shape::of(&first.ok()?.build().ok()?)?))
}

/// The condition for the events that a search finds; `None` if these are all, and after an error,
/// which the plan itself reports if it meets that row.
async fn bound(planner: &Planner, mut search: Shape, deadline: Instant) -> Option<Expr> {
    search.events.progress = Progress::default();
    let (mut left, is_descending) = (search.rows, search.is_descending);
    let mut times = super::start(planner.clone(), search, deadline).await.ok()?;
    loop {
        let batch = times.try_next().await.ok()??;
        if batch.num_rows() >= left {
            let last = lit(ScalarValue::try_from_array(batch.column(0), left - 1).ok()?);
            let time = col(Column::Timestamp.name());
            return Some(if is_descending {
                time.gt_eq(last)
            } else {
                time.lt_eq(last)
            });
        }
        left -= batch.num_rows();
    }
}
