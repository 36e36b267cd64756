//! The lists, maps and texts of a document, and the ways to enlarge each.

use serde_json::{Value, json};

/// The additions at scale 1.
const TEXT_BYTES: usize = 4 << 10;
const COPIES: usize = 24;
const EMPTY_ITEMS: usize = 64;
const MEMBERS: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Way {
    /// Repeats a text.
    Longer,
    /// Adds copies of the item with this index to a list.
    Copies(usize),
    /// Adds `{}` to a list: the most items for its bytes, and mostly invalid ones.
    Empty,
    /// Adds members to a map, and one with a long key.
    Members,
}

#[derive(Clone, Debug)]
pub(crate) struct Part {
    pointer: String,
    pub(crate) way: Way,
}

pub(crate) fn parts(document: &Value) -> Vec<Part> {
    let (mut parts, mut open) = (Vec::new(), vec![(String::new(), document)]);
    while let Some((pointer, value)) = open.pop() {
        let ways = match value {
            Value::String(_) => vec![Way::Longer],
            Value::Array(items) => {
                open.extend(
                    (0..)
                        .zip(items)
                        .map(|(at, item)| (format!("{pointer}/{at}"), item)),
                );
                Vec::from_iter((0..items.len()).map(Way::Copies).chain([Way::Empty]))
            }
            Value::Object(members) => {
                let escaped = |key: &str| key.replace('~', "~0").replace('/', "~1");
                open.extend(
                    (members.iter()).map(|(key, one)| (format!("{pointer}/{}", escaped(key)), one)),
                );
                vec![Way::Members]
            }
            _ => Vec::new(),
        };
        parts.extend(ways.into_iter().map(|way| Part {
            pointer: pointer.clone(),
            way,
        }));
    }
    parts
}

/// Copies in lists are made of the original, so that the size of the result is a sum.
pub(crate) fn enlarged(original: &Value, parts: &[&Part], scale: usize) -> Value {
    let (mut document, mut parts) = (original.clone(), parts.to_vec());
    parts.sort_by_key(|part| std::cmp::Reverse(part.pointer.len()));
    for Part { pointer, way } in parts {
        let before = original.pointer(pointer).unwrap();
        match (way, document.pointer_mut(pointer).unwrap()) {
            (Way::Longer, Value::String(text)) => {
                let unit = before
                    .as_str()
                    .filter(|unit| !unit.is_empty())
                    .unwrap_or("a");
                text.push_str(&unit.repeat(scale * TEXT_BYTES / unit.len()));
            }
            (Way::Copies(at), Value::Array(items)) => {
                for _ in 0..scale * COPIES {
                    items.push(numbered(&before[*at], items.len()));
                }
            }
            (Way::Empty, Value::Array(items)) => {
                items.resize(items.len() + scale * EMPTY_ITEMS, json!({}));
            }
            (Way::Members, Value::Object(members)) => {
                let inner = members
                    .values()
                    .rfind(|one| one.is_object() || one.is_array());
                let long_key = format!("{}{}", "j".repeat(scale * TEXT_BYTES), members.len());
                members.insert(long_key, inner.cloned().unwrap_or(json!(1)));
                let mut values = before.as_object().unwrap().values();
                let small = values.find(|one| one.to_string().len() < 100);
                for _ in 0..scale * MEMBERS {
                    members.insert(
                        format!("k{}", members.len()),
                        small.cloned().unwrap_or(json!(1)),
                    );
                }
            }
            _ => unreachable!("the way was chosen for this value"),
        }
    }
    document
}

/// A copy with other names and ids, which a source could otherwise take for a repetition.
fn numbered(item: &Value, number: usize) -> Value {
    let mut copy = item.clone();
    for (key, value) in copy.as_object_mut().into_iter().flatten() {
        let is_name = [
            "name",
            "key",
            "field",
            "code_file",
            "id",
            "spanId",
            "span_id",
        ]
        .contains(&key.as_str());
        if let Some(text) = value.as_str().filter(|_| is_name) {
            *value = json!(format!(
                "{}{number:04x}",
                &text[..text.len().saturating_sub(4)]
            ));
        }
    }
    copy
}
