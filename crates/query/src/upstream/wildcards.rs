//! Plans `SELECT * FROM table …` without the wildcard, and then adds its columns.
//!
//! DataFusion looks for `unnest` by formatting the names of all pairs of selected columns. For
//! `events`, that would be a third of the time of a search.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, wildcard};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, Expr, GroupByExpr, OrderByKind, Query, SelectItem, SetExpr, Value,
};

/// The plan of any statement. An error is always that of the statement as it was written.
pub(crate) async fn plan(state: &SessionState, statement: Statement) -> Result<LogicalPlan> {
    if let Some((narrow, items)) = narrowed(&statement)
        && let Ok(plan) = state.statement_to_plan(narrow).await
        && let Some(plan) = widened(plan, items)
    {
        return Ok(plan);
    }
    state.statement_to_plan(statement).await
}

/// The statement with NULL in place of its wildcard, and the length of its list.
fn narrowed(statement: &Statement) -> Option<(Statement, usize)> {
    if let Statement::Statement(statement) = statement
        && let ast::Statement::Query(query) = &**statement
        && is_plain(query)
        && let mut query = query.clone()
        && let SetExpr::Select(select) = &mut *query.body
    {
        select.projection[0] = SelectItem::ExprWithAlias {
            expr: Expr::value(Value::Null),
            alias: "*".into(),
        };
        let items = select.projection.len();
        let query = Box::new(ast::Statement::Query(query));
        return Some((Statement::Statement(query), items));
    }
    None
}

/// Whether the list starts with its only wildcard, on whose columns no clause depends.
fn is_plain(query: &Query) -> bool {
    let SetExpr::Select(select) = &*query.body else {
        return false;
    };
    let [SelectItem::Wildcard(options), others @ ..] = &select.projection[..] else {
        return false;
    };
    let is_value = |item: &_| {
        matches!(
            item,
            SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. }
        )
    };
    let is_name = |key: &_| matches!(key, Expr::Identifier(name) if name.value != "*");
    let is_by_names = |order: &_| matches!(order, OrderByKind::Expressions(keys) if keys.iter().all(|key| is_name(&key.expr)));
    options.to_string().is_empty()
        && others.iter().all(is_value)
        && query.order_by.iter().all(|order| is_by_names(&order.kind))
        && query.pipe_operators.is_empty()
        && matches!(&select.from[..], [table] if table.joins.is_empty())
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && (select.distinct.is_none() && select.having.is_none() && select.qualify.is_none())
}

/// `None` if the other items have added operators, such as a window.
fn widened(mut plan: LogicalPlan, items: usize) -> Option<LogicalPlan> {
    use LogicalPlan::{Filter, Limit, Projection, Sort, SubqueryAlias, TableScan};
    let input = match &mut plan {
        Limit(limit) => &mut limit.input,
        Sort(sort) => &mut sort.input,
        Projection(list) => {
            let (rows, is_written) = (
                LogicalPlan::clone(&list.input),
                list.expr[0].try_as_col().is_none(),
            );
            return match rows {
                // This list only drops the keys that were added for the order.
                Sort(_) if !is_written => widened(rows, items),
                Filter(_) | SubqueryAlias(_) | TableScan(_) if is_written => {
                    let others = list.expr.drain(..).take(items).skip(1).map(Into::into);
                    let all = Vec::from_iter([wildcard()].into_iter().chain(others));
                    LogicalPlanBuilder::from(rows)
                        .project(all)
                        .ok()?
                        .build()
                        .ok()
                }
                _ => None,
            };
        }
        _ => return None,
    };
    *input = Arc::new(widened(LogicalPlan::clone(input), items)?);
    Some(plan)
}

#[cfg(test)]
mod tests {
    use datafusion::prelude::SessionContext;

    use super::*;
    use crate::sql::guard;

    #[tokio::test]
    async fn plan_is_that_of_datafusion() {
        let session = SessionContext::new();
        session.sql("CREATE TABLE t (a INT, b INT)").await.unwrap();
        let state = session.state();
        for (rest, is_shortened) in [
            (" FROM t", true),
            (" FROM t x WHERE a > 1 ORDER BY b DESC, a LIMIT 3", true),
            (", a + 1 AS n, -b FROM t ORDER BY n OFFSET 2", true),
            (", a + 1 AS n FROM t ORDER BY b, n", true),
            (" FROM (SELECT * FROM t JOIN t u USING (a, b)) x", true),
            (" FROM (SELECT a, b FROM t ORDER BY b)", false),
            (" FROM t ORDER BY 1", false),
            (" EXCLUDE (a) FROM t", false),
            (", 1 AS a FROM t ORDER BY a", false),
            (", count(*) FROM t", false),
            (", count(*) OVER () FROM t", false),
            (", unnest([a]) FROM t ORDER BY a", false),
            (" FROM t ORDER BY c", false),
        ] {
            let statement = guard::check(&format!("SELECT *{rest}")).unwrap();
            let mut short = None;
            if let Some((narrow, items)) = narrowed(&statement) {
                let narrow = state.statement_to_plan(narrow).await;
                short = narrow.ok().and_then(|plan| widened(plan, items));
            }
            assert_eq!(short.is_some(), is_shortened, "{rest}");
            let ours = plan(&state, statement.clone()).await.ok();
            assert_eq!(ours, state.statement_to_plan(statement).await.ok());
        }
    }
}
