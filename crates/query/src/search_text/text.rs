//! The conditions of the terms that look for text in the line of an event.

use watershed_lake::shown;
use watershed_schema::Column;
use watershed_schema::sql::literal;

use super::parse::{Term, Text};
use super::{Mistake, Reading, access_log};
use crate::functions::shown::{SHOWS, outer_words};

/// The columns that free text searches as [`Reading::Stored`].
const STORED: [Column; 7] = [
    Column::EventName,
    Column::ServiceName,
    Column::LogMessage,
    Column::ErrorMessage,
    Column::ErrorType,
    Column::ActorId,
    Column::HttpPath,
];

/// A pattern for `LIKE`. `*` is a wildcard outside quotes.
pub(super) fn pattern(text: &str, is_quoted: bool) -> String {
    let escaped = text
        .replace('\\', r"\\")
        .replace('%', r"\%")
        .replace('_', r"\_");
    if is_quoted {
        escaped
    } else {
        escaped.replace('*', "%")
    }
}

/// `mode` is one of those of [`SHOWS`].
fn in_column(column: Column, mode: &str, pattern: &str, reading: Reading) -> String {
    let name = column.name();
    let (test, pattern) = (
        literal(&format!("{name} {mode} {pattern}")),
        literal(pattern),
    );
    match (reading, column) {
        (Reading::Stored, _) if mode == "like" => format!("{name} LIKE {pattern}"),
        (Reading::Stored, _) => access_log::hidden(name, format!("{name} ILIKE {pattern}")),
        (_, Column::DbAfter) => format!("{SHOWS}({name}, {test}, db_before)"),
        _ => format!("{SHOWS}({name}, {test})"),
    }
}

fn in_any_column(value: Text<'_>, mode: &str, reading: Reading) -> Vec<String> {
    let mut texts = vec![value.read()];
    // `"C:\new"` may be a path, or have a line break.
    if texts[0].contains(['\n', '\r']) && value.raw.contains('\\') {
        texts.push(value.raw.to_owned());
    }
    let columns = match reading {
        Reading::Shown => &shown::COLUMNS[..],
        Reading::Stored => &STORED,
    };
    let mut any = Vec::new();
    for text in texts {
        let pattern = format!("%{}%", pattern(&text, value.is_quoted));
        any.extend((columns.iter()).map(|column| in_column(*column, mode, &pattern, reading)));
    }
    any
}

/// A term without a field.
pub(super) fn anywhere(value: Text<'_>, reading: Reading) -> String {
    let mut any = in_any_column(value, "ilike", reading);
    if value.raw.len() == 32 && value.raw.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        any.push(format!("trace_id = {}", literal(&value.raw.to_lowercase())));
    }
    any.join(" OR ")
}

/// A part in any case, or a pattern for all of it.
pub(super) fn in_message(value: Text<'_>, reading: Reading) -> String {
    let text = value.read();
    let pattern = pattern(&text, value.is_quoted);
    match value.is_quoted || !text.contains('*') {
        true => in_column(
            Column::LogMessage,
            "ilike",
            &format!("%{pattern}%"),
            reading,
        ),
        false => in_column(Column::LogMessage, "like", &pattern, reading),
    }
}

/// A term with `word:`.
pub(super) fn whole_words(term: &Term<'_>, reading: Reading) -> Result<String, Mistake> {
    let text = term.value.read();
    let words = outer_words(&text);
    if words.is_empty()
        || !term.comparison.is_empty()
        || !term.value.is_quoted && text.contains('*')
    {
        return Mistake::at(
            term.value.at,
            "word: takes a word or a phrase, without a wildcard or a comparison",
        );
    }
    if reading == Reading::Shown {
        return Ok(in_any_column(term.value, "word", reading).join(" OR "));
    }
    let mut all = vec![anywhere(term.value, reading)];
    for word in words.iter().map(|word| literal(word)) {
        let any = (STORED.map(Column::name))
            .map(|name| access_log::hidden(name, format!("has_word(lower({name}), {word})")));
        all.push(any.join(" OR "));
    }
    Ok(format!("({})", all.join(") AND (")))
}
