//! Splits a query into words, numbers, strings and signs.

use promql_parser::util::unquote_string;

use crate::error::{Result, excerpt, invalid};

/// The tokens that are still to be read. Each is a slice of the query.
pub(super) struct Tokens<'a> {
    reversed: Vec<&'a str>,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let (mut tokens, mut rest, mut is_range) = (Vec::new(), text, false);
        loop {
            rest = rest.trim_ascii_start();
            if rest.is_empty() {
                tokens.reverse();
                return Self { reversed: tokens };
            }
            let (token, after) = rest.split_at(length(rest, is_range));
            is_range = token == "[" || (is_range && token != "]");
            if !token.starts_with('#') {
                tokens.push(token);
            }
            rest = after;
        }
    }

    pub(super) fn rest(&self) -> impl ExactSizeIterator<Item = &'a str> {
        self.reversed.iter().rev().copied()
    }

    /// The next token; empty at the end.
    pub(super) fn peek(&self) -> &'a str {
        self.reversed.last().copied().unwrap_or("")
    }

    pub(super) fn take(&mut self) -> &'a str {
        self.reversed.pop().unwrap_or("")
    }

    pub(super) fn skip(&mut self, token: &str) -> bool {
        self.reversed.pop_if(|next| *next == token).is_some()
    }

    pub(super) fn require(&mut self, token: &str) -> Result {
        if self.skip(token) {
            return Ok(());
        }
        unexpected(self.peek(), &format!("{token:?}"))
    }
}

pub(super) fn unexpected<T>(token: &str, expected: &str) -> Result<T> {
    if token.is_empty() {
        return invalid(format!("parse error: expected {expected} at the end"));
    }
    let token = excerpt(token);
    invalid(format!("parse error: expected {expected}, found {token:?}"))
}

pub(super) fn unquote(token: &str) -> Result<String> {
    unquote_string(token).or_else(|_| unexpected(token, "a valid string"))
}

pub(super) fn is_string(token: &str) -> bool {
    token.starts_with(['"', '\'', '`'])
}

pub(super) fn is_number(token: &str) -> bool {
    token.starts_with(|first: char| first.is_ascii_digit() || first == '.')
}

pub(super) fn is_word(token: &str) -> bool {
    token.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_' || first == ':')
}

/// The bytes of the first token. In a range, a colon is no part of a word.
fn length(text: &str, is_range: bool) -> usize {
    let bytes = text.as_bytes();
    let until = |ends: &dyn Fn(usize) -> bool| (1..bytes.len()).find(|&at| ends(at));
    let is_plain = |at: usize| bytes[at].is_ascii_alphanumeric() || bytes[at] == b'_';
    let end = match bytes {
        [b'#', ..] => text.find(['\n', '\r']),
        [quote @ (b'"' | b'\'' | b'`'), ..] => {
            let mut at = 1;
            while bytes.get(at).is_some_and(|byte| byte != quote) {
                at += 1 + usize::from(bytes[at] == b'\\' && *quote != b'`');
            }
            Some(bytes.len().min(at + 1))
        }
        [b'=' | b'!', b'=' | b'~', ..] | [b'<' | b'>', b'=' | b'/', ..] => Some(2),
        [b':', ..] if is_range => Some(1),
        _ if is_number(text) => until(&|at| {
            let is_hex = matches!(bytes, [b'0', b'x' | b'X', ..]);
            let is_sign = matches!(bytes[at - 1..=at], [b'e' | b'E', b'+' | b'-']) && !is_hex;
            !(is_plain(at) || bytes[at] == b'.' || is_sign)
        }),
        _ if is_word(text) => until(&|at| !is_plain(at) && (is_range || bytes[at] != b':')),
        _ => text.chars().next().map(char::len_utf8),
    };
    end.unwrap_or(bytes.len())
}
