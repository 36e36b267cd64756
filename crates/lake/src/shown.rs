//! The text that lists show for a stored value. Searches match it, and the word index has its words.
//!
//! **Invariant:** `shownPath` in `console/lib/format.js` and `console/ui/message.js` show the same text, and stored
//! indexes depend on every detail. A new rule needs a new `WORDS_VERSION`.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;
use watershed_schema::Column;

/// A container's runtime wraps a logger's line, and a shipper may wrap that.
const JSON_LEVELS_MAX: usize = 3;

/// The columns that the line of an event shows, which free text searches.
pub const COLUMNS: [Column; 12] = [
    Column::EventName,
    Column::ServiceName,
    Column::LogMessage,
    Column::ErrorMessage,
    Column::ErrorType,
    Column::ActorId,
    Column::HttpPath,
    Column::HttpMethod,
    Column::DbStatement,
    Column::DbRowId,
    Column::DbAfter,
    Column::PageTitle,
];

/// A path with its escapes resolved, except those that would change its meaning or hide something.
#[must_use]
pub fn path(text: &str) -> Cow<'_, str> {
    if !text.contains('%') {
        return text.into();
    }
    let (mut shown, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(at) = rest.find('%') {
        shown.push_str(&rest[..at]);
        let (character, bytes) = escaped(&rest[at..]).unwrap_or(('%', 1));
        shown.push(character);
        rest = &rest[at + bytes..];
    }
    (shown + rest).into()
}

/// The character whose escapes a text starts with, and their length.
fn escaped(text: &str) -> Option<(char, usize)> {
    let byte = |at: usize| {
        let digits = text.get(3 * at..3 * at + 3)?.strip_prefix('%')?;
        u8::from_str_radix(digits, 16)
            .ok()
            .filter(|_| !digits.starts_with('+'))
    };
    let mut bytes = [0; 4];
    let bytes = bytes.get_mut(..(byte(0)?.leading_ones() as usize).max(1))?;
    for (at, place) in bytes.iter_mut().enumerate() {
        *place = byte(at)?;
    }
    let character = std::str::from_utf8(bytes).ok()?.chars().next()?;
    let sets_direction = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    let is_kept = character.is_control() || sets_direction || "#$%&+,/:;=?@".contains(character);
    (!is_kept).then_some((character, 3 * bytes.len()))
}

/// Whether a log message is read as an object in JSON.
#[must_use]
pub fn is_object(line: &str) -> bool {
    line.trim_ascii_start().starts_with('{')
}

/// Visits the texts besides itself that a log message is read as: without the escapes of each level
/// of JSON, and without colour codes.
pub fn each_of_line(line: &str, mut visit: impl FnMut(&str)) {
    if line.contains('\x1b') {
        visit(&without_codes(line));
    }
    let (mut text, mut is_json) = (Cow::from(line), is_object(line));
    for _ in 0..JSON_LEVELS_MAX {
        if !is_json || !text.contains('\\') {
            return;
        }
        text = unescaped(&text).into();
        visit(&without_codes(&text));
        is_json = text.contains("\"{\"");
    }
}

/// The members of an object in JSON, as in `order=17 city="New York"`.
#[must_use]
pub fn pairs(line: &str) -> Option<String> {
    let pair = |(name, value): (String, &RawValue)| {
        let text = unescaped(value.get());
        let inner = text.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let plain = inner.filter(|it| !it.is_empty() && !it.contains(char::is_whitespace));
        format!("{name}={}", plain.unwrap_or(&text))
    };
    Some(Vec::from_iter(members(line)?.into_iter().map(pair)).join(" "))
}

/// The columns of a database's row that have other values after a change.
#[must_use]
pub fn changed_columns(before: &str, after: &str) -> Option<String> {
    let before = foldhash::HashMap::from_iter(members(before)?);
    let is_changed = |(name, value): &(String, &RawValue)| {
        before.get(name).is_none_or(|old| old.get() != value.get())
    };
    let changed = members(after)?.into_iter().filter(is_changed);
    Some(Vec::from_iter(changed.map(|(name, _)| name)).join(", "))
}

