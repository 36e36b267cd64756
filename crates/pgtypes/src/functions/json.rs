//! Operators and functions of JSON. A text, such as one of our columns, has no members if it is no JSON.

use super::Entry;
use crate::Type;
use crate::error::{Result, fail};
use crate::json::{self, Json};
use crate::row::{Row, Value, ok};

/// The most comparisons of one `@>`.
const STEPS_MAX: usize = 1 << 22;

#[rustfmt::skip]
pub(super) const ALL: &[Entry] = &[
    ("->", "$json text -> $json; $json int4 -> $json; text int4 -> jsonb", Some(value)),
    ("#>", "$json text[] -> $json; text text[] -> jsonb", Some(value)),
    ("->>", "$json text -> text; $json int4 -> text; text int4 -> text", Some(|row| ok(json::as_text(find(row)?)?))),
    ("#>>", "$json text[] -> text; text text[] -> text", Some(|row| ok(json::as_text(find(row)?)?))),
    ("@>", "jsonb jsonb -> bool", Some(|row| contains(row.text(0), row.text(1)))),
    ("<@", "jsonb jsonb -> bool", Some(|row| contains(row.text(1), row.text(0)))),
    ("?", "jsonb text -> bool", Some(|row| ok(Json::parse(row.text(0))?.names().binary_search_by_key(&row.text(1), String::as_str).is_ok()))),
    ("?|", "jsonb text[] -> bool", Some(|row| ok(has_each(row)?.any(|has| has)))),
    ("?&", "jsonb text[] -> bool", Some(|row| ok(has_each(row)?.all(|has| has)))),
    ("json_typeof", "json -> text", Some(kind)),
    ("jsonb_typeof", "jsonb -> text", Some(kind)),
    ("json_array_length", "json -> int4", Some(length)),
    ("jsonb_array_length", "jsonb -> int4", Some(length)),
    ("_key", "jsonb -> text", Some(|row| ok(Json::parse(row.text(0))?.key()))),
];

fn find<'a>(row: &Row<'a>) -> Result<Option<&'a str>> {
    let document = row.text(0);
    match row.types[1] {
        Type::Text => json::member(document, row.text(1)),
        // In jsonb, a scalar is an array of itself.
        Type::Int4 if row.types[0] == Type::Jsonb && !document.starts_with(['[', '{']) => {
            Ok(matches!(row.int(1), 0 | -1).then_some(document))
        }
        Type::Int4 => Ok(json::element(document, row.int(1))),
        _ => json::at_path(document, row.texts(1)),
    }
}

fn value<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    match find(row)? {
        Some(found) if row.types[0] == Type::Text => ok(Json::parse(found)?.to_string()),
        found => ok(found),
    }
}

fn contains<'a>(whole: &str, part: &str) -> Result<Value<'a>> {
    match Json::parse(whole)?.contains(&Json::parse(part)?, true, &mut { STEPS_MAX }) {
        Some(contains) => ok(contains),
        None => fail(format!(
            "@> needs more than {STEPS_MAX} comparisons for one row"
        )),
    }
}

fn has_each<'a>(row: &Row<'a>) -> Result<impl Iterator<Item = bool> + use<'a>> {
    let names = Json::parse(row.text(0))?.names();
    Ok(row
        .texts(1)
        .flatten()
        .map(move |key| names.binary_search_by_key(&key, String::as_str).is_ok()))
}

fn kind<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    ok(match json::checked(row.text(0))?.as_bytes()[0] {
        b'{' => "object",
        b'[' => "array",
        b'"' => "string",
        b't' | b'f' => "boolean",
        b'n' => "null",
        _ => "number",
    })
}

fn length<'a>(row: &Row<'a>) -> Result<Value<'a>> {
    match json::elements(row.text(0)) {
        Some(all) => ok(i64::try_from(all.len()).ok()),
        None => fail(format!("expected a JSON array, found {:.60}", row.text(0))),
    }
}
