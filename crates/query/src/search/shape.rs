//! Recognizes the optimized plans that can run as a search.
//!
//! Such a plan is a limited sort over one scan of `events`. Its first key is `timestamp`, or the
//! only aggregate of groups by one string column: `max(timestamp)` descending or `min` ascending.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::{Aggregate, Expr, FetchType, LogicalPlan, TableScan, col, lit};
use watershed_schema::Column;
use watershed_schema::arrow::UTC;

use crate::plans::{origin, without_alias};
use crate::scan::events::Events;
use crate::{Optimization, runtime};

/// The largest `LIMIT` plus `OFFSET` of a search.
const ROWS_MAX: usize = 10_000;

/// A timestamp in the order of the search: a greater rank comes earlier in the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(i64);

impl Rank {
    pub(super) const LAST: Self = Self(i64::MIN);

    pub(super) fn next_better(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

pub(crate) struct Shape {
    pub(super) plan: LogicalPlan,
    pub(super) events: Events,
    /// The scanned columns.
    pub(super) columns: SchemaRef,
    /// The conditions on single events.
    pub(super) filters: Vec<Expr>,
    /// The column of `GROUP BY`.
    pub(super) group: Option<String>,
    pub(super) is_descending: bool,
    /// `LIMIT`.
    pub(super) rows: usize,
    /// `LIMIT` plus `OFFSET`.
    pub(super) candidates: usize,
}

impl Shape {
    pub(crate) fn of(plan: &LogicalPlan) -> Option<Self> {
        let (mut node, mut limit) = (plan, None);
        let sort = loop {
            node = match node {
                LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => node.inputs()[0],
                LogicalPlan::Limit(above) if limit.is_none() => {
                    let FetchType::Literal(rows) = above.get_fetch_type().ok()? else {
                        return None;
                    };
                    limit = Some(rows?);
                    &above.input
                }
                LogicalPlan::Sort(sort) => break sort,
                _ => return None,
            };
        };
        let candidates = sort.fetch.filter(|rows| (1..=ROWS_MAX).contains(rows))?;
        let key = sort.expr.first()?;
        let (time, group) = match origin(&key.expr, &sort.input)? {
            (LogicalPlan::Aggregate(aggregate), 1) => {
                let (time, group) = grouping(aggregate, key.asc)?;
                (origin(time, &aggregate.input)?, Some(group))
            }
            time => (time, None),
        };
        let (LogicalPlan::TableScan(scan), index) = time else {
            return None;
        };
        let field = scan.projected_schema.field(index);
        let is_time = field.name() == Column::Timestamp.name();
        if !is_time
            || scan.fetch.is_some()
            || !is_repeatable(plan)
            || !runtime::is_on(Optimization::Search)
        {
            return None;
        }
        Some(Self {
            plan: plan.clone(),
            events: Events::of(scan)?,
            columns: Arc::clone(scan.projected_schema.inner()),
            filters: unnormalize_cols(scan.filters.iter().cloned()),
            group,
            is_descending: !key.asc,
            rows: limit.unwrap_or(candidates),
            candidates,
        })
    }

    pub(super) fn rank(&self, time_us: i64) -> Rank {
        Rank(if self.is_descending {
            time_us
        } else {
            !time_us
        })
    }

    pub(super) fn time_us(&self, rank: Rank) -> i64 {
        self.rank(rank.0).0
    }

    /// The times that have at least this rank.
    pub(super) fn times_us(&self, rank: Rank) -> RangeInclusive<i64> {
        if self.is_descending {
            self.time_us(rank)..=i64::MAX
        } else {
            i64::MIN..=self.time_us(rank)
        }
    }

    fn time(&self, rank: Rank) -> Expr {
        let time_us = Some(self.time_us(rank));
        lit(ScalarValue::TimestampMicrosecond(time_us, Some(UTC.into())))
    }

    /// The condition that an event has a worse rank.
    pub(super) fn below(&self, rank: Rank) -> Expr {
        let (column, time) = (col(Column::Timestamp.name()), self.time(rank));
        if self.is_descending {
            column.lt(time)
        } else {
            column.gt(time)
        }
    }

    /// The condition that an event has at least this rank.
    pub(super) fn at_least(&self, rank: Rank) -> Option<Expr> {
        let time = self.time(rank);
        let column = col(Column::Timestamp.name());
        (rank > Rank::LAST).then(|| {
            if self.is_descending {
                column.gt_eq(time)
            } else {
                column.lt_eq(time)
            }
        })
    }

    /// The plan over another table, which has just the scanned columns.
    pub(super) fn over(&self, table: Arc<dyn TableProvider>) -> Result<LogicalPlan> {
        let source = provider_as_source(table);
        let plan = self.plan.clone().transform_up(|node| {
            let LogicalPlan::TableScan(scan) = node else {
                return Ok(Transformed::no(node));
            };
            Ok(Transformed::yes(LogicalPlan::TableScan(TableScan {
                source: Arc::clone(&source),
                projection: None,
                filters: Vec::new(),
                ..scan
            })))
        });
        Ok(plan?.data)
    }
}

/// The first step, for `EXPLAIN`. Tenants see it, so it must not depend on `events`.
impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = if self.is_descending {
            "newest"
        } else {
            "oldest"
        };
        let filters = Vec::from_iter(self.filters.iter().map(Expr::to_string));
        write!(f, "Search: {order} first, candidates={}", self.candidates)?;
        if let Some(group) = &self.group {
            write!(f, ", group={group}")?;
        }
        write!(f, ", filters=[{}]", filters.join(", "))
    }
}

/// The aggregate's argument and the name of the grouping column.
fn grouping(aggregate: &Aggregate, is_ascending: bool) -> Option<(&Expr, String)> {
    let ([group], [value]) = (&aggregate.group_expr[..], &aggregate.aggr_expr[..]) else {
        return None;
    };
    let Expr::AggregateFunction(call) = without_alias(value) else {
        return None;
    };
    let (scan, index) = origin(group, &aggregate.input)?;
    let field = scan.schema().field(index);
    let is_supported = call.func.name() == if is_ascending { "min" } else { "max" }
        && call.params.filter.is_none()
        && field.data_type() == &DataType::Utf8;
    is_supported.then_some((call.params.args.first()?, field.name().clone()))
}

/// Whether the plan can run more than once: it has no volatile function and no subquery.
pub(super) fn is_repeatable(plan: &LogicalPlan) -> bool {
    let is_obstacle = |expr: &Expr| {
        Ok(expr.is_volatile_node()
            || matches!(
                expr,
                Expr::ScalarSubquery(_) | Expr::InSubquery(_) | Expr::Exists(_)
            ))
    };
    let has_obstacle = |node: &LogicalPlan| {
        Ok(node
            .expressions()
            .iter()
            .any(|expr| expr.exists(is_obstacle).unwrap_or(true)))
    };
    !plan.exists(has_obstacle).unwrap_or(true)
}
