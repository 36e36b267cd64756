//! The search language (`docs/reference/search.md`), which SQL calls as `search('level:error timeout')`.
//!
//! The call is replaced by an ordinary condition before the statement is parsed, so a search works
//! wherever a condition does, and gets the same optimizations.
//!
//! **Invariant:** policies and deletions read a search as [`Reading::Stored`], which never gains rows.

mod access_log;
mod condition;
mod field;
mod parse;
mod purpose;
mod text;
mod traceback;

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use watershed_schema::Kind;
use watershed_schema::sql::{DESTRUCTIVE_SEARCH, STORED_SEARCH, Sql};

use crate::QueryError;
use field::Field;
pub use field::TEMPLATE_FIELD;
use parse::{Node, Text};
pub use purpose::{SearchPurpose, search_purpose};

/// The name of the SQL function.
pub(crate) const FUNCTION: &str = "search";

/// The form of the values that the terms of a search are compared with.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    /// The values as they are stored, and as lists show them.
    Shown,
    /// The stored values alone, by the rules of release 0.1.4.
    Stored,
}

/// A mistake in a search, and the offset in bytes at which it begins.
#[derive(Debug)]
struct Mistake {
    at: usize,
    message: String,
}

impl Mistake {
    fn at<T>(at: usize, message: impl Into<String>) -> Result<T, Self> {
        let message = message.into();
        Err(Self { at, message })
    }
}

/// The SQL condition of a search. A value of the form `$name` is the variable of this name, which is
/// compared as a whole; if that is empty, its term is left out.
///
/// # Errors
/// When the search is not valid.
pub fn search_condition(
    text: &str,
    variables: &BTreeMap<String, String>,
) -> Result<String, QueryError> {
    condition_of(text, variables, Reading::Shown)
}

/// The SQL condition of a search in a policy.
///
/// # Errors
/// When the search is not valid.
pub fn stored_condition(text: &str) -> Result<String, QueryError> {
    condition_of(text, &BTreeMap::new(), Reading::Stored)
}

/// The same for rows that are dropped or deleted. An exclusion also spares those that it excludes in a list.
fn destructive_condition(text: &str) -> Result<String, QueryError> {
    let (stored, none) = (stored_condition(text)?, BTreeMap::new());
    let excludes = read(text, &none, Reading::Stored, |node| Ok(node.has_negation()))?;
    Ok(match search_condition(text, &none) {
        Ok(shown) if excludes && shown != stored => format!("({stored}) AND ({shown})"),
        // A line with another template than in release 0.1.4 is of another pattern, and stays.
        _ if !excludes => stored.replace(condition::EARLIER_TEMPLATE, "CAST(NULL AS TEXT)"),
        _ => stored,
    })
}

fn condition_of(
    text: &str,
    variables: &BTreeMap<String, String>,
    reading: Reading,
) -> Result<String, QueryError> {
    read(text, variables, reading, |node| {
        condition::of(&node, reading)
    })
}

/// A part of a search that the others must match with.
#[derive(Clone, Debug)]
pub struct SearchTerm {
    /// SQL, without the negation.
    pub condition: Sql,
    pub is_negated: bool,
    /// The columns and paths that it names. Plain text is the empty name.
    pub fields: Vec<String>,
    /// As a search, without the negation.
    pub text: String,
    /// Its only value, unless it has several.
    pub value: Option<SearchValue>,
}

/// A value that a search looks for.
#[derive(Clone, Debug)]
pub struct SearchValue {
    /// As it was written. Empty for plain text.
    pub field: String,
    /// `<`, `<=`, `>`, `>=`, or empty.
    pub comparison: String,
    /// As it was written, with its quotes.
    pub written: String,
    pub text: String,
}

/// The parts of a search that `AND` or a space joins outside brackets.
///
/// # Errors
/// When the search is not valid.
pub fn search_terms(
    text: &str,
    variables: &BTreeMap<String, String>,
) -> Result<Vec<SearchTerm>, QueryError> {
    read(text, variables, Reading::Shown, |node| {
        let (mut terms, mut rest) = (Vec::new(), vec![node]);
        while let Some(node) = rest.pop() {
            let (node, is_negated) = match node {
                Node::All(nodes) => {
                    rest.extend(nodes.into_iter().rev());
                    continue;
                }
                Node::Not(node) => (*node, true),
                other => (other, false),
            };
            terms.push(SearchTerm {
                condition: written(condition::of(&node, Reading::Shown)?),
                is_negated,
                fields: fields(&node),
                text: node.to_string(),
                value: only_value(&node),
            });
        }
        Ok(terms)
    })
}

fn only_value(node: &Node<'_>) -> Option<SearchValue> {
    match node {
        Node::Attribute { values, .. } => only_value(values),
        Node::Term(term) => Some(SearchValue {
            field: term.field.map(|name| name.read()).unwrap_or_default(),
            comparison: term.comparison.to_owned(),
            written: term.value.to_string(),
            text: term.value.read(),
        }),
        _ => None,
    }
}

