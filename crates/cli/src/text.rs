//! Keeps untrusted text from controlling the terminal.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Control characters, line separators and bidirectional marks.
fn is_active(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Replaces active characters, except those in `kept`, with their JSON escape sequences.
fn escape(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            _ if !is_active(character) || kept.contains(&character) => escaped.push(character),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            _ => escaped.push_str(&format!("\\u{:04x}", u32::from(character))),
        }
    }
    escaped
}

/// Escapes a value that must stay on its line.
pub(crate) fn plain(text: &str) -> String {
    escape(text, &[])
}

/// Escapes output whose line breaks and tabs are layout. JSON keeps its value.
pub(crate) fn plain_lines(text: &str) -> String {
    escape(text, &['\n', '\t'])
}

/// Pads text to exactly `width` terminal cells, or shortens it with an ellipsis.
pub(crate) fn fit(text: &str, width: usize) -> String {
    let mut fitted = text.to_owned();
    if text.width() > width {
        let mut used = 0;
        let fits = |character: &char| {
            used += character.width().unwrap_or(0);
            used < width
        };
        fitted = text.chars().take_while(fits).chain(['…']).collect();
    }
    let padding = " ".repeat(width.saturating_sub(fitted.width()));
    fitted + &padding
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_json_keeps_its_value() {
        let all: String = ('\0'..'\u{2100}').collect();
        let escaped = plain(&serde_json::to_string(&all).unwrap());
        assert!(!escaped.contains([
            '\u{1b}', '\u{7f}', '\u{9b}', '\u{202e}', '\u{2028}', '\u{2066}'
        ]));
        assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), all);
    }

    #[test]
    fn fit_counts_terminal_cells() {
        assert_eq!(fit("日本語", 8), "日本語  ");
        assert_eq!(fit("日本語", 4), "日… ");
    }
}
