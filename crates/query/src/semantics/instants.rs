//! Keeps an instant the same when it gets a time zone.
//!
//! The types of `now()`, of times from numbers and of `TIMESTAMPTZ` have no zone, and clients rely
//! on that. Arrow would take such a value for a local time, so it is traced back to its source.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::datatypes::DataType::Timestamp;
use arrow::datatypes::TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};
use arrow::datatypes::{Field, FieldRef};
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::planner::TypePlanner;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, merge_schema};
use datafusion::logical_expr::{
    Cast, Distinct, Expr, ExprSchemable as _, LogicalPlan, TryCast, cast,
};
use datafusion::sql::sqlparser::ast::{self, TimezoneInfo};
use watershed_schema::arrow::UTC;

use super::zones::other_zone;
use crate::plans::replace;
use crate::runtime::check_cancelled;

/// The name of the target field of a cast to this type.
const TIMESTAMPTZ: &str = "timestamptz";

/// Makes a cast to `TIMESTAMPTZ` differ from one to `TIMESTAMP`.
#[derive(Debug)]
pub(crate) struct MarkInstants;

impl TypePlanner for MarkInstants {
    fn plan_type_field(&self, kind: &ast::DataType) -> Result<Option<FieldRef>> {
        let ast::DataType::Timestamp(digits, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) = kind
        else {
            return Ok(None);
        };
        let unit = match digits {
            Some(0) => Second,
            Some(3) => Millisecond,
            Some(6) => Microsecond,
            Some(9) | None => Nanosecond,
            _ => return Ok(None),
        };
        let field = Field::new(TIMESTAMPTZ, Timestamp(unit, None), true);
        Ok(Some(Arc::new(field)))
    }
}

fn sets_zone(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(to) if other_zone(to.field.data_type()).is_some())
}

/// Whether [`keep`] may change an expression of this node.
pub(crate) fn has_zones(node: &LogicalPlan) -> Result<bool> {
    let mut is_found = false;
    node.apply_expressions(|expr| {
        is_found |= expr.exists(|part| Ok(sets_zone(part)))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(is_found)
}

/// The instants among the columns that subqueries take from the queries around them.
#[derive(Default)]
pub(crate) struct Outer(HashSet<Column>);

impl Outer {
    /// Adds those of `node`. Call it before [`keep`] for its subqueries.
    pub(crate) fn enter(&mut self, node: &LogicalPlan) -> Result<()> {
        let mut references = match node {
            LogicalPlan::Join(join) => join.right.all_out_ref_exprs(),
            _ => Vec::new(),
        };
        node.apply_subqueries(|query| {
            references.extend(query.all_out_ref_exprs());
            Ok(TreeNodeRecursion::Continue)
        })?;
        for reference in references {
            if let Expr::OuterReferenceColumn(_, column) = reference
                && input_with(&column, node).is_some()
            {
                match is_instant(&Expr::Column(column.clone()), node, self)? {
                    true => self.0.insert(column),
                    false => self.0.remove(&column),
                };
            }
        }
        Ok(())
    }
}

/// Casts an instant in `node` to UTC before it is cast to another zone.
pub(crate) fn keep(
    expr: &mut Expr,
    schema: &DFSchema,
    node: &LogicalPlan,
    outer: &Outer,
) -> Result<()> {
    if sets_zone(expr)
        && let Expr::Cast(Cast { expr: time, .. }) = expr
        && let Ok(Timestamp(unit, None)) = time.get_type(schema)
        && is_instant(time, node, outer)?
    {
        replace(time, |time| cast(time, Timestamp(unit, Some(UTC.into()))));
    }
    Ok(())
}

/// A column of the result of a node.
type Output<'a> = (&'a LogicalPlan, usize);

/// Whether any of the times from which an expression of `node` takes its value is an instant.
fn is_instant<'a>(time: &'a Expr, node: &'a LogicalPlan, outer: &Outer) -> Result<bool> {
    let (mut open, mut seen) = (Vec::new(), HashSet::new());
    let mut is_found = has_instant(vec![time], node, outer, &mut open)?;
    while !is_found && let Some((node, index)) = open.pop() {
        check_cancelled()?;
        if seen.insert((std::ptr::from_ref(node), index)) {
            is_found = has_instant(
                definitions((node, index), &mut open)?,
                node,
                outer,
                &mut open,
            )?;
        }
    }
    Ok(is_found)
}

