//! The allowed form of a live query: aggregates, WHERE and GROUP BY. Other clauses are refused by name before planning.

use datafusion::sql::parser::Statement as Parsed;
use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, ObjectNamePart, Query, Select, SetExpr, Statement, TableFactor,
    TableWithJoins,
};

use crate::QueryError;
use crate::sql::syntax;
use crate::walk::{self, Node};

/// Checks that `sql` is one `SELECT … FROM events [WHERE …] [GROUP BY …]`.
///
/// # Errors
/// [`QueryError::InvalidSql`] that names the clause.
pub(super) fn check(sql: &str) -> Result<Parsed, QueryError> {
    let mut parsed = Vec::from(syntax::statements(sql, false)?);
    let only = match (parsed.len(), parsed.first()) {
        (1, Some(Parsed::Statement(statement))) => statement,
        (0, _) => return Err(refused("an empty statement")),
        (1, _) => return Err(refused("a statement that is not a SELECT")),
        _ => return Err(refused("more than one statement")),
    };
    let Statement::Query(query) = only.as_ref() else {
        return Err(refused("a statement that is not a SELECT"));
    };
    query_clause(query)
        .or_else(|| inner_clause(query))
        .map_or_else(|| Ok(parsed.remove(0)), |clause| Err(refused(clause)))
}

pub(super) fn refused(clause: &str) -> QueryError {
    let form = "a live query is SELECT aggregates FROM events [WHERE …] [GROUP BY …]";
    QueryError::InvalidSql {
        message: format!("{clause} is not allowed: {form}"),
    }
}

/// The first clause of a query that it may not have.
fn query_clause(query: &Query) -> Option<&'static str> {
    let Query {
        with,
        body,
        order_by,
        limit_clause,
        fetch,
        locks,
        ..
    } = query;
    let SetExpr::Select(select) = body.as_ref() else {
        return Some("UNION, VALUES or a query in parentheses");
    };
    first([
        (with.is_some(), "WITH"),
        (order_by.is_some(), "ORDER BY"),
        (limit_clause.is_some(), "LIMIT"),
        (fetch.is_some(), "FETCH"),
        (!locks.is_empty(), "FOR UPDATE"),
    ])
    .or_else(|| select_clause(select))
    .or_else(|| from(&select.from))
}

fn select_clause(select: &Select) -> Option<&'static str> {
    let grouped_otherwise = match &select.group_by {
        GroupByExpr::All(_) => true,
        GroupByExpr::Expressions(_, modifiers) => !modifiers.is_empty(),
    };
    first([
        (select.distinct.is_some(), "SELECT DISTINCT"),
        (select.into.is_some(), "INTO"),
        (select.having.is_some(), "HAVING"),
        (select.qualify.is_some(), "QUALIFY"),
        (!select.named_window.is_empty(), "WINDOW"),
        (!select.sort_by.is_empty(), "SORT BY"),
        (!select.lateral_views.is_empty(), "LATERAL VIEW"),
        (grouped_otherwise, "GROUP BY ALL or with a modifier"),
    ])
}

fn from(tables: &[TableWithJoins]) -> Option<&'static str> {
    let [TableWithJoins { relation, joins }] = tables else {
        return Some("FROM anything but one table");
    };
    if !joins.is_empty() {
        return Some("JOIN");
    }
    let TableFactor::Table {
        name, args: None, ..
    } = relation
    else {
        return Some("FROM anything but events");
    };
    let [ObjectNamePart::Identifier(name)] = name.0.as_slice() else {
        return Some("FROM anything but events");
    };
    (!name.value.eq_ignore_ascii_case("events")).then_some("FROM anything but events")
}

/// The first of these that is there.
fn first<const N: usize>(clauses: [(bool, &'static str); N]) -> Option<&'static str> {
    clauses
        .into_iter()
        .find(|(is_there, _)| *is_there)
        .map(|(_, clause)| clause)
}

fn inner_clause(query: &Query) -> Option<&'static str> {
    let mut queries = 0;
    walk::find(query, |node| match node {
        Node::BeforeQuery(_) => {
            queries += 1;
            (queries > 1).then_some("a query inside")
        }
        Node::BeforeExpr(Expr::Function(function)) if function.over.is_some() => Some("OVER"),
        Node::BeforeExpr(Expr::Rollup(_)) => Some("ROLLUP"),
        Node::BeforeExpr(Expr::Cube(_)) => Some("CUBE"),
        Node::BeforeExpr(Expr::GroupingSets(_)) => Some("GROUPING SETS"),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_it_may_not_say_is_named() {
        for (sql, clause) in [
            ("SELECT count(*) FROM events HAVING count(*) > 1", "HAVING"),
            ("SELECT count(*) FROM events ORDER BY 1", "ORDER BY"),
            ("SELECT count(*) FROM events LIMIT 1", "LIMIT"),
            ("SELECT DISTINCT count(*) FROM events", "SELECT DISTINCT"),
            ("SELECT count(*) FROM events UNION SELECT 1", "UNION"),
            ("WITH a AS (SELECT 1) SELECT count(*) FROM events", "WITH"),
            (
                "SELECT count(*) FROM events a JOIN events b ON true",
                "JOIN",
            ),
            ("SELECT count(*) FROM events, events", "one table"),
            (
                "SELECT count(*) FROM (SELECT * FROM events)",
                "FROM anything but events",
            ),
            (
                "SELECT count(*) FROM events_at('2026-01-01')",
                "FROM anything but events",
            ),
            ("SELECT count(*) FROM other", "FROM anything but events"),
            ("SELECT 1", "FROM anything but one table"),
            (
                "SELECT count(*) FROM events WHERE id IN (SELECT id FROM events)",
                "a query inside",
            ),
            ("SELECT count(*) OVER () FROM events", "OVER"),
            ("SELECT count(*) FROM events GROUP BY ROLLUP (ns)", "ROLLUP"),
            ("SELECT count(*) FROM events GROUP BY CUBE (ns)", "CUBE"),
            ("SELECT count(*) FROM events GROUP BY ALL", "GROUP BY ALL"),
            ("DELETE FROM events", "not a SELECT"),
            (
                "SELECT count(*) FROM events; SELECT 1",
                "more than one statement",
            ),
            ("", "an empty statement"),
        ] {
            let refused = check(sql).unwrap_err().to_string();
            assert!(refused.contains(clause), "{sql}: {refused}");
        }
        for sql in [
            "SELECT count(*) FROM events",
            "select ns, avg(duration_ms) from events e where ns = 'a' group by ns",
        ] {
            assert!(check(sql).is_ok(), "{sql}: {:?}", check(sql));
        }
    }
}
