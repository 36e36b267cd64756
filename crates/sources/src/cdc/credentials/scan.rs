//! Replaces members of JSON text in one pass, at any depth and inside texts that are JSON themselves.
//!
//! The text need not be valid: a value that was cut, and an array of PostgreSQL, have credentials too.

use watershed_work::spend;

use crate::json;

/// Texts within texts that are read. A deeper one is hidden.
const LEVELS_MAX: usize = 4;
/// The JSON that takes the place of a credential.
pub(super) const HIDDEN: &str = "\"[redacted]\"";

/// The fate of a member.
pub(super) enum Fate {
    /// Its value is searched for further members.
    Searched,
    Kept,
    Replaced(String),
}

/// A member that the scan has reached.
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    /// Whether it is a member of the outermost object.
    pub(super) is_column: bool,
    /// The text from the start of its value on.
    pub(super) rest: &'a str,
}

impl Member<'_> {
    pub(super) fn value(&self) -> &str {
        &self.rest[..value_end(self.rest.as_bytes())]
    }
}

/// The changed text, if a member was replaced.
pub(super) fn replaced(text: &str, fate: &mut dyn FnMut(&Member<'_>) -> Fate) -> Option<String> {
    at_level(text, 0, fate)
}

fn at_level(text: &str, level: usize, fate: &mut dyn FnMut(&Member<'_>) -> Fate) -> Option<String> {
    spend(text.len());
    let (bytes, mut out) = (text.as_bytes(), String::new());
    let (mut at, mut copied, mut depth) = (0, 0, 0_usize);
    while let Some(&byte) = bytes.get(at) {
        if byte != b'"' {
            depth += usize::from(matches!(byte, b'{' | b'['));
            depth = depth.saturating_sub(usize::from(matches!(byte, b'}' | b']')));
            at += 1;
            continue;
        }
        let mut start = at;
        at += string_end(&bytes[at..]);
        let string = &text[start..at];
        let new = match text[at..].trim_ascii_start().strip_prefix(':') {
            None => inside(string, level, fate),
            Some(rest) => {
                let member = Member {
                    name: &json::string(string).unwrap_or_default(),
                    is_column: level == 0 && depth == 1,
                    rest: rest.trim_ascii_start(),
                };
                let new = match fate(&member) {
                    Fate::Searched => continue,
                    Fate::Kept => None,
                    Fate::Replaced(new) => Some(new),
                };
                start = text.len() - member.rest.len();
                at = start + member.value().len();
                new
            }
        };
        if let Some(new) = new.filter(|new| *new != text[start..at]) {
            out.extend([&text[copied..start], &new]);
            copied = at;
        }
    }
    (copied > 0).then(|| out + &text[copied..])
}

/// The changed JSON of a string that has an object or a list.
fn inside(string: &str, level: usize, fate: &mut dyn FnMut(&Member<'_>) -> Fate) -> Option<String> {
    // A member's name has quotes, which are escaped here.
    memchr::memchr(b'\\', string.as_bytes())?;
    let Some(text) = json::string(string) else {
        return string[1..].starts_with(['{', '[']).then(|| HIDDEN.into());
    };
    match text.trim_ascii_start().starts_with(['{', '[']) {
        false => None,
        true if level == LEVELS_MAX => Some(HIDDEN.to_owned()),
        true => at_level(&text, level + 1, fate).map(|new| json::quoted(&new)),
    }
}

/// The length of the string with which `bytes` begins, or of all of them.
fn string_end(bytes: &[u8]) -> usize {
    let mut at = 1;
    while let Some(found) = (bytes.get(at..)).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
        at += found;
        if bytes[at] == b'"' {
            return at + 1;
        }
        at += 2;
    }
    bytes.len()
}

/// The same for any value.
fn value_end(bytes: &[u8]) -> usize {
    let (mut at, mut depth) = (0, 0_usize);
    while let Some(byte) = bytes.get(at) {
        match byte {
            b',' | b'}' | b']' | b' ' | b'\n' | b'\r' | b'\t' if depth == 0 => break,
            b'"' => at += string_end(&bytes[at..]) - 1,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    spend(at);
    at
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn without_x(text: &str) -> String {
        let mut fate = |member: &Member<'_>| match member.name {
            "x" => Fate::Replaced(HIDDEN.to_owned()),
            _ => Fate::Searched,
        };
        replaced(text, &mut fate).unwrap_or_else(|| text.to_owned())
    }

    /// A value, and what must be left of it.
    fn values() -> impl Strategy<Value = (Value, Value)> {
        let leaf = prop_oneof![
            any::<i32>().prop_map(Value::from),
            r#"[a-zä][ -~ä]{0,6}"#.prop_map(Value::from),
        ];
        let leaf = leaf.prop_map(|value| (value.clone(), value));
        leaf.prop_recursive(4, 24, 3, |inner| {
            let object = ("[xy\"]", inner.clone()).prop_map(|(name, (value, left))| {
                let left = if name == "x" {
                    json!("[redacted]")
                } else {
                    left
                };
                (
                    json!({ &name: value, "z": 1 }),
                    json!({ name: left, "z": 1 }),
                )
            });
            let text = |(a, b): (Value, Value)| (a.to_string().into(), b.to_string().into());
            let list = prop::collection::vec(inner, 0..3).prop_map(|all| {
                let (values, left): (Vec<_>, Vec<_>) = all.into_iter().unzip();
                (values.into(), left.into())
            });
            prop_oneof![object.clone(), object.prop_map(text), list]
        })
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 256))]

        #[test]
        fn named_members_go_at_any_depth_and_nothing_else((value, left) in values()) {
            let found: Value = serde_json::from_str(&without_x(&format!("{value:#}"))).unwrap();
            prop_assert_eq!(found, left);
        }

        #[test]
        fn text_that_is_cut_anywhere_keeps_no_secret(end in 0..80_usize) {
            let whole = r#"{"ä": [1], "x": {"a": "SECRET"}, "t": "{\"x\": \"SECRET\"}", "x": "SECRET"}"#;
            prop_assert!(!without_x(&String::from_iter(whole.chars().take(end))).contains('S'));
        }

        #[test]
        fn any_text_is_read(text in r#"[x"\\:{}\[\], ä1]{0,24}"#) {
            without_x(&text);
        }
    }
}
