//! Finds the computed columns that a request names.

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};
use watershed_grouping::fingerprints_in;
use watershed_schema::Column;

use super::{GROUP, NAMES, PERSON, PERSON_ID};
use crate::persons::Keys;
use crate::search_text;

/// The parser refuses a text long before this.
const TOKENS_MAX: usize = 1 << 19;

/// The computed columns of a request. One too many only costs time.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    names: Vec<&'static str>,
    /// The names that the request gives to something else.
    pub(super) taken: Vec<&'static str>,
    /// Whether it may compare `person_id` with some values.
    pub(super) names_persons: bool,
    pub(crate) person_keys: Keys,
    pub(super) group_keys: Keys,
    /// The fingerprints in its constants and parameters.
    pub(crate) fingerprints: BTreeSet<String>,
}

impl Needs {
    pub(crate) fn of(text: &str) -> Self {
        let mut needs = Self::default();
        needs.add(text);
        needs
    }

    /// Adds what a field, a condition or a statement names.
    pub fn add(&mut self, text: &str) {
        let mut all = Vec::new();
        // A field such as `person.owner's name` is not SQL. Its first tokens are enough.
        drop(Tokenizer::new(&GenericDialect, text).tokenize_with_location_into_buf(&mut all));
        let mut expanded = Vec::new();
        for token in all {
            if !matches!(token.token, Token::Whitespace(_)) && expanded.len() < TOKENS_MAX {
                expanded.push(token);
                // The parser reports a wrong search.
                drop(search_text::expand(&mut expanded));
            }
        }
        let tokens = Vec::from_iter(expanded.iter().map(|token| &token.token));
        for (at, token) in tokens.iter().enumerate() {
            if let Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) = token {
                self.add_constant(text);
            } else if let Token::DollarQuotedString(quoted) = token {
                self.add_constant(&quoted.value);
            }
            let Token::Word(word) = token else { continue };
            let name = NAMES
                .iter()
                .find(|name| name.eq_ignore_ascii_case(&word.value));
            if let Some(name) = name.filter(|_| !is_key_of_column(&tokens[..at])) {
                self.add_name(name, &tokens[..at], &tokens[at + 1..]);
            }
        }
    }

    /// A text can also be a list, as an array of PostgreSQL is.
    pub(crate) fn add_constant(&mut self, text: &str) {
        (self.fingerprints).extend(fingerprints_in(text).map(str::to_owned));
    }

    fn add_name(&mut self, name: &'static str, before: &[&Token], after: &[&Token]) {
        let is_in = matches!(after, [Token::Word(next), ..] if next.keyword == Keyword::IN);
        let is_compared = is_in || [before.last(), after.first()].contains(&Some(&&Token::Eq));
        self.names_persons |= name == PERSON_ID && is_compared;
        let keys = match (name, after) {
            (GROUP, [Token::Word(next), ..]) if next.keyword == Keyword::BY => return,
            (GROUP, _) => Some(&mut self.group_keys),
            (PERSON, _) => Some(&mut self.person_keys),
            _ => None,
        };
        match (keys, after) {
            (Some(keys), [Token::Period, Token::Word(key), ..]) => keys.add(&key.value),
            // As in `json_get(person, 'plan')`.
            (Some(keys), [Token::Comma, Token::SingleQuotedString(path), ..])
                if is_getter(before) =>
            {
                keys.add(path.split('.').next().unwrap_or_default());
            }
            (Some(keys), _) => *keys = Keys::All,
            (None, _) => {}
        }
        if !self.has(name) {
            self.names.push(name);
        }
    }

    pub(crate) fn names(&self) -> &[&'static str] {
        &self.names
    }

    /// Leaves all other names to the request.
    pub(crate) fn keep(&mut self, columns: &[&str]) {
        (self.names, self.taken) = self
            .names
            .iter()
            .copied()
            .partition(|name| columns.contains(name));
    }

    /// The same without the columns that depend on other events.
    pub(crate) fn of_rows(&self) -> Self {
        let mut own = self.clone();
        own.names.retain(|name| !NAMES[..4].contains(name));
        own
    }

    /// Whether it names this computed column.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.names.contains(&name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Whether a column depends on other events, so that one shard is not enough to compute it.
    pub(crate) fn reads_other_events(&self) -> bool {
        NAMES[..4].iter().any(|name| self.has(name))
    }
}

fn is_getter(before: &[&Token]) -> bool {
    let getters = ["json_get", "json_number", "json_has"];
    matches!(before, [.., Token::Word(name), Token::LParen] if getters.contains(&name.value.as_str()))
}

/// Whether these tokens end as in `properties.`.
fn is_key_of_column(before: &[&Token]) -> bool {
    matches!(before, [.., Token::Word(json), Token::Period] if Column::from_name(&json.value).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_columns_count() {
        let none = "SELECT properties.person, 'person_id' FROM events -- person\nGROUP BY 1";
        assert!(Needs::of(none).is_empty());
        assert!(!Needs::of("Browser_Name = 'x'").reads_other_events());
        let needs = Needs::of("e.person.Plan = 'a' AND \"group\"['x'] = 'b'");
        assert_eq!(needs.names, [PERSON, GROUP]);
        assert!(needs.person_keys.has("plan") && !needs.person_keys.has("email"));
        assert!(needs.group_keys.has("anything"));
        assert!(
            Needs::of("person.owner's name")
                .person_keys
                .has("owner's name")
        );
    }
}
