//! Lets one reading statement through and nothing else.

use datafusion::sql::parser::Statement as Parsed;
use datafusion::sql::sqlparser::ast::{
    ExprWithAlias, ObjectName, ObjectNamePart, SetExpr, Statement, TableFactor,
};

use super::syntax;
use crate::QueryError;
use crate::metrics::function::PROMQL;
use crate::scan::time_travel::EVENTS_AT;
use crate::usage::USAGE;
use crate::walk::{self, Node};

/// Checks that `sql` is exactly one statement that only reads and calls no table function but ours.
///
/// # Errors
/// [`QueryError::InvalidSql`] when it does not parse, [`QueryError::Refused`] for everything that is not a plain read.
pub(crate) fn check(sql: &str) -> Result<Parsed, QueryError> {
    check_rewritten(sql, false, |_| Ok(()))
}

/// Like [`check`], for the statement that `rewrite` makes of the parsed one.
pub(crate) fn check_rewritten(
    sql: &str,
    is_postgres: bool,
    rewrite: impl FnOnce(&mut Parsed) -> Result<(), QueryError>,
) -> Result<Parsed, QueryError> {
    let mut statements = syntax::statements(sql, is_postgres)?.into_iter();
    match (statements.next(), statements.next()) {
        (None, _) => Err(QueryError::InvalidSql {
            message: "no statement".into(),
        }),
        (Some(_), Some(_)) => Err(QueryError::Refused {
            what: "more than one statement",
        }),
        (Some(mut only), None) => {
            rewrite(&mut only)?;
            check_parsed(&only).map(|()| only)
        }
    }
}

/// Parses a `WHERE` condition: one expression without subqueries.
///
/// # Errors
/// As [`check`]; what does not parse is named with its line and column.
pub(crate) fn condition(text: &str) -> Result<ExprWithAlias, QueryError> {
    let parsed = syntax::expression(text)?;
    if parsed.alias.is_some() {
        return Err(QueryError::Refused {
            what: "name for a condition",
        });
    }
    if walk::any(&parsed.expr, |node| matches!(node, Node::BeforeQuery(_))) {
        return Err(QueryError::Refused {
            what: "query inside a condition",
        });
    }
    Ok(parsed)
}

fn check_parsed(parsed: &Parsed) -> Result<(), QueryError> {
    match parsed {
        Parsed::Statement(statement) => check_statement(statement),
        Parsed::Explain(explain) => check_parsed(&explain.statement),
        Parsed::CopyTo(_) => Err(QueryError::Refused { what: "COPY" }),
        Parsed::CreateExternalTable(_) => Err(QueryError::Refused {
            what: "CREATE EXTERNAL TABLE",
        }),
        _ => Err(QueryError::Refused {
            what: "statement that does not read",
        }),
    }
}

fn check_statement(statement: &Statement) -> Result<(), QueryError> {
    match statement {
        Statement::Query(_) | Statement::ExplainTable { .. } => check_parts(statement),
        Statement::Explain { statement, .. } => check_statement(statement),
        Statement::ShowTables { .. }
        | Statement::ShowColumns { .. }
        | Statement::ShowDatabases { .. }
        | Statement::ShowSchemas { .. }
        | Statement::ShowViews { .. }
        | Statement::ShowCreate { .. }
        | Statement::ShowVariable { .. } => Err(QueryError::Refused {
            what: "SHOW (the tables are events and persons, and DESCRIBE events lists columns)",
        }),
        _ => Err(QueryError::Refused {
            what: "statement that does not read",
        }),
    }
}

fn check_parts(statement: &Statement) -> Result<(), QueryError> {
    let refused = walk::find(statement, |node| match node {
        Node::BeforeQuery(query) => refused_in(&query.body),
        Node::BeforeTable(TableFactor::Table {
            name,
            args: Some(_),
            ..
        }) if is_ours(name) => None,
        Node::BeforeTable(
            TableFactor::Table { args: Some(_), .. }
            | TableFactor::TableFunction { .. }
            | TableFactor::Function { .. },
        ) => Some("table function"),
        _ => None,
    });
    refused.map_or(Ok(()), |what| Err(QueryError::Refused { what }))
}

/// Whether this is `events_at`, `promql` or `usage`, which read only the tenant's rows. DataFusion matches the name case-sensitively.
fn is_ours(name: &ObjectName) -> bool {
    let [ObjectNamePart::Identifier(name)] = name.0.as_slice() else {
        return false;
    };
    name.quote_style.is_none() && [EVENTS_AT, PROMQL, USAGE].contains(&name.value.as_str())
}

