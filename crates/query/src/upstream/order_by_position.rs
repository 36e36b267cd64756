//! Replaces a position in `ORDER BY` by the unnamed expression that it refers to, in a grouped query.
//!
//! DataFusion rejects `SELECT a, sum(b) / count(*) … GROUP BY a ORDER BY 2`, and accepts the same
//! with the expression written out.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, OrderByKind, Query, SelectItem, SetExpr, Value,
};

use crate::walk::{self, Node};

pub(crate) fn expand(query: &mut Query) {
    let (SetExpr::Select(select), Some(order)) = (query.body.as_ref(), &mut query.order_by) else {
        return;
    };
    let (GroupByExpr::Expressions(keys, _), OrderByKind::Expressions(order)) =
        (&select.group_by, &mut order.kind)
    else {
        return;
    };
    if keys.is_empty() || select.distinct.is_some() {
        return;
    }
    let mut aliases = HashSet::new();
    for item in &select.projection {
        match item {
            SelectItem::ExprWithAlias { alias, .. } => {
                aliases.insert(alias.value.to_lowercase());
            }
            SelectItem::UnnamedExpr(_) => {}
            // A wildcard shifts the positions.
            _ => return,
        }
    }
    // Keys are accepted as they are, and each other expression is copied at most once.
    let mut taken = HashSet::<_>::from_iter(keys.iter().filter_map(index_of));
    for sort in order {
        if let Some(index) = index_of(&sort.expr)
            && taken.insert(index)
            && let Some(SelectItem::UnnamedExpr(expr)) = select.projection.get(index)
            && !keys.contains(expr)
            && means_the_same_in_order_by(expr, &aliases)
        {
            sort.expr = expr.clone();
        }
    }
}

fn index_of(position: &Expr) -> Option<usize> {
    let Expr::Value(literal) = position else {
        return None;
    };
    match &literal.value {
        Value::Number(digits, _) => digits.parse::<usize>().ok()?.checked_sub(1),
        _ => None,
    }
}

/// There a number is a position, and an alias hides a column. Subqueries are not copied, because
/// nested ones would double at each level.
fn means_the_same_in_order_by(expr: &Expr, aliases: &HashSet<String>) -> bool {
    let mut has_name = false;
    let has_obstacle = walk::any(expr, |node| match node {
        Node::BeforeQuery(_) => true,
        Node::BeforeExpr(Expr::Identifier(name))
            if aliases.contains(&name.value.to_lowercase()) =>
        {
            true
        }
        Node::BeforeExpr(Expr::Function(_) | Expr::Identifier(_) | Expr::CompoundIdentifier(_)) => {
            has_name = true;
            false
        }
        _ => false,
    });
    has_name && !has_obstacle
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_error;

    #[tokio::test]
    async fn position_of_an_expression_fails() {
        let sql = "SELECT name, count(*) * 2 FROM t GROUP BY 1 ORDER BY 2 DESC LIMIT 1";
        expect_error(sql, "must be in GROUP BY", "b,4").await;
    }
}
