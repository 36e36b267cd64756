//! The texts that a search looks for, and the forms in which it selects more than its author expects.

use std::collections::BTreeMap;

use watershed_schema::Column;

use super::Reading;
use super::field::{canonical, is_message, is_word};
use super::parse::{Node, Term};
use crate::QueryError;

/// The properties of a search that matter before its rows are deleted.
#[derive(Clone, Debug, Default)]
pub struct SearchPurpose {
    /// The words and phrases that it wants in any column or in a message. Of those that must occur
    /// together, only the longest.
    pub texts: Vec<String>,
    /// Whether it has `""`, as an empty variable of a shell leaves it. `service:""` does not count: it
    /// selects only an empty value.
    pub has_empty_phrase: bool,
    /// Whether it only excludes, and free text among that, as a token that begins with `-` does.
    pub only_excludes_text: bool,
}

/// Describes a search.
///
/// # Errors
/// When it is not valid.
pub fn search_purpose(text: &str) -> Result<SearchPurpose, QueryError> {
    super::read(text, &BTreeMap::new(), Reading::Stored, |node| {
        super::condition::of(&node, Reading::Stored)?;
        let terms = terms(&node, false);
        Ok(SearchPurpose {
            texts: texts(&node, false),
            has_empty_phrase: terms.iter().any(|(term, is_negated)| {
                let is_part = term.field.is_none_or(|name| is_message(&name.read()));
                term.value.raw.is_empty() && (is_part || *is_negated || !term.comparison.is_empty())
            }),
            only_excludes_text: terms.iter().all(|(_, is_negated)| *is_negated)
                && terms.iter().any(|(term, _)| term.field.is_none()),
        })
    })
}

/// All terms, and whether each is negated.
fn terms<'a>(node: &'a Node<'a>, is_negated: bool) -> Vec<(&'a Term<'a>, bool)> {
    match node {
        Node::Any(nodes) | Node::All(nodes) => {
            (nodes.iter().flat_map(|node| terms(node, is_negated))).collect()
        }
        Node::Not(node) => terms(node, !is_negated),
        Node::Bracket(node) | Node::Attribute { values: node, .. } => terms(node, is_negated),
        Node::Term(term) => vec![(term, is_negated)],
    }
}

fn texts(node: &Node<'_>, is_negated: bool) -> Vec<String> {
    let of = |node| texts(node, is_negated);
    match node {
        Node::Any(nodes) => nodes.iter().flat_map(of).collect(),
        Node::All(nodes) => (nodes.iter().map(of))
            .max_by_key(|texts| texts.iter().map(String::len).min())
            .unwrap_or_default(),
        Node::Not(node) => texts(node, !is_negated),
        Node::Bracket(node) | Node::Attribute { values: node, .. } => of(node),
        Node::Term(term) => {
            let is_text = term.field.map(|name| name.read()).is_none_or(|name| {
                let messages = [Column::LogMessage, Column::ErrorMessage].map(Column::name);
                is_message(&name) || is_word(&name) || messages.contains(&canonical(&name).as_str())
            });
            let text = term.value.read();
            let parts = text.split(|character| character == '*' && !term.value.is_quoted);
            let longest = parts.max_by_key(|part| part.len());
            let wanted = longest.filter(|part| is_text && !is_negated && !part.is_empty());
            wanted.map(str::to_owned).into_iter().collect()
        }
    }
}
