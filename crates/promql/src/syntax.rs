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
    let (expr, prepared) = prepare::read(text, Steps::instant(0))?;
    match expr {
        Expr::VectorSelector(selector) if selector.at.is_none() && selector.offset.is_none() => {
            prepared.matchers(&selector)
        }
        _ => invalid(format!("{:?} is not a plain selector", excerpt(text))),
    }
}
