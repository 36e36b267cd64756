//! Conditions on labels.

use std::collections::BTreeMap;
use std::fmt;

use promql_parser::util::escape_string;
use regex::Regex;

use crate::NAME;

/// A condition on one label. A missing label has the empty value.
#[derive(Clone, Debug)]
pub struct Matcher {
    pub(crate) name: String,
    pub(crate) value: String,
    pub(crate) regex: Option<Regex>,
    pub(crate) is_negative: bool,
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

    /// Binds a value of the form `$name`, which then compares for equality. `None` if the variable is
    /// empty, so that every series matches.
    #[must_use]
    pub fn bound(self, variables: &BTreeMap<String, String>) -> Option<Self> {
        let name = self.value.strip_prefix('$');
        match name.and_then(|name| variables.get(name)) {
            None => Some(self),
            Some(value) if value.is_empty() => None,
            Some(value) => Some(Self {
                value: value.clone(),
                regex: None,
                ..self
            }),
        }
    }

    pub(crate) fn metric(name: String) -> Self {
        Self {
            name: NAME.into(),
            value: name,
            regex: None,
            is_negative: false,
        }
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
        if self.name.starts_with(|c: char| !c.is_ascii_digit()) && self.name.chars().all(is_plain) {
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