/// Examines expressions of `node`, and adds the columns that they pass on to `open`.
fn has_instant<'a>(
    mut times: Vec<&'a Expr>,
    node: &'a LogicalPlan,
    outer: &Outer,
    open: &mut Vec<Output<'a>>,
) -> Result<bool> {
    let schema = merge_schema(&node.inputs());
    while let Some(time) = times.pop() {
        let end = time.apply(|part| {
            if !matches!(part.get_type(&schema), Ok(Timestamp(_, None))) {
                return Ok(TreeNodeRecursion::Jump);
            }
            match part {
                Expr::Column(column) => open.extend(input_with(column, node)),
                Expr::OuterReferenceColumn(_, column) if outer.0.contains(column) => {
                    return Ok(TreeNodeRecursion::Stop);
                }
                Expr::ScalarSubquery(query) => open.push((&query.subquery, 0)),
                // Their orders and partitions are no operands.
                Expr::AggregateFunction(call) => {
                    times.extend(&call.params.args);
                    return Ok(TreeNodeRecursion::Jump);
                }
                Expr::WindowFunction(call) => {
                    times.extend(&call.params.args);
                    return Ok(TreeNodeRecursion::Jump);
                }
                _ => {}
            }
            Ok(match makes_instant(part, &schema) {
                Some(true) => TreeNodeRecursion::Stop,
                Some(false) => TreeNodeRecursion::Jump,
                None => TreeNodeRecursion::Continue,
            })
        })?;
        if end == TreeNodeRecursion::Stop {
            return Ok(true);
        }
    }
    Ok(false)
}

/// `None` if the operands decide.
fn makes_instant(time: &Expr, schema: &DFSchema) -> Option<bool> {
    match time {
        Expr::Cast(Cast { expr, field }) | Expr::TryCast(TryCast { expr, field }) => {
            let is_marked = field.name() == TIMESTAMPTZ;
            // Coercion adds no cast that keeps the type, so that is the user's `::TIMESTAMP`.
            (is_marked || expr.get_type(schema).ok()? == *field.data_type()).then_some(is_marked)
        }
        Expr::ScalarFunction(call) => match call.name() {
            "now" | "from_unixtime" => Some(true),
            // `date_trunc('day', now())` names a day, as `current_date` does.
            "date_trunc" | "date_bin" | "time_bucket" | "to_local_time" => Some(false),
            name if name.starts_with("to_timestamp") => {
                let kind = call.args.first()?.get_type(schema).ok()?;
                (kind.is_numeric() || matches!(kind, Timestamp(_, Some(_)))).then_some(true)
            }
            _ => None,
        },
        _ => None,
    }
}

/// The expressions that compute a column. The columns of which it is a copy are added to `open`.
fn definitions<'a>((node, index): Output<'a>, open: &mut Vec<Output<'a>>) -> Result<Vec<&'a Expr>> {
    let from_end = node.schema().fields().len() - 1 - index;
    let among_last = |all: &'a [Expr]| all.iter().nth_back(from_end);
    Ok(match node {
        LogicalPlan::Projection(projection) => vec![&projection.expr[index]],
        LogicalPlan::Distinct(Distinct::On(first)) => vec![&first.select_expr[index]],
        LogicalPlan::Values(rows) => rows.values.iter().map(|row| &row[index]).collect(),
        LogicalPlan::Window(window) if let Some(call) = among_last(&window.window_expr) => {
            vec![call]
        }
        LogicalPlan::Aggregate(groups) => {
            let keys = grouping_set_to_exprlist(&groups.group_expr)?;
            Vec::from_iter(among_last(&groups.aggr_expr).or(keys.get(index).copied()))
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) => {
            open.extend(node.inputs().into_iter().map(|input| (input, index)));
            Vec::new()
        }
        _ => {
            let column = node.schema().qualified_field(index).into();
            open.extend(input_with(&column, node));
            Vec::new()
        }
    })
}

fn input_with<'a>(column: &Column, node: &'a LogicalPlan) -> Option<Output<'a>> {
    let mut inputs = node.inputs().into_iter();
    inputs.find_map(|input| Some((input, input.schema().maybe_index_of_column(column)?)))
}
