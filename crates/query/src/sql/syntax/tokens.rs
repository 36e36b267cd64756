//! Splits SQL into tokens and limits its complexity, without recursion.
//!
//! The parser limits nesting, but builds a chain such as `1 + 1 + …` in a loop, into a tree that
//! is as deep as the chain is long.

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use super::within;
use crate::upstream::distinct_from;
use crate::{QueryError, search_text};

pub(super) const TOKENS_MAX: usize = 250_000;
const CONDITIONS_MAX: usize = 10_000;
const SET_OPERATIONS_MAX: usize = 2_500;
const JOINS_MAX: usize = 256;
const NESTING_MAX: usize = 64;
/// The most operators and operands on the way from the root of the tree to a leaf.
const CHAIN_MAX: usize = 600;

/// The tokens of a text, without white space and comments.
pub(super) fn of(text: &str) -> Result<Vec<TokenWithSpan>, QueryError> {
    let all = Tokenizer::new(&GenericDialect, text).tokenize_with_location();
    let mut tokens = Vec::new();
    for token in all.map_err(|error| QueryError::sql(error.to_string()))? {
        if !matches!(token.token, Token::Whitespace(_)) {
            tokens.push(token);
            search_text::expand(&mut tokens)?;
            within(tokens.len(), TOKENS_MAX, "tokens")?;
            distinct_from::join(&mut tokens);
            unreserve_key(&mut tokens);
        }
    }
    check_counts(&tokens)?;
    check_depth(&tokens)?;
    Ok(tokens)
}

/// The generic dialect takes `?`, `?|`, `?&` and `#` for other things.
pub(super) fn with_operators_of_postgres(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut all = Vec::<TokenWithSpan>::with_capacity(tokens.len());
    for mut next in tokens {
        let last = all
            .last_mut()
            .filter(|last| last.token == Token::Question && last.span.end == next.span.start);
        match (&next.token, last) {
            (Token::Pipe, Some(last)) => last.token = Token::QuestionPipe,
            (Token::Ampersand, Some(last)) => last.token = Token::QuestionAnd,
            (token, _) => {
                match token {
                    Token::Placeholder(name) if name == "?" => next.token = Token::Question,
                    Token::Sharp => next.token = Token::CustomBinaryOperator("#".to_owned()),
                    _ => {}
                }
                all.push(next);
            }
        }
    }
    all
}

/// A word inside a path is a key, also if it is a function elsewhere, as in `attributes.user.id`.
fn unreserve_key(tokens: &mut [TokenWithSpan]) {
    if let [.., before, key, after] = tokens
        && (&before.token, &after.token) == (&Token::Period, &Token::Period)
        && let Token::Word(word) = &mut key.token
    {
        word.keyword = Keyword::NoKeyword;
    }
}

fn keyword(token: &TokenWithSpan) -> Keyword {
    match &token.token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

fn check_counts(tokens: &[TokenWithSpan]) -> Result<(), QueryError> {
    use Keyword::{AND, ARRAY, EXCEPT, INTERSECT, JOIN, MINUS, OR, STRUCT, UNION, WHEN};
    let (mut conditions, mut set_operations, mut joins, mut types) = (1, 0, 0, 0);
    for (token, next) in tokens.iter().zip(tokens.iter().skip(1)) {
        match keyword(token) {
            AND | OR | WHEN => conditions += 1,
            UNION => set_operations += 1,
            JOIN | EXCEPT | INTERSECT | MINUS => joins += 1,
            ARRAY | STRUCT if next.token == Token::Lt => types += 1,
            _ if token.token == Token::VerticalBarRightAngleBracket => joins += 1,
            _ => {}
        }
    }
    within(
        conditions,
        CONDITIONS_MAX,
        "conditions; use IN (…) for a list of values",
    )?;
    within(set_operations, SET_OPERATIONS_MAX, "unions")?;
    within(joins, JOINS_MAX, "joins, INTERSECT and EXCEPT")?;
    within(types, NESTING_MAX, "nested types")
}

/// The part of the text between a pair of brackets.
#[derive(Default)]
struct Level {
    is_case: bool,
    /// The length of the current chain, and the depth of the deepest bracket in it.
    chain: usize,
    inner: usize,
    deepest: usize,
    /// The next `AND` belongs to a `BETWEEN`, and so does not end the chain.
    is_between: bool,
}

fn check_depth(tokens: &[TokenWithSpan]) -> Result<(), QueryError> {
    use Keyword::{AND, BETWEEN, CASE, END, EXCEPT, INTERSECT, JOIN, OR, UNION, WHEN};
    let (mut outer, mut level) = (Vec::new(), Level::default());
    for token in tokens {
        match (&token.token, keyword(token)) {
            (Token::LParen | Token::LBracket | Token::LBrace, _) | (_, CASE) => {
                let is_case = keyword(token) == CASE;
                outer.push(std::mem::replace(
                    &mut level,
                    Level {
                        is_case,
                        ..Level::default()
                    },
                ));
                within(outer.len(), NESTING_MAX, "levels of nesting")?;
            }
            (_, END) if !level.is_case => level.chain += 1,
            (Token::RParen | Token::RBracket | Token::RBrace, _) | (_, END) => {
                let closed = std::mem::replace(&mut level, outer.pop().unwrap_or_default());
                level.inner = level.inner.max(closed.deepest);
                level.chain += 1;
            }
            (_, BETWEEN) => level.is_between = true,
            (_, AND) if level.is_between => level.is_between = false,
            (Token::Comma, _) | (_, AND | OR | WHEN | UNION | EXCEPT | INTERSECT | JOIN) => {
                (level.chain, level.inner) = (0, 0);
            }
            _ => level.chain += 1,
        }
        level.deepest = level.deepest.max(level.chain + level.inner);
        within(
            level.deepest,
            CHAIN_MAX,
            "operators and operands in one chain",
        )?;
    }
    Ok(())
}
