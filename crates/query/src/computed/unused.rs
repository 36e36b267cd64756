//! Removes the columns that a statement does not name from the view that adds computed ones.
//!
//! The optimizer does so only at the end of its first pass, after every rule has visited all of them.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, SubqueryAlias};
use watershed_schema::Column;

pub(crate) fn remove(plan: LogicalPlan) -> Result<LogicalPlan> {
    let Some(names) = used_names(&plan)? else {
        return Ok(plan);
    };
    let narrowed = plan.transform_up(|node| {
        let LogicalPlan::SubqueryAlias(alias) = &node else {
            return Ok(Transformed::no(node));
        };
        let mut input = Arc::clone(&alias.input);
        if let Some(view) = view(&node) {
            let columns = view.expr.iter().zip(view.schema.fields());
            let used = columns.filter(|(_, field)| names.contains(field.name()));
            let used = used.map(|(expr, _)| expr.clone()).collect();
            let view = Projection::try_new(used, Arc::clone(&view.input))?;
            input = Arc::new(LogicalPlan::Projection(view));
        }
        let alias = SubqueryAlias::try_new(input, alias.alias.clone())?;
        Ok(Transformed::yes(LogicalPlan::SubqueryAlias(alias)))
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
fn used_names(plan: &LogicalPlan) -> Result<Option<HashSet<String>>> {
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
        _ if view(node).is_some() => Ok(Jump),
        Aggregate(_) | Filter(_) | Limit(_) | Projection(_) | Sort(_) | SubqueryAlias(_) => {
            node.apply_expressions(|expr| expr.apply(&mut add))
        }
        _ => Ok(Stop),
    })?;
    Ok((visited != Stop).then_some(names))
}
