//! Composes JSON text from parts, and rewrites escape sequences.

use std::borrow::Cow;

use watershed_schema::payload;

/// A text as JSON.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    payload::quote(text, &mut out);
    out
}

/// An object under construction; without members it is none.
#[derive(Debug, Default)]
pub(crate) struct Members(String);

impl Members {
    /// Adds a member whose value is JSON already.
    pub(crate) fn raw(&mut self, name: &str, json: &str) {
        if self.0.is_empty() {
            self.0.reserve(256);
        }
        self.0.push(if self.0.is_empty() { '{' } else { ',' });
        payload::quote(name, &mut self.0);
        self.0.push(':');
        self.0.push_str(json);
    }

    /// Adds a member whose value is JSON already, if there is one.
    pub(crate) fn maybe(&mut self, name: &str, json: Option<impl AsRef<str>>) {
        json.into_iter()
            .for_each(|json| self.raw(name, json.as_ref()));
    }

    pub(crate) fn finish(mut self) -> Option<String> {
        if self.0.is_empty() {
            return None;
        }
        self.0.push('}');
        Some(self.0)
    }
}

/// Substitutes `\ufffd` for each unpaired surrogate: JavaScript cuts texts within a character and sends
/// what is left, which no UTF-8 text can hold.
pub(crate) fn mended(text: &str) -> Cow<'_, str> {
    let (mut mended, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(found) = text
        .as_bytes()
        .get(at..)
        .and_then(|rest| memchr::memchr(b'\\', rest))
    {
        at += found;
        match (unit(text, at), unit(text, at + UNIT_BYTES)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => at += 2 * UNIT_BYTES,
            (Some(0xd800..0xe000), _) => {
                mended.push_str(&text[copied..at]);
                mended.push_str("\\ufffd");
                at += UNIT_BYTES;
                copied = at;
            }
            // The escaped character may be a backslash.
            _ => at += 2,
        }
    }
    if copied == 0 {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(mended + &text[copied..])
    }
}

/// Replaces the escapes that JSON does not require (`\u00fc`, `\/`) with their characters, so
/// that `LIKE` finds the text. The JSON value stays the same.
pub(crate) fn searchable(text: &str) -> Cow<'_, str> {
    watershed_work::spend(text.len());
    let (mut plain, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(found) = text
        .as_bytes()
        .get(at..)
        .and_then(|rest| memchr::memchr(b'\\', rest))
    {
        at += found;
        let Some((character, bytes)) = optional_escape(text, at) else {
            at += 2;
            continue;
        };
        if copied == 0 {
            plain.reserve(text.len());
        }
        plain.push_str(&text[copied..at]);
        plain.push(character);
        at += bytes;
        copied = at;
    }
    if copied == 0 {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(plain + &text[copied..])
    }
}

/// The character and the length of the escape at a position, unless JSON requires it.
fn optional_escape(text: &str, at: usize) -> Option<(char, usize)> {
    if text.as_bytes().get(at + 1) == Some(&b'/') {
        return Some(('/', 2));
    }
    let units = [at, at + UNIT_BYTES]
        .into_iter()
        .map_while(|at| unit(text, at));
    match char::decode_utf16(units)
        .next()?
        .unwrap_or(char::REPLACEMENT_CHARACTER)
    {
        '\0'..' ' | '"' | '\\' => None,
        character => Some((character, character.len_utf16() * UNIT_BYTES)),
    }
}

/// `\u` and four digits.
const UNIT_BYTES: usize = 6;

/// The UTF-16 unit that is escaped at a place.
fn unit(text: &str, at: usize) -> Option<u16> {
    let digits = text.get(at..at + UNIT_BYTES)?.strip_prefix("\\u")?;
    u16::from_str_radix(digits, 16)
        .ok()
        .filter(|_| !digits.starts_with('+'))
}

/// `object` with one more member; what is no object becomes the member `value` of a new one.
pub(crate) fn with_member(object: Option<&str>, name: &str, json: &str) -> String {
    let mut members = Members::default();
    let inner = object.and_then(|text| text.trim().strip_prefix('{')?.strip_suffix('}'));
    match (object, inner) {
        (_, Some(inner)) if !inner.trim().is_empty() => members.0 = format!("{{{inner}"),
        (Some(other), None) => members.raw("value", other),
        _ => {}
    }
    members.raw(name, json);
    members.finish().expect("invariant: a member was added")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halves_of_a_pair_are_mended_and_nothing_else_changes() {
        for (text, whole) in [
            (r#""\ud83d\ude00""#, r#""\ud83d\ude00""#),
            (r#""\ud83d""#, r#""\ufffd""#),
            (r#""\uDE00\uD83D""#, r#""\ufffd\ufffd""#),
            (r#""\ud83d\ud83d\ude00x""#, r#""\ufffd\ud83d\ude00x""#),
            (r#""\\ud83d \\\ud83d""#, r#""\\ud83d \\\ufffd""#),
            (r#""\ud83d\n\u00e4\ud8""#, r#""\ufffd\n\u00e4\ud8""#),
            ("\\ä\\", "\\ä\\"),
        ] {
            assert_eq!(mended(text), whole);
        }
    }

    #[test]
    fn members_are_added_and_nothing_is_lost() {
        assert_eq!(Members::default().finish(), None);
        assert_eq!(with_member(None, "t", "1"), r#"{"t":1}"#);
        assert_eq!(with_member(Some(" { } "), "t", "1"), r#"{"t":1}"#);
        assert_eq!(
            with_member(Some(r#"{"a":{"b":2}}"#), "t\"", "1"),
            r#"{"a":{"b":2},"t\"":1}"#
        );
        assert_eq!(
            with_member(Some("[1,2]"), "t", "1"),
            r#"{"value":[1,2],"t":1}"#
        );
    }
}
