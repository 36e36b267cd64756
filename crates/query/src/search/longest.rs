//! `ORDER BY duration_ms DESC NULLS LAST LIMIT n` from the pages with the largest durations.
//!
//! The plan runs with a lower bound on the duration, by which the scan skips files and pages. Any
//! bound gives a prefix of the full result, so n rows are all of it. Footers only suggest the bounds.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::{
    Expr, Filter, LogicalPlan, LogicalPlanBuilder, Sort, TableScan, col, lit,
};
use watershed_schema::Column;

use super::shape::is_repeatable;
use crate::Optimization;
use crate::functions::Internal;
use crate::plans::{origin, without_alias};
use crate::runtime;
use crate::scan::events::Events;
use crate::scan::lake::durations;
use crate::scan::predicates::Predicates;
use crate::session::Planner;

/// The largest `LIMIT`.
const ROWS_MAX: usize = 1_000;
/// The most footers that one node reads for this, and those at a time.
const FILES_MAX: usize = 4_096;
const FILES_AT_ONCE: usize = 16;
/// Slow events often come together, so few pages may have them all.
const FIRST_PAGES: usize = 4;
/// Each attempt reads the hot tier again.
const ATTEMPTS_MAX: usize = 3;

/// The result; `None` for another plan, or if most pages are needed.
pub(super) async fn execute(
    planner: &Planner,
    plan: &LogicalPlan,
) -> Result<Option<SendableRecordBatchStream>> {
    let Some((wanted, scan)) = shape(plan).filter(|_| runtime::is_on(Optimization::Search)) else {
        return Ok(None);
    };
    let (bounds, mut pages) = (Box::pin(bounds(scan)).await?, FIRST_PAGES);
    for _ in 0..ATTEMPTS_MAX {
        if pages > bounds.len() / 2 || !runtime::applies(Optimization::Search) {
            break;
        }
        let bounded = at_least(plan.clone(), bounds[pages - 1])?;
        let (found, rows) = super::held(planner, &bounded).await?;
        if found == wanted {
            return Ok(Some(rows));
        }
        // Half as many again as this yield suggests.
        pages = pages * wanted * 3 / (2 * found.max(1));
    }
    Ok(None)
}

/// The limit and the scan of a plan for the longest events, or for the groups with the longest.
/// Those may be groups of only the longest events.
fn shape(plan: &LogicalPlan) -> Option<(usize, &TableScan)> {
    let mut node = plan;
    while let LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) = node {
        node = node.inputs()[0];
    }
    let LogicalPlan::Sort(top) = node else {
        return None;
    };
    let wanted = top.fetch.filter(|rows| (1..=ROWS_MAX).contains(rows))?;
    let mut source = origin(key(top)?, &top.input)?;
    if let (LogicalPlan::Aggregate(groups), 1) = source
        && let ([Expr::Column(_)], [value]) = (&groups.group_expr[..], &groups.aggr_expr[..])
        && let Expr::AggregateFunction(call) = without_alias(value)
        && call.func.name() == "max"
    {
        source = origin(
            inside(call.params.args.first()?, Internal::Finite),
            &groups.input,
        )?;
    }
    if let (LogicalPlan::Sort(inner), index) = source
        && inner
            .input
            .schema()
            .maybe_index_of_column(key(inner)?.try_as_col()?)
            == Some(index)
    {
        source = origin(key(inner)?, &inner.input)?;
    }
    let (LogicalPlan::TableScan(scan), index) = source else {
        return None;
    };
    let is_duration = scan.projected_schema.field(index).name() == Column::DurationMs.name();
    (is_duration && scan.fetch.is_none() && is_repeatable(plan)).then_some((wanted, scan))
}

/// The first key of a sort, if its largest values come first.
fn key(sort: &Sort) -> Option<&Expr> {
    let first = sort
        .expr
        .first()
        .filter(|key| !key.asc && !key.nulls_first)?;
    Some(inside(&first.expr, Internal::Canonical))
}

fn inside(expr: &Expr, wrapper: Internal) -> &Expr {
    match without_alias(expr) {
        Expr::ScalarFunction(call) if call.func.inner().downcast_ref() == Some(&wrapper) => {
            &call.args[0]
        }
        other => other,
    }
}

/// The largest duration of each page, in descending order. A lookup by ids needs none.
async fn bounds(scan: &TableScan) -> Result<Vec<f64>> {
    let mut predicates = Predicates::of(&scan.filters);
    let Some(events) =
        Events::of(scan).filter(|_| predicates.ids.is_empty() && predicates.persons.is_empty())
    else {
        return Ok(Vec::new());
    };
    predicates.not_null.push(Column::DurationMs);
    let selected = events.select(&predicates).await;
    let mut events = selected.map_err(|error| DataFusionError::External(Box::new(error)))?;
    let (files, mut reads) = (events.take_files(), Vec::new());
    if files.len() > FILES_MAX {
        return Ok(Vec::new());
    }
    for (table, file) in &files {
        reads.push(durations::of_pages(
            &events.tables()[*table],
            file,
            &events.tenant,
        ));
    }
    let mut all = Vec::new();
    while !reads.is_empty() {
        let some = reads.split_off(reads.len().saturating_sub(FILES_AT_ONCE));
        all.extend(futures::future::try_join_all(some).await?.concat());
    }
    all.retain(|largest| largest.is_normal());
    all.sort_unstable_by(|a, b| b.total_cmp(a));
    Ok(all)
}

/// The plan over the events of at least this duration.
fn at_least(plan: LogicalPlan, duration_ms: f64) -> Result<LogicalPlan> {
    let condition = col(Column::DurationMs.name()).gt_eq(lit(duration_ms));
    let plan = plan.transform_up(|node| match node {
        LogicalPlan::TableScan(_) => {
            let rows = LogicalPlanBuilder::from(node).filter(condition.clone())?;
            rows.build().map(Transformed::yes)
        }
        // `max` skips what is not finite, so a group's own may be below the bound.
        LogicalPlan::Aggregate(_) => {
            let largest = Expr::from(node.schema().qualified_field(1));
            let known = Filter::try_new(largest.is_not_null(), Arc::new(node))?;
            Ok(Transformed::yes(LogicalPlan::Filter(known)))
        }
        _ => Ok(Transformed::no(node)),
    });
    Ok(plan?.data)
}
