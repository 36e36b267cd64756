//! From the text of a query to its plan.
//!
//! `promql-parser` reads the grammar. It has no limits, so [`prepare`] reads the text first.

mod calls;
mod duration;
mod lower;
mod matchers;
mod pattern;
mod prepare;
mod tokens;

pub use duration::parse_duration;
pub use pattern::translate as translate_regex;
use promql_parser::parser::Expr;

pub(crate) use self::duration::DURATION_MS_MAX;
pub(crate) use self::lower::{Parsed, parse};
use crate::error::{excerpt, invalid};
use crate::{Error, Matcher, Steps};

/// Reads a selector without a range or modifiers, such as `up{job="api"}`.
///
/// # Errors
/// When the text is something else, or exceeds a limit.
pub fn parse_selector(text: &str) -> Result<Vec<Matcher>, Error> {
    Selectors::default().parse(text)
}

/// Reads selectors whose regular expressions share the memory limit of one query.
#[derive(Debug, Default)]
pub struct Selectors {
    pattern_bytes: usize,
}

impl Selectors {
    /// Like [`parse_selector`].
    ///
    /// # Errors
    /// Also when it exceeds the limit together with those before it.
    pub fn parse(&mut self, text: &str) -> Result<Vec<Matcher>, Error> {
        let mut prepared = prepare::Prepared::default();
        prepared.patterns.bytes = self.pattern_bytes;
        let expr = prepared.read(text, Steps::instant(0));
        self.pattern_bytes = prepared.patterns.bytes;
        match expr? {
            Expr::VectorSelector(selector)
                if selector.at.is_none() && selector.offset.is_none() =>
            {
                prepared.matchers(&selector)
            }
            _ => invalid(format!("{:?} is not a plain selector", excerpt(text))),
        }
    }

    /// The memory that the expressions may take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.pattern_bytes
    }
}
