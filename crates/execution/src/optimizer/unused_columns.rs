//! Removes the columns that a statement does not name from its scan of the wide table.
//!
//! The optimizer does so only at the end of its first pass, after every rule has visited all of them.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, SubqueryAlias, TableScanBuilder};
use watershed_schema::Column;

type Names = HashSet<String>;

/// Narrows the view that adds the computed columns.
pub fn of_view(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_view = |node: &LogicalPlan| view(node).is_some();
    narrowed(plan, is_view, |node, names| {
        let (LogicalPlan::SubqueryAlias(alias), Some(view)) = (&node, view(&node)) else {
            return Ok(node);
        };
        let columns = view.expr.iter().zip(view.schema.fields());
        let used = columns.filter(|(_, field)| names.contains(field.name()));
        let used = used.map(|(expr, _)| expr.clone()).collect();
        let view = LogicalPlan::Projection(Projection::try_new(used, Arc::clone(&view.input))?);
        SubqueryAlias::try_new(Arc::new(view), alias.alias.clone()).map(LogicalPlan::SubqueryAlias)
    })
}

/// Narrows the scan of a plan that has all its conditions.
pub fn of_scan(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_whole = |node: &LogicalPlan| matches!(node, LogicalPlan::TableScan(scan) if scan.projection.is_none() && scan.filters.is_empty());
    narrowed(plan, is_whole, |node, names| {
        let LogicalPlan::TableScan(scan) = node else {
            return Ok(node);
        };
        let fields = scan.projected_schema.fields().iter().enumerate();
        let used = fields.filter(|(_, field)| names.contains(field.name()));
        let used = Some(used.map(|(at, _)| at).collect());
        let scan = TableScanBuilder::from(scan).with_projection(used);
        scan.build().map(LogicalPlan::TableScan)
    })
}

fn narrowed(
    plan: LogicalPlan,
    is_source: impl Fn(&LogicalPlan) -> bool,
    narrow: impl Fn(LogicalPlan, &Names) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let Some(names) = used_names(&plan, &is_source)? else {
        return Ok(plan);
    };
    let narrowed = plan.transform_up(|node| match node {
        _ if is_source(&node) => narrow(node, &names).map(Transformed::yes),
        LogicalPlan::SubqueryAlias(alias) => SubqueryAlias::try_new(alias.input, alias.alias)
            .map(|alias| Transformed::yes(LogicalPlan::SubqueryAlias(alias))),
        _ => Ok(Transformed::no(node)),
    });
    Ok(narrowed?.data)
}

fn view(node: &LogicalPlan) -> Option<&Projection> {
    let LogicalPlan::SubqueryAlias(alias) = node else {
        return None;
    };
    let LogicalPlan::Projection(view) = alias.input.as_ref() else {
        return None;
    };
    let is_view = matches!(*view.input, LogicalPlan::TableScan(_))
        && view.expr.len() > Column::ALL.len()
        && view.schema.fields() == alias.schema.fields();
    is_view.then_some(view)
}

/// `None` if an operator may take columns by their place, or a subquery may name one.
fn used_names(
    plan: &LogicalPlan,
    is_source: impl Fn(&LogicalPlan) -> bool,
) -> Result<Option<Names>> {
    use LogicalPlan::{Aggregate, Filter, Limit, Projection, Sort, SubqueryAlias};
    use TreeNodeRecursion::{Continue, Jump, Stop};
    let fields = plan.schema().fields().iter();
    let mut names = HashSet::from_iter(fields.map(|field| field.name().clone()));
    let mut add = |expr: &Expr| {
        Ok(match expr {
            Expr::Column(column) => {
                names.insert(column.name.clone());
                Continue
            }
            Expr::ScalarSubquery(_)
            | Expr::InSubquery(_)
            | Expr::Exists(_)
            | Expr::SetComparison(_) => Stop,
            _ => Continue,
        })
    };
    let visited = plan.apply(|node| match node {
        _ if is_source(node) => Ok(Jump),
        Aggregate(_) | Filter(_) | Limit(_) | Projection(_) | Sort(_) | SubqueryAlias(_) => {
            node.apply_expressions(|expr| expr.apply(&mut add))
        }
        _ => Ok(Stop),
    })?;
    Ok((visited != Stop).then_some(names))
}
