//! Conditions that the caller writes: an expression over the columns of `events`, nothing else.

use datafusion::logical_expr::Expr;
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::source::Source;
use super::{FILTER_BYTES_MAX, FILTERS_MAX};
use crate::sql::guard;
use crate::{QueryError, condition, search_text};

/// A longer condition is not examined.
const TOKENS_MAX: usize = 4_096;

/// Checks what can be checked without a session. `what` is the field of the request.
pub fn check(what: &str, filters: &[String]) -> Result<Vec<String>, QueryError> {
    if filters.len() > FILTERS_MAX {
        return Err(QueryError::invalid(
            what,
            format!("{} conditions, limit {FILTERS_MAX}", filters.len()),
        ));
    }
    for filter in filters {
        if filter.len() > FILTER_BYTES_MAX {
            return Err(QueryError::invalid(
                what,
                format!(
                    "a condition of {} bytes, limit {FILTER_BYTES_MAX}",
                    filter.len()
                ),
            ));
        }
        guard::condition(filter)
            .map_err(|error| named(what, condition::without_statements(error)))?;
    }
    Ok(filters.to_vec())
}

/// Whether a condition or a value is made of these columns, constants and the plainest operators.
#[must_use]
pub fn names_only(sql: &str, columns: &[&str]) -> bool {
    const PLAIN: &str = "AND OR NOT IN IS NULL TRUE FALSE LIKE ILIKE CAST AS TEXT";
    let Ok(all) = Tokenizer::new(&GenericDialect, sql).tokenize_with_location() else {
        return false;
    };
    let mut tokens = Vec::new();
    for token in all {
        if !matches!(token.token, Token::Whitespace(_)) {
            tokens.push(token);
            if tokens.len() > TOKENS_MAX || search_text::expand(&mut tokens).is_err() {
                return false;
            }
        }
    }
    (tokens.iter().enumerate()).all(|(at, token)| match &token.token {
        Token::Word(word) => {
            let is_call = tokens
                .get(at + 1)
                .is_some_and(|next| next.token == Token::LParen);
            let is_plain = PLAIN
                .split(' ')
                .any(|it| it.eq_ignore_ascii_case(&word.value));
            (is_plain || is_call && word.value == "lower") && word.quote_style.is_none()
                || !is_call && !word.value.is_empty() && columns.contains(&word.value.as_str())
        }
        other => matches!(
            other,
            Token::SingleQuotedString(_)
                | Token::LParen
                | Token::RParen
                | Token::Comma
                | Token::Eq
                | Token::Neq
        ),
    })
}

/// All of them hold.
pub fn all_of(what: &str, filters: &[String], source: &Source) -> Result<Option<Expr>, QueryError> {
    let schema = source.events.schema();
    let plan = |filter: &String| {
        condition::planned(filter, &source.session, schema).map_err(|error| named(what, error))
    };
    let exprs = filters.iter().map(plan);
    Ok(exprs
        .collect::<Result<Vec<_>, _>>()?
        .into_iter()
        .reduce(Expr::and))
}

/// The same error, with the field that it is about.
fn named(what: &str, error: QueryError) -> QueryError {
    let message = match error {
        QueryError::InvalidSql { message } => message,
        other => other.to_string(),
    };
    QueryError::invalid(what, message)
}
