//! The parser for all SQL that clients send: statements, live queries and conditions.
//!
//! Complexity is limited in three stages. [`tokens`] bounds the depth of the syntax tree before
//! any recursive code runs. [`tree`] balances long chains and bounds the size of the plan.
//! `limits::expansion` bounds what the optimizer can make of that plan.

mod dialect;
mod json_case;
mod tokens;
mod tree;

use std::collections::VecDeque;

use datafusion::error::DataFusionError;
use datafusion::sql::parser::{DFParser, DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::ExprWithAlias;

use crate::QueryError;
pub(crate) use crate::error::within;
use dialect::EventsDialect;

/// The longest text, in bytes.
const TEXT_BYTES_MAX: usize = 4 << 20;

pub(crate) fn statements(sql: &str, is_postgres: bool) -> Result<VecDeque<Statement>, QueryError> {
    let mut statements = parse(sql, is_postgres, |parser| parser.parse_statements())?;
    for mut statement in &mut statements {
        while let Statement::Explain(explain) = statement {
            statement = &mut explain.statement;
        }
        if let Statement::Statement(statement) = statement {
            tree::normalize(statement.as_mut())?;
        }
    }
    Ok(statements)
}

pub(crate) fn expression(text: &str) -> Result<ExprWithAlias, QueryError> {
    let mut parsed = parse(text, false, |parser| parser.parse_into_expr())?;
    tree::normalize(&mut parsed.expr)?;
    Ok(parsed)
}

/// An estimate of the memory that parsing and planning a text takes.
pub(crate) fn planning_bytes(text: &str) -> usize {
    let separators = text.bytes().filter(|byte| !byte.is_ascii_alphanumeric());
    16 * text.len() + 512 * separators.count().min(2 * tokens::TOKENS_MAX)
}

fn parse<T>(
    text: &str,
    is_postgres: bool,
    read: impl FnOnce(&mut DFParser<'_>) -> Result<T, DataFusionError>,
) -> Result<T, QueryError> {
    within(text.len(), TEXT_BYTES_MAX, "bytes")?;
    let mut tokens = tokens::of(text)?;
    if is_postgres {
        tokens = tokens::with_operators_of_postgres(tokens);
    }
    let dialect = EventsDialect::for_tokens(tokens.len(), is_postgres);
    let parser = DFParserBuilder::new(tokens).with_dialect(&dialect).build();
    parser
        .and_then(|mut parser| read(&mut parser))
        .map_err(|error| {
            if dialect.is_exhausted() {
                QueryError::sql(
                    "too complex: a syntax error or ambiguity in deeply nested expressions",
                )
            } else {
                QueryError::in_text(&error, text)
            }
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_tokens_never_panic_and_keep_their_order() {
        const NAMES: [&str; 16] = [
            "a",
            "b",
            "1",
            "'x'",
            "(",
            ")",
            "AND",
            "OR",
            "NOT",
            "+",
            "=",
            "||",
            "IS DISTINCT FROM",
            "IS NOT DISTINCT FROM",
            "IS NULL",
            "->>",
        ];
        let mut random = fastrand::Rng::with_seed(7);
        let squeezed = |text: &str| text.replace(' ', "");
        let mut accepted = 0;
        for _ in 0..5_000 {
            let words: Vec<_> = (0..random.usize(1..8))
                .filter_map(|_| random.choice(NAMES))
                .collect();
            let text = words.join(" ");
            if let Ok(ExprWithAlias { expr, alias: None }) = expression(&text) {
                assert_eq!(squeezed(&expr.to_string()), squeezed(&text));
                accepted += 1;
            }
        }
        assert!(accepted > 100, "{accepted}");
    }
}
