//! Checks the size of a query, and rewrites it to a text that is safe to give to the parser.
//!
//! The parser recurses without a bound, compiles regular expressions without a common budget,
//! panics on some numbers and durations, and misreads others. So it gets each list of matchers as
//! `{m="INDEX"}`, and each number, duration and string in a standard form.
//! It does not know `</` and `>/`, and gets `<` and `>`.

use std::collections::VecDeque;

use promql_parser::parser::{Expr, VectorSelector};
use promql_parser::util::escape_string;

use super::duration::{expression, milliseconds, number, operand, sign};
use super::matchers;
use super::pattern::Patterns;
use super::tokens::{Tokens, is_number, is_string, is_word, unexpected, unquote};
use crate::error::{Result, at_most, excerpt, invalid, unsupported};
use crate::{Matcher, NAME, Steps};

const TEXT_BYTES_MAX: usize = 128 << 10;
const TOKENS_MAX: usize = 4096;
const NESTING_MAX: usize = 64;
/// Each one may add a level to the tree.
const OPERATORS_MAX: usize = 256;
const OPERATORS: [&str; 18] = [
    "+", "-", "*", "/", "%", "^", "==", "!=", "<", "<=", ">", ">=", "</", ">/", "and", "or",
    "unless", "atan2",
];

/// The parts of a query that the parser does not see.
#[derive(Default)]
pub(super) struct Prepared {
    lists: Vec<Vec<Matcher>>,
    /// For each `<` and `>` that the parser gets, whether a `/` followed.
    pub(super) trims: VecDeque<bool>,
    pub(super) patterns: Patterns,
    /// Whether the parser's text differs in more than matchers and the spelling of numbers.
    is_reworded: bool,
}

fn is_operator(token: &str) -> bool {
    OPERATORS
        .iter()
        .any(|known| known.eq_ignore_ascii_case(token))
}

/// Whether a token can follow the name of a metric and cannot start a duration.
fn ends_name(token: &str) -> bool {
    matches!(token, "" | ")" | "," | "{" | "[" | "@")
        || (is_operator(token) && !matches!(token, "+" | "-"))
}

fn check_size(tokens: &Tokens<'_>) -> Result {
    at_most(TOKENS_MAX, tokens.rest().len(), "tokens")?;
    let (mut depth, mut deepest, mut operators, mut is_list) = (0_usize, 0, 0, false);
    for token in tokens.rest() {
        match token {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            "{" | "}" => is_list = token == "{",
            _ => operators += usize::from(!is_list && is_operator(token)),
        }
        deepest = deepest.max(depth);
    }
    at_most(NESTING_MAX, deepest, "levels of parentheses")?;
    at_most(OPERATORS_MAX, operators, "operators")
}

impl Prepared {
    pub(super) fn read(&mut self, text: &str, whole: Steps) -> Result<Expr> {
        at_most(TEXT_BYTES_MAX, text.len(), "bytes")?;
        let mut tokens = Tokens::new(text);
        check_size(&tokens)?;
        let rewritten = self.rewrite(&mut tokens, whole)?;
        promql_parser::parser::parse(&rewritten)
            .or_else(|error| invalid(format!("parse error: {}", excerpt(&error))))
    }

    fn rewrite(&mut self, tokens: &mut Tokens<'_>, whole: Steps) -> Result<String> {
        let mut out = String::new();
        // Elsewhere a keyword is the name of a metric or a label.
        let mut follows_operand = false;
        loop {
            let token = tokens.take();
            match token.to_ascii_lowercase().as_str() {
                "" => return Ok(out),
                "{" => {
                    out += &format!("{{m=\"{}\"}}", self.lists.len());
                    self.lists.push(matchers::list(tokens, &mut self.patterns)?);
                }
                "[" => {
                    out += &format!("[{}", self.duration(tokens, whole, true)?);
                    if tokens.skip(":") {
                        out.push(':');
                        if tokens.peek() != "]" {
                            out += &self.duration(tokens, whole, true)?;
                        }
                    }
                    tokens.require("]")?;
                    out.push(']');
                }
                "offset" if follows_operand && !ends_name(tokens.peek()) => {
                    out += &format!("offset {}", self.duration(tokens, whole, false)?);
                }
                name @ ("anchored" | "smoothed") if follows_operand => {
                    return unsupported(&format!("the modifier `{name}`"));
                }
                "<" | ">" | "</" | ">/" => {
                    self.trims.push_back(token.len() == 2);
                    self.is_reworded |= token.len() == 2;
                    out += &token[..1];
                }
                _ if is_number(token) => out += &number(token)?.to_string(),
                _ if is_string(token) => out += &format!("\"{}\"", escape_string(&unquote(token)?)),
                _ if token.is_ascii() => out += token,
                _ => return unexpected(token, "ASCII outside strings"),
            }
            out.push(' ');
            follows_operand = is_word(token) || !(is_operator(token) || matches!(token, "(" | ","));
        }
    }

    /// Reads a range, which must be positive, or an offset.
    fn duration(
        &mut self,
        tokens: &mut Tokens<'_>,
        whole: Steps,
        is_range: bool,
    ) -> Result<String> {
        let before = tokens.rest().len();
        let ms = milliseconds(if is_range {
            expression(tokens, whole, 0)?
        } else {
            sign(tokens) * operand(tokens, whole)?
        })?;
        self.is_reworded |= before - tokens.rest().len() > 2;
        let (days, rest) = (ms.abs() / 86_400_000, ms.abs() % 86_400_000);
        match ms {
            ..=0 if is_range => invalid(format!(
                "a range or step is {ms} ms; it must be at least 1 ms"
            )),
            ..0 => Ok(format!("-{days}d{rest}ms")),
            0 => Ok("0".into()),
            _ => Ok(format!("{days}d{rest}ms")),
        }
    }

    fn list(&self, index: &str) -> &[Matcher] {
        let list = index.parse().ok().and_then(|at: usize| self.lists.get(at));
        list.map_or(&[], Vec::as_slice)
    }

    /// All matchers of a selector, the name first.
    pub(super) fn matchers(&self, selector: &VectorSelector) -> Result<Vec<Matcher>> {
        let index = selector.matchers.matchers.first();
        let listed = self.list(index.map_or("", |index| &index.value));
        if let Some(name) = &selector.name
            && listed.iter().any(|matcher| matcher.name() == NAME)
        {
            return invalid(format!(
                "the selector of {:?} has a second metric name",
                excerpt(name)
            ));
        }
        let name = selector.name.clone().map(Matcher::metric);
        let matchers: Vec<_> = name.into_iter().chain(listed.iter().cloned()).collect();
        if matchers.iter().all(|matcher| matcher.matches("")) {
            return invalid("a selector needs a matcher that does not match the empty value");
        }
        Ok(matchers)
    }

    /// The query in the parser's layout, if the parser has seen all that it means.
    pub(super) fn pretty(&self, expr: &Expr) -> Option<String> {
        if self.is_reworded {
            return None;
        }
        let text = expr.prettify();
        let (mut tokens, mut out, mut copied) = (Tokens::new(&text), String::new(), 0);
        while !tokens.peek().is_empty() {
            if tokens.take() == "{" {
                let (name, _, index) = (tokens.take(), tokens.take(), tokens.take());
                let position = |token: &str| token.as_ptr().addr() - text.as_ptr().addr();
                let list = self.list(index.trim_matches('"')).iter();
                out += text.get(copied..position(name))?;
                out += &list.map(Matcher::to_string).collect::<Vec<_>>().join(",");
                copied = position(index) + index.len();
            }
        }
        Some(out + &text[copied..])
    }
}
