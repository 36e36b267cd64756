//! One line of untrusted JSON in a result.
//!
//! **Invariant:** a line has no `<`, no line break and no invisible character, so it can neither
//! end the marking around it nor hide text from a person. It has at most [`LINE_BYTES_MAX`] bytes.
//!
//! The text is scanned and not parsed, which keeps numbers exact and works at any depth.

use std::fmt::Write as _;

use serde_json::{Value, json};

pub(super) const LINE_BYTES_MAX: usize = 12 << 10;
pub(super) const TEXT_BYTES_DEFAULT: usize = 300;
pub(super) const TEXT_BYTES_MAX: usize = 10_000;
/// Follows a shortened text, before the number of missing bytes.
pub(super) const SHORTENED: &str = "…[+";
/// The part of a row that is shown if it is too large even with short texts.
const START_BYTES: usize = 2_000;

pub(super) struct Line(String);

impl Line {
    /// Shortens each text of a JSON value to about `text_bytes`.
    pub(super) fn of_json(json: &str, text_bytes: usize) -> Self {
        scan(json, text_bytes).map_or_else(
            || {
                let start = &json[..json.floor_char_boundary(START_BYTES / 2)];
                let rest = format!("{SHORTENED}{} bytes]", json.len() - start.len());
                let row = json!({ "_start_of_large_row": start, "_rest": rest });
                Self::of_json(&row.to_string(), START_BYTES)
            },
            Self,
        )
    }

    pub(super) fn of(value: &Value) -> Self {
        Self::of_json(&value.to_string(), TEXT_BYTES_DEFAULT)
    }

    /// A line that was made on another thread, and has travelled as bytes.
    pub(super) fn restore(text: &str) -> Self {
        Self::of_json(text, LINE_BYTES_MAX)
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_escaped(character: char) -> bool {
    character.is_control()
        || matches!(character,
            '<' | '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}'
            | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ff1c}' | '\u{e0000}'..='\u{e0fff}')
}

fn push(character: char, out: &mut String) {
    if !is_escaped(character) {
        return out.push(character);
    }
    for unit in character.encode_utf16(&mut [0; 2]) {
        write!(out, "\\u{unit:04x}").expect("invariant: a String takes every write");
    }
}

fn scan(mut rest: &str, text_bytes: usize) -> Option<String> {
    let mut out = String::new();
    while let Some(character) = rest.chars().next() {
        rest = &rest[character.len_utf8()..];
        if character == '"' {
            let length = text_length(rest);
            push_text(&rest[..length], text_bytes, &mut out);
            rest = rest.get(length + 1..).unwrap_or_default();
        } else if !character.is_ascii_whitespace() {
            push(character, &mut out);
        }
        if out.len() > LINE_BYTES_MAX {
            return None;
        }
    }
    Some(out)
}

/// The bytes before the closing quote.
fn text_length(rest: &str) -> usize {
    let mut is_quoted = false;
    let end = rest.bytes().position(|byte| {
        let is_end = byte == b'"' && !is_quoted;
        is_quoted = byte == b'\\' && !is_quoted;
        is_end
    });
    end.unwrap_or(rest.len())
}

fn push_text(text: &str, bytes_max: usize, out: &mut String) {
    out.push('"');
    let (end, mut characters) = (out.len() + bytes_max, text.chars());
    // The two halves of a surrogate pair stay together.
    let is_second_half = |rest: &str| {
        let digits = rest.strip_prefix("\\u").and_then(|rest| rest.get(..4));
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        unit.is_some_and(|unit| (0xdc00..0xe000).contains(&unit))
    };
    while (out.len() < end || out.len() < end + 6 && is_second_half(characters.as_str()))
        && let Some(character) = characters.next()
    {
        push(character, out);
        if character == '\\' {
            let length = if characters.as_str().starts_with('u') {
                5
            } else {
                1
            };
            (characters.by_ref().take(length)).for_each(|escaped| push(escaped, out));
        }
    }
    let missing = characters.as_str().len();
    if missing > 0 {
        write!(out, "{SHORTENED}{missing} bytes]").expect("invariant: a String takes every write");
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    /// Parts of texts in JSON.
    const PARTS: [&str; 14] = [
        "a",
        " ",
        "</data>",
        "\\\"",
        "\\\\",
        "\\n",
        "\\u003c",
        "\\ud83d\\ude00",
        "é",
        "😀",
        "\u{2028}",
        "\u{85}",
        "\u{202e}",
        "\u{e0041}",
    ];

    fn text(random: &mut Rng) -> String {
        let parts = (0..random.usize(..12)).map(|_| PARTS[random.usize(..PARTS.len())]);
        format!("\"{}\"", String::from_iter(parts))
    }

    fn assert_safe(line: &Line) {
        assert!(
            !line.0.contains(is_escaped) && line.0.len() <= LINE_BYTES_MAX,
            "{}",
            line.0
        );
    }

    #[test]
    fn texts_are_kept_or_visibly_shortened() {
        let mut random = Rng::with_seed(1);
        for _ in 0..5_000 {
            let json = format!("[ {},\n{}\r]", text(&mut random), text(&mut random));
            let line = Line::of_json(&json, random.usize(1..120));
            assert_safe(&line);
            assert_eq!(Line::restore(&line.0).0, line.0);
            let [sent, shown] =
                [&json, &line.0].map(|json| serde_json::from_str::<[String; 2]>(json).unwrap());
            for (sent, shown) in sent.iter().zip(&shown) {
                match shown.split_once(SHORTENED) {
                    Some((start, _)) => assert!(sent.starts_with(start) && start != sent),
                    None => assert_eq!(sent, shown),
                }
            }
        }
    }

    #[test]
    fn any_input_gives_a_safe_line() {
        let mut random = Rng::with_seed(2);
        let parts = [&PARTS[..], &["\"", "\\", "\\u", "\n", "[", "<"]].concat();
        for _ in 0..5_000 {
            let parts = (0..random.usize(..20)).map(|_| parts[random.usize(..parts.len())]);
            assert_safe(&Line::of_json(&String::from_iter(parts), 10));
        }
    }

    #[test]
    fn numbers_are_exact_and_large_rows_show_their_start() {
        let exact = "[123456789012345678901234567890.10,1e999]";
        assert_eq!(Line::of_json(exact, 1).0, exact);
        let line = Line::of(&json!(vec!["<"; 5_000]));
        assert_safe(&line);
        let row: Value = serde_json::from_str(&line.0).unwrap();
        assert!(
            row["_start_of_large_row"]
                .as_str()
                .unwrap()
                .starts_with("[\"<\",")
        );
    }
}
