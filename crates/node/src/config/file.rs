//! Parses the settings file, after limiting its nesting. Errors never quote it, because it has secrets.
//!
//! The parser allows 80 inline tables with 80 dotted keys each, which together overflow the stack.

use serde::de::Error as _;
use toml::Table;
use toml::de::Error;

use super::explain::without_value;

const INLINE_TABLES_MAX: usize = 8;

pub(super) fn parse(text: &str) -> Result<Table, Error> {
    let at = |offset: Option<usize>, reason: &str| {
        let place = offset.map_or_else(String::new, |offset| {
            let lines = text[..text.floor_char_boundary(offset)].split('\n');
            let column = lines
                .clone()
                .next_back()
                .unwrap_or_default()
                .chars()
                .count()
                + 1;
            format!("line {}, column {column}: ", lines.count())
        });
        Error::custom(place + reason)
    };
    if let offset @ Some(_) = too_deep_at(text.as_bytes()) {
        return Err(at(
            offset,
            &format!("inline tables are nested too deeply, limit {INLINE_TABLES_MAX}"),
        ));
    }
    text.parse().map_err(|error: Error| {
        at(
            error.span().map(|span| span.start),
            &without_value(error.message()),
        )
    })
}

/// The offset of the first brace beyond the limit, outside strings and comments.
fn too_deep_at(text: &[u8]) -> Option<usize> {
    let (mut offset, mut depth) = (0, 0_usize);
    while let Some(byte) = text.get(offset) {
        match byte {
            b'{' if depth == INLINE_TABLES_MAX => return Some(offset),
            b'{' => depth += 1,
            b'}' => depth = depth.saturating_sub(1),
            b'#' => offset += text[offset..].iter().position(|byte| *byte == b'\n')?,
            b'"' | b'\'' => offset += string_end(&text[offset..])?,
            _ => {}
        }
        offset += 1;
    }
    None
}

/// The offset of the last byte of the string that `text` starts with.
fn string_end(text: &[u8]) -> Option<usize> {
    let quote = text[0];
    let is_multiline = text.starts_with(&[quote; 3]);
    let mut offset = if is_multiline { 3 } else { 1 };
    loop {
        let byte = *text.get(offset)?;
        let quotes = text[offset..]
            .iter()
            .take(5)
            .take_while(|byte| **byte == quote)
            .count();
        if is_multiline && quotes >= 3 {
            return Some(offset + quotes - 1);
        } else if !is_multiline && (byte == quote || byte == b'\n') {
            return Some(offset);
        }
        offset += if byte == b'\\' && quote == b'"' { 2 } else { 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nesting_ignores_strings_and_comments() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..500 {
            let noise: String = (0..random.usize(..12))
                .filter_map(|_| random.choice(['{', '}', '"', '\'', '\\', '#', '\n']))
                .collect();
            let (value, depth) = (toml::Value::from(noise), random.usize(7..11));
            let text = format!(
                "# {{'\na = {value}\nb = {}1{}",
                "{c = ".repeat(depth),
                "}".repeat(depth)
            );
            assert_eq!(parse(&text).is_ok(), depth <= INLINE_TABLES_MAX, "{text}");
        }
    }
}
