//! Conditions on labels.

use std::fmt;

use promql_parser::util::escape_string;
use regex::Regex;

use super::pattern::Patterns;
use super::tokens::{Tokens, is_string, is_word, unexpected, unquote};
use crate::NAME;
use crate::error::{Result, unsupported};

/// A condition on one label. A missing label has the empty value.
#[derive(Clone, Debug)]
pub struct Matcher {
    name: String,
    value: String,
    regex: Option<Regex>,
    is_negative: bool,
}

impl Matcher {
    /// The name of the label.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether a series with this value of the label is selected.
    #[must_use]
    pub fn matches(&self, value: &str) -> bool {
        let regex = self.regex.as_ref();
        regex.map_or_else(|| self.value == value, |regex| regex.is_match(value)) != self.is_negative
    }

    /// The value, if the operator is `=`.
    #[must_use]
    pub fn equals(&self) -> Option<&str> {
        (self.regex.is_none() && !self.is_negative).then_some(&self.value)
    }

    /// Whether the operator is `!=` or `!~`.
    #[must_use]
    pub fn is_negative(&self) -> bool {
        self.is_negative
    }

    pub(super) fn metric(name: String) -> Self {
        Self {
            name: NAME.into(),
            value: name,
            regex: None,
            is_negative: false,
        }
    }

    /// Reads matchers up to and including the closing brace.
    pub(super) fn list(tokens: &mut Tokens<'_>, patterns: &mut Patterns) -> Result<Vec<Self>> {
        let mut matchers = Vec::new();
        while !tokens.skip("}") {
            matchers.push(Self::read(tokens, patterns)?);
            if tokens.peek().eq_ignore_ascii_case("or") {
                return unsupported("`or` between label matchers");
            }
            if tokens.peek() != "}" {
                tokens.require(",")?;
            }
        }
        Ok(matchers)
    }

    fn read(tokens: &mut Tokens<'_>, patterns: &mut Patterns) -> Result<Self> {
        let name = match tokens.take() {
            word if is_word(word) && !word.contains(':') => word.to_owned(),
            text if !is_string(text) => return unexpected(text, "the name of a label"),
            text if matches!(tokens.peek(), "," | "}") => return unquote(text).map(Self::metric),
            text => unquote(text)?,
        };
        let operator = tokens.take();
        if !matches!(operator, "=" | "!=" | "=~" | "!~") {
            return unexpected(operator, "=, !=, =~ or !~");
        }
        let value = unquote(tokens.take())?;
        let regex = operator.ends_with('~').then(|| patterns.compile(&value));
        Ok(Self {
            name,
            value,
            regex: regex.transpose()?,
            is_negative: operator.starts_with('!'),
        })
    }
}

impl PartialEq for Matcher {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, &self.value) == (&other.name, &other.value)
            && self.is_negative == other.is_negative
            && self.regex.is_some() == other.regex.is_some()
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if is_word(&self.name) && self.name.chars().all(is_plain) {
            out.write_str(&self.name)?;
        } else {
            write!(out, "\"{}\"", escape_string(&self.name))?;
        }
        let operator = match (self.is_negative, self.regex.is_some()) {
            (false, false) => "=",
            (true, false) => "!=",
            (false, true) => "=~",
            (true, true) => "!~",
        };
        write!(out, "{operator}\"{}\"", escape_string(&self.value))
    }
}
