//! The records of the plugin wal2json, in its format 2: <https://github.com/eulerto/wal2json#parameters>.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::change::{Begin, Change, Field, Record};

pub(crate) const NAME: &str = "wal2json";

#[derive(Deserialize)]
struct Line<'a> {
    action: char,
    #[serde(default)]
    xid: Option<u32>,
    timestamp: Option<&'a str>,
    lsn: Option<&'a str>,
    #[serde(borrow, default)]
    schema: Cow<'a, str>,
    #[serde(borrow, default)]
    table: Cow<'a, str>,
    #[serde(default)]
    columns: Vec<Column<'a>>,
    #[serde(default)]
    identity: Vec<Column<'a>>,
    #[serde(default)]
    pk: Vec<Column<'a>>,
    #[serde(default)]
    transactional: bool,
    #[serde(borrow, default)]
    prefix: Cow<'a, str>,
    #[serde(borrow, default)]
    content: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Column<'a> {
    #[serde(borrow)]
    name: &'a RawValue,
    #[serde(borrow, rename = "type")]
    kind: &'a RawValue,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
}

fn fields(columns: Vec<Column<'_>>) -> Vec<Field<'_>> {
    let fields = columns.into_iter().map(|column| Field {
        name: column.name.get(),
        kind: column.kind.get(),
        value: column.value.map_or("null", RawValue::get).into(),
    });
    fields.collect()
}

/// Reads a record, or says why it is none.
pub(crate) fn read(text: &str) -> Result<Record<'_>, String> {
    let line: Line<'_> = serde_json::from_str(text).map_err(|error| error.to_string())?;
    Ok(match line.action {
        'B' => Record::Begin(begin(&line).ok_or("a transaction has no position or time")?),
        'C' => Record::Commit,
        'T' => Record::Truncate(vec![(line.schema, line.table)]),
        'I' | 'U' | 'D' => Record::Change(Change {
            action: line.action,
            schema: line.schema,
            table: line.table,
            new: fields(line.columns),
            old: fields(line.identity),
            key: line.pk.iter().map(|column| column.name.get()).collect(),
        }),
        'M' => Record::Message {
            is_transactional: line.transactional,
            prefix: line.prefix,
            content: line.content,
        },
        _ => Record::Other,
    })
}

fn begin(line: &Line<'_>) -> Option<Begin> {
    let time = chrono::DateTime::parse_from_str(line.timestamp?, "%Y-%m-%d %H:%M:%S%.f%#z").ok()?;
    Some(Begin {
        xid: line.xid?,
        commit: line.lsn?.parse().ok()?,
        time_us: time.timestamp_micros(),
    })
}

/// The schema and the table of a warning that the plugin has left out a change.
pub(crate) fn omitted(notice: &str) -> Option<(&str, &str)> {
    let (start, name) = notice.split_once(" in table \"")?;
    let is_omission = start.starts_with("no tuple ");
    (name.strip_suffix('"')?.split_once("\".\"")).filter(|_| is_omission)
}

/// The options of `START_REPLICATION`. The plugin leaves out the tables in `skipped`.
pub(crate) fn options<'a>(
    skipped: impl Iterator<Item = (&'a str, &'a str)>,
) -> Vec<(&'static str, String)> {
    let included = [
        "include-lsn",
        "include-xids",
        "include-timestamp",
        "include-pk",
        "include-transaction",
    ];
    let mut options = Vec::from_iter(included.map(|name| (name, "on".to_owned())));
    options.push(("format-version", "2".to_owned()));
    let escaped = |name: &str| {
        let escape = |one: char| (one.is_ascii() && !one.is_ascii_alphanumeric()).then_some('\\');
        String::from_iter(
            name.chars()
                .flat_map(|one| escape(one).into_iter().chain([one])),
        )
    };
    let names = skipped.map(|(schema, table)| format!("{}.{}", escaped(schema), escaped(table)));
    let names = Vec::from_iter(names).join(",");
    options.extend((!names.is_empty()).then_some(("filter-tables", names)));
    options
}