/// The members of an object in JSON, in their order.
#[must_use]
pub fn members(json: &str) -> Option<Vec<(String, &RawValue)>> {
    struct Members;
    impl<'de> Visitor<'de> for Members {
        type Value = Vec<(String, &'de RawValue)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }
    let mut reader = serde_json::Deserializer::from_str(json);
    is_object(json).then(|| reader.deserialize_map(Members).ok())?
}

/// A text without a terminal's control sequences, such as those for colours.
fn without_codes(text: &str) -> Cow<'_, str> {
    if !text.contains('\x1b') {
        return text.into();
    }
    let mut parts = text.split("\x1b[");
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|one| ('0'..='?').contains(&one));
        match rest.strip_prefix(|one: char| one.is_ascii_alphabetic()) {
            Some(rest) => shown.push_str(rest),
            None => shown.extend(["\x1b[", part]),
        }
    }
    shown.into()
}

/// A JSON document with its escapes resolved. Invalid ones become spaces.
#[must_use]
pub fn unescaped(json: &str) -> String {
    let (mut text, mut rest) = (String::with_capacity(json.len()), json);
    let unit = |escape: &str| u16::from_str_radix(escape.strip_prefix("\\u")?.get(..4)?, 16).ok();
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        rest = &rest[at..];
        let units = unit(rest).map(|first| [first, unit(&rest[6..]).unwrap_or(0)]);
        match units.and_then(|units| char::decode_utf16(units).next()?.ok()) {
            Some(character) => {
                text.push(character);
                rest = &rest[6 * character.len_utf16()..];
            }
            None => {
                text.push(match rest.as_bytes().get(1) {
                    Some(own @ (b'"' | b'\\' | b'/')) => char::from(*own),
                    Some(b'n') => '\n',
                    Some(b'r') => '\r',
                    Some(b't') => '\t',
                    _ => ' ',
                });
                rest = &rest[rest.ceil_char_boundary(2)..];
            }
        }
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_keeps_escapes_that_mean_or_hide_something() {
        assert_eq!(path("/caf%C3%A9/caf%c3%a9/a%20b"), "/café/café/a b");
        for kept in
            "/a%2Fb /100%25 /100% /%E9 /%C3 /%C3%2F /%+1 /%0A /%E2%80%AE /%FF%80 /%é".split(' ')
        {
            assert_eq!(path(kept), kept);
        }
    }

    #[test]
    fn encoded_texts_come_back() {
        let alphabet = Vec::from_iter("a7 -\"\\ö日ж𝒜\n\t".chars());
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..2_000 {
            let text = String::from_iter((0..8).filter_map(|_| random.choice(&alphabet)));
            let json = serde_json::to_string(&text).unwrap();
            let units = String::from_iter(text.encode_utf16().map(|it| format!("\\u{it:04x}")));
            assert_eq!(unescaped(&json[1..json.len() - 1]), text);
            assert_eq!(unescaped(&units), text);
            let text = text.replace(char::is_control, "");
            let bytes = String::from_iter(text.bytes().map(|it| format!("%{it:02X}")));
            assert_eq!(path(&bytes), text);
            // A cut text is read too.
            let cut = random.usize(..=bytes.len().min(units.len()));
            assert!(path(&bytes[..cut]).len() <= cut && unescaped(&units[..cut]).len() <= cut);
        }
    }

    #[test]
    fn line_is_read_at_each_level_of_json_and_without_codes() {
        let all = |line: &str| {
            let mut all = Vec::new();
            each_of_line(line, |text| all.push(text.to_owned()));
            all
        };
        assert_eq!(all("\x1b[2Ktime\x1b[1;31mout \x1b["), ["timeout \x1b["]);
        assert_eq!(all(r#"{"a":"C:\\new"}"#), [r#"{"a":"C:\new"}"#]);
        let wrapped = all(r#"{"log":"{\"a\":\"\\u00f6\"}"}"#);
        assert_eq!(wrapped[1], r#"{"log":"{"a":"ö"}"}"#);
        assert!(all(r"[INFO] C:\new \u00f6").is_empty() && all(r#"{"a":1}"#).is_empty());
    }
}
