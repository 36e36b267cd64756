//! Reads the matchers between the braces of a selector.

use super::pattern::Patterns;
use super::tokens::{Tokens, is_string, is_word, unexpected, unquote};
use crate::Matcher;
use crate::error::{Result, unsupported};

/// Reads matchers up to and including the closing brace.
pub(super) fn list(tokens: &mut Tokens<'_>, patterns: &mut Patterns) -> Result<Vec<Matcher>> {
    let mut matchers = Vec::new();
    while !tokens.skip("}") {
        matchers.push(read(tokens, patterns)?);
        if tokens.peek().eq_ignore_ascii_case("or") {
            return unsupported("`or` between label matchers");
        }
        if tokens.peek() != "}" {
            tokens.require(",")?;
        }
    }
    Ok(matchers)
}

fn read(tokens: &mut Tokens<'_>, patterns: &mut Patterns) -> Result<Matcher> {
    let name = match tokens.take() {
        word if is_word(word) && !word.contains(':') => word.to_owned(),
        text if !is_string(text) => return unexpected(text, "the name of a label"),
        text if matches!(tokens.peek(), "," | "}") => return unquote(text).map(Matcher::metric),
        text => unquote(text)?,
    };
    let operator = tokens.take();
    if !matches!(operator, "=" | "!=" | "=~" | "!~") {
        return unexpected(operator, "=, !=, =~ or !~");
    }
    let value = unquote(tokens.take())?;
    let regex = operator.ends_with('~').then(|| patterns.compile(&value));
    Ok(Matcher {
        name,
        value,
        regex: regex.transpose()?,
        is_negative: operator.starts_with('!'),
    })
}