fn fields(node: &Node<'_>) -> Vec<String> {
    match node {
        Node::Attribute { .. } => vec![String::new()],
        Node::Any(nodes) | Node::All(nodes) => nodes.iter().flat_map(fields).collect(),
        Node::Not(node) | Node::Bracket(node) => fields(node),
        Node::Term(term) => {
            vec![(term.field).map_or_else(String::new, |name| field::canonical(&name.read()))]
        }
    }
}

fn read<T>(
    text: &str,
    variables: &BTreeMap<String, String>,
    reading: Reading,
    make: impl FnOnce(Node<'_>) -> Result<T, Mistake>,
) -> Result<T, QueryError> {
    let quoted = variables.iter().map(|(name, value)| {
        (
            name.as_str(),
            value.replace('\\', r"\\").replace('"', "\\\""),
        )
    });
    let quoted = BTreeMap::from_iter(quoted);
    let bound = parse::parse(text, reading).map(|node| bind(node, &quoted));
    let made = bound.and_then(|node| make(node.unwrap_or(Node::All(Vec::new()))));
    made.map_err(|Mistake { at, message }| {
        let position = text[..at].chars().count() + 1;
        QueryError::invalid(FUNCTION, format!("{message} (at character {position})"))
    })
}

/// `None` for a part that has only empty variables.
fn bind<'a>(node: Node<'a>, quoted: &'a BTreeMap<&str, String>) -> Option<Node<'a>> {
    let each = |nodes: Vec<Node<'a>>| {
        let bound = Vec::from_iter(nodes.into_iter().filter_map(|node| bind(node, quoted)));
        (!bound.is_empty()).then_some(bound)
    };
    match node {
        Node::Any(nodes) => each(nodes).map(Node::Any),
        Node::All(nodes) => each(nodes).map(Node::All),
        Node::Not(node) => bind(*node, quoted).map(|node| Node::Not(Box::new(node))),
        Node::Bracket(node) => bind(*node, quoted).map(|node| Node::Bracket(Box::new(node))),
        Node::Attribute { values, text } => {
            let values = Box::new(bind(*values, quoted)?);
            Some(Node::Attribute { values, text })
        }
        Node::Term(mut term) => {
            let name = term.value.raw.strip_prefix('$');
            match name.and_then(|name| quoted.get(name)) {
                Some(_) if term.value.is_quoted => {}
                Some(value) if value.is_empty() => return None,
                Some(value) => (term.value.raw, term.value.is_quoted) = (value, true),
                None => {}
            }
            Some(Node::Term(term))
        }
    }
}

/// SQL for the value of a search's field, as text or as an integer.
///
/// # Errors
/// When there is no such field.
pub fn search_field(name: &str) -> Result<Sql, QueryError> {
    let name = Text {
        at: 0,
        raw: name,
        is_quoted: false,
    };
    let field = Field::of(name).map_err(|mistake| QueryError::invalid("by", mistake.message))?;
    let read = |field: &Field| match (&field.path, field.kind) {
        (Some(path), _) => format!(
            "json_get(\"{}\", {})",
            field.column,
            watershed_schema::sql::literal(path)
        ),
        (None, Kind::Text | Kind::Int | Kind::Int32) => field.sql(),
        (None, _) => format!("CAST(\"{}\" AS TEXT)", field.column),
    };
    Ok(written(match field.of_resource() {
        Some(other) => format!("coalesce({}, {})", read(&field), read(&other)),
        None => read(&field),
    }))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a client's text has become only literals"
)]
fn written(sql: String) -> Sql {
    Sql::checked(sql)
}

/// If these tokens, which have no white space, end with a call of `search`, replaces it by its condition.
pub(crate) fn expand(tokens: &mut Vec<TokenWithSpan>) -> Result<(), QueryError> {
    let [.., name, open, argument, close] = tokens.as_slice() else {
        return Ok(());
    };
    let (Token::Word(word), Token::LParen, Token::RParen) =
        (&name.token, &open.token, &close.token)
    else {
        return Ok(());
    };
    let is_call = word.value.eq_ignore_ascii_case(FUNCTION);
    let sql = match &argument.token {
        Token::SingleQuotedString(text) if is_call => search_condition(text, &BTreeMap::new())?,
        Token::SingleQuotedString(text) if word.value == STORED_SEARCH => stored_condition(text)?,
        Token::SingleQuotedString(text) if word.value == DESTRUCTIVE_SEARCH => {
            destructive_condition(text)?
        }
        Token::Placeholder(_) if is_call => {
            return Err(QueryError::invalid(
                FUNCTION,
                "takes a text in quotes, not a parameter",
            ));
        }
        _ => return Ok(()),
    };
    let span = name.span;
    let condition = Tokenizer::new(&GenericDialect, &format!("({sql})")).tokenize();
    let condition = condition.map_err(QueryError::internal)?.into_iter();
    tokens.truncate(tokens.len() - 4);
    tokens.extend(
        condition
            .filter(|token| !matches!(token, Token::Whitespace(_)))
            .map(|token| TokenWithSpan { token, span }),
    );
    Ok(())
}
