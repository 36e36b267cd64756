//! Texts in any column, also in the forms that JSON and URLs give them.

use std::fmt::Write as _;

use regex::bytes::Regex;
use watershed_access::Refusal;
use watershed_schema::sql::Sql;
use watershed_schema::{Column, Kind, Row, Value, sql};

const BYTES_MAX: usize = 4_096;
/// Of the texts of a search.
const SEARCHED_CHARS_MAX: usize = 200;

/// A regular expression for one text or for several.
pub(super) struct Text(Regex);

impl Text {
    /// This text exactly. A refusal does not quote it.
    pub(super) fn literal(text: &str) -> Result<Self, Refusal> {
        if text.trim().is_empty() {
            return Err(Refusal::Invalid("text: must not be empty".to_owned()));
        }
        if text.len() > BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "text: has {} bytes, limit {BYTES_MAX}; a part of it finds the same rows",
                text.len()
            )));
        }
        let pattern = Regex::new(&String::from_iter(text.chars().map(forms)));
        let too_large = |_| Refusal::Invalid("text: has too many special characters".to_owned());
        pattern.map(Self).map_err(too_large)
    }

    /// Any of the texts of a search, which ignores case.
    pub(super) fn searched(texts: &[String]) -> Option<Self> {
        let of =
            |text: &String| String::from_iter(text.chars().take(SEARCHED_CHARS_MAX).map(forms));
        let any = Vec::from_iter(texts.iter().map(of)).join("|");
        let pattern = Regex::new(&format!("(?i){any}")).ok();
        pattern.filter(|_| !texts.is_empty()).map(Self)
    }

    pub(super) fn pattern(&self) -> &str {
        self.0.as_str()
    }

    pub(super) fn is_in(&self, bytes: &[u8]) -> bool {
        self.0.is_match(bytes)
    }

    /// SQL for the rows that have it.
    pub(super) fn condition(&self) -> Sql {
        let texts = Sql::join(columns().map(as_text), ", ");
        // One call, because each compiles the pattern for every batch.
        sql!(
            "regexp_like(concat_ws(chr(1), {texts}), {pattern})",
            texts,
            pattern = Sql::text(self.pattern())
        )
    }

    /// The same for a row of a dead letter.
    pub(super) fn is_in_row(&self, row: &Row<'_>) -> bool {
        columns().any(|column| match row.get(column) {
            Ok(Some(Value::Text(text))) => self.is_in(text.as_bytes()),
            Ok(Some(Value::Bytes(bytes) | Value::Payload(bytes))) => self.is_in(bytes),
            _ => false,
        })
    }
}

/// The columns that can hold a text of a sender.
pub(super) fn columns() -> impl Iterator<Item = Column> {
    Column::ALL.iter().copied().filter(|column| {
        let kinds = [Kind::Text, Kind::Json, Kind::Payload, Kind::Bytes];
        *column != Column::Ns && kinds.contains(&column.kind())
    })
}

/// SQL for a column as text. Bytes that are not UTF-8 have none.
pub(super) fn as_text(column: Column) -> Sql {
    let name = Sql::name(column.name());
    match column.kind() {
        Kind::Bytes => sql!("TRY_CAST({name} AS TEXT)", name),
        _ => name,
    }
}

/// A pattern for a character as it is, escaped in JSON, or percent-encoded, each also repeatedly.
fn forms(character: char) -> String {
    let plain = format!(r"\x{{{:x}}}", u32::from(character));
    match character {
        '0'..='9' | 'A'..='Z' | 'a'..='z' => return character.to_string(),
        '-' | '_' | '.' => return plain,
        _ => {}
    }
    let mut encoded = String::new();
    for byte in character.encode_utf8(&mut [0; 4]).bytes() {
        write!(encoded, "%(?:25)*{byte:02x}").ok();
    }
    encoded.push('|');
    for unit in character.encode_utf16(&mut [0; 2]) {
        write!(encoded, r"\\+u{unit:04x}").ok();
    }
    let short = match character {
        '"' | '/' | '\\' => &format!(r"|\\+{plain}"),
        ' ' => r"|\+",
        '\n' => r"|\\+n",
        '\r' => r"|\\+r",
        '\t' => r"|\\+t",
        '\u{8}' => r"|\\+b",
        '\u{c}' => r"|\\+f",
        _ => "",
    };
    format!("(?:{plain}|(?i:{encoded}){short})")
}
