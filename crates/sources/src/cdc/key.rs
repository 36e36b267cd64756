//! Primary keys as text.

use serde_json::value::RawValue;

use crate::json::{self, Members, Object};

/// Names and values of a key; one is its value, several are a JSON object with sorted names.
pub(super) fn of_members(mut members: Vec<(&str, &RawValue)>) -> Option<String> {
    members.sort_by_key(|(name, _)| *name);
    match members[..] {
        [] => None,
        [(_, only)] => Some(scalar(only)),
        _ => {
            let mut all = Members::default();
            members
                .iter()
                .for_each(|(name, value)| all.raw(name, &json::searchable(value.get())));
            all.finish()
        }
    }
}

/// A single key value, or an object of the key's columns.
pub(super) fn of_raw(raw: &RawValue) -> Option<String> {
    match raw
        .get()
        .starts_with('{')
        .then(|| Object::of(raw))
        .flatten()
    {
        Some(object) => of_members(object.members().collect()),
        None => Some(scalar(raw)),
    }
}

/// A text without its quotes, anything else as its JSON.
fn scalar(raw: &RawValue) -> String {
    json::string(raw.get()).map_or_else(|| raw.get().to_owned(), Into::into)
}