fn refused_in(body: &SetExpr) -> Option<&'static str> {
    match body {
        SetExpr::Select(select) if select.into.is_some() => Some("SELECT INTO"),
        SetExpr::Select(_) | SetExpr::Query(_) | SetExpr::Values(_) => None,
        SetExpr::SetOperation { left, right, .. } => refused_in(left).or_else(|| refused_in(right)),
        _ => Some("data change inside a query"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFUSED: &[&str] = &[
        "COPY events TO '/tmp/x.parquet'",
        "COPY (SELECT 1) TO '/tmp/x.csv'",
        "CREATE EXTERNAL TABLE x STORED AS PARQUET LOCATION '/etc'",
        "CREATE TABLE x AS SELECT 1",
        "CREATE VIEW x AS SELECT 1",
        "INSERT INTO events SELECT * FROM events",
        "UPDATE events SET ns = 'a'",
        "DELETE FROM events",
        "DROP TABLE events",
        "SET datafusion.execution.target_partitions = 9",
        "SHOW TABLES",
        "SELECT 1; SELECT 2",
        "SELECT * INTO x FROM events",
        "SELECT * FROM read_parquet('/etc/passwd')",
        "SELECT * FROM generate_series(1, 9)",
        "SELECT * FROM events(1)",
        "SELECT * FROM Events_At('2026-01-01')",
        "SELECT * FROM public.events_at('2026-01-01')",
        "SELECT * FROM \"events_at\"('2026-01-01')",
        "SELECT * FROM events_at('2026-01-01') JOIN read_csv('/etc/passwd') ON true",
        "SELECT * FROM TABLE(events_at('2026-01-01'))",
        "SELECT * FROM LATERAL read_csv('/etc/passwd')",
        "SELECT 1 WHERE EXISTS (SELECT 1 FROM read_csv('/etc/passwd'))",
        "WITH a AS (SELECT * FROM read_csv('/x')) SELECT * FROM a",
        "SELECT 1 UNION ALL SELECT * FROM range(1, 9)",
        "EXPLAIN DELETE FROM events",
        "EXPLAIN COPY events TO '/tmp/x'",
        "PREPARE p AS SELECT 1",
        "BEGIN",
        "TRUNCATE TABLE events",
    ];

    const ALLOWED: &[&str] = &[
        "SELECT count(*) FROM events GROUP BY event_type",
        "WITH a AS (SELECT * FROM events) SELECT * FROM a JOIN events USING (id)",
        "SELECT 1 UNION ALL (SELECT 2)",
        "EXPLAIN SELECT * FROM events",
        "DESCRIBE events",
        "SELECT count(*) FROM events_at('2026-01-01T00:00:00Z') AS past",
        "SELECT id FROM events EXCEPT SELECT id FROM events_at(77)",
        "SELECT * FROM (VALUES (1), (2)) AS v",
    ];

    #[test]
    fn nothing_but_reads_passes() {
        for sql in REFUSED {
            assert!(
                matches!(check(sql), Err(QueryError::Refused { .. })),
                "{sql}: {:?}",
                check(sql)
            );
        }
    }

    #[test]
    fn reads_pass() {
        for sql in ALLOWED {
            assert!(check(sql).is_ok(), "{sql}: {:?}", check(sql));
        }
    }

    #[test]
    fn a_condition_is_one_expression_without_queries() {
        for text in [
            "a = 1",
            "json_get(properties, 'plan') IN ('a', 'b') AND NOT b",
            "a BETWEEN 1 AND 2 OR b IS NULL",
        ] {
            assert!(condition(text).is_ok(), "{text}: {:?}", condition(text));
        }
        for text in [
            "a IN (SELECT id FROM events)",
            "EXISTS (SELECT 1)",
            "a = (SELECT max(id) FROM events)",
            "a = 1 AS b",
        ] {
            assert!(
                matches!(condition(text), Err(QueryError::Refused { .. })),
                "{text}: {:?}",
                condition(text)
            );
        }
        for text in [
            "",
            "a = ",
            "a = 1; DROP TABLE events",
            "a = 1) OR (b = 2",
            "a = 1 UNION SELECT 1",
        ] {
            assert!(
                matches!(condition(text), Err(QueryError::InvalidSql { .. })),
                "{text}: {:?}",
                condition(text)
            );
        }
    }

    #[test]
    fn nonsense_is_invalid() {
        for sql in ["", "SELEC 1", "SELECT (1"] {
            assert!(
                matches!(check(sql), Err(QueryError::InvalidSql { .. })),
                "{sql}"
            );
        }
    }
}
