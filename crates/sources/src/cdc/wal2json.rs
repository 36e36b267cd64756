//! wal2json: <https://github.com/eulerto/wal2json#parameters>. Format 2 has one object per
//! change, format 1 one per transaction.
//!
//! `include-lsn` lets redeliveries be recognised and `include-pk` names the key. `watershed-pump`
//! adds `cluster` and `database`, which distinguish equal LSNs of two servers, `ordinal`, which
//! numbers the rows at one LSN from 1, the LSN of the `commit`, and the `traceparent` that the
//! transaction has named. It also has the actions `R` for an existing row and `G` for a gap.

use std::borrow::Cow;
use std::collections::HashSet;

use serde_json::value::RawValue;

use super::change::{Change, Operation};
use super::documents::Documents;
use super::key;
use super::position::Position;
use crate::Fault;
use crate::json::{self, Members, Object};
use crate::trace_context::TraceParent;

/// The fields that have a column. The types of `columns` stay in `context`.
const OWN: [&str; 10] = [
    "action",
    "xid",
    "timestamp",
    "lsn",
    "schema",
    "table",
    "columns",
    "identity",
    "traceparent",
    "commit",
];

pub(super) fn change<'a>(record: &Object<'a>) -> Result<Option<Change<'a>>, Fault> {
    let Some(operation) = operation(&record.required("action", Object::text)?)? else {
        return Ok(None);
    };
    let (columns, identity) = (columns(record, "columns")?, columns(record, "identity")?);
    let names = record.list("pk")?.map(|list| {
        list.into_iter()
            .filter_map(|raw| Object::of(raw)?.text("name").ok()?)
            .collect()
    });
    let key = key(names.as_ref(), &columns, &identity);
    // Without the id of the cluster, two servers can report the same position.
    let content = ["xid", "timestamp", "columns", "identity"].into_iter();
    let content = content
        .filter(|_| !record.has("cluster"))
        .filter_map(|name| Some(record.raw(name)?.get()));
    let (mut content, mut table) = (Vec::from_iter(content).join("\n"), record.text("table")?);
    if operation == Operation::Gap {
        let parts = ["stream", "commit", "reason"].map(|name| record.raw(name).map(RawValue::get));
        content = parts.into_iter().flatten().collect();
    } else {
        table = Some(record.required("table", Object::text)?);
        // The existing rows of two partitions share a position, and may share a key.
        content.push_str(record.raw("partition").map_or("", RawValue::get));
    }
    Ok(Some(Change {
        operation,
        system: Cow::Borrowed("postgresql"),
        server: server(record)?,
        database: record.text("schema")?,
        table,
        lacks_key: false,
        documents: documents(&columns, &identity),
        is_key_unique: key.is_some(),
        key,
        ordinal: record.int("ordinal")?,
        before: object(&identity).map(Cow::Owned),
        after: object(&columns).map(Cow::Owned),
        position: record
            .id("lsn")?
            .map(|lsn| Position::any(&lsn).within(content)),
        transaction: record.id("xid")?,
        version: record.int("commit")?,
        at: record.time("timestamp")?,
        trace: TraceParent::of(record),
        session: None,
        context: context(record.rest(&OWN), &columns, &identity),
    }))
}

/// The changes of a transaction in format 1.
pub(super) fn transaction<'a>(
    record: &Object<'a>,
) -> Result<impl Iterator<Item = Result<Option<Change<'a>>, Fault>>, Fault> {
    let (xid, at) = (record.id("xid")?, record.time("timestamp")?);
    let commit = record.id("nextlsn")?.map(|lsn| Position::any(&lsn));
    let changes = record.required("change", Object::list)?;
    Ok((0..).zip(changes).map(move |(ordinal, raw)| {
        let change =
            Object::of(raw).ok_or_else(|| ("change", json::mismatch("an object", raw.get())))?;
        let operation = match &*change.required("kind", Object::text)? {
            "insert" => Operation::Insert,
            "update" => Operation::Update,
            "delete" => Operation::Delete,
            "truncate" => Operation::Truncate,
            "message" => return Ok(None),
            kind => {
                return Err((
                    "kind",
                    format!(
                        "`{}` is not one of insert, update, delete, truncate, message",
                        crate::excerpt(kind)
                    ),
                ));
            }
        };
        let columns = parallel_lists(&change, "columnnames", "columntypes", "columnvalues")?;
        let identity = parallel_lists(
            &change.object("oldkeys")?.unwrap_or_default(),
            "keynames",
            "keytypes",
            "keyvalues",
        )?;
        let names = change.object("pk")?.unwrap_or_default().list("pknames")?;
        let names = names.map(|names| {
            names
                .into_iter()
                .filter_map(|name| json::string(name.get()))
                .collect()
        });
        let rest = change.rest(&[
            "kind",
            "schema",
            "table",
            "columnnames",
            "columntypes",
            "columnvalues",
            "oldkeys",
        ]);
        Ok(Some(Change {
            operation,
            system: Cow::Borrowed("postgresql"),
            database: change.text("schema")?,
            table: Some(change.required("table", Object::text)?),
            server: String::new(),
            key: key(names.as_ref(), &columns, &identity),
            is_key_unique: false,
            lacks_key: false,
            documents: documents(&columns, &identity),
            ordinal: Some(ordinal),
            before: object(&identity).map(Cow::Owned),
            after: object(&columns).map(Cow::Owned),
            position: commit.clone(),
            transaction: xid.clone(),
            version: None,
            at,
            trace: TraceParent::default(),
            session: None,
            context: context(rest, &columns, &identity),
        }))
    }))
}

fn parallel_lists<'a>(
    object: &Object<'a>,
    names: &'static str,
    types: &'static str,
    values: &'static str,
) -> Result<Vec<Column<'a>>, Fault> {
    let list = |name| object.list(name).map(Option::unwrap_or_default);
    let (all_names, all_values, mut types) =
        (list(names)?, list(values)?, list(types)?.into_iter());
    if all_names.len() != all_values.len() {
        return Err((
            values,
            format!(
                "has {} items, but `{names}` has {}",
                all_values.len(),
                all_names.len()
            ),
        ));
    }
    all_names
        .into_iter()
        .zip(all_values)
        .map(|(name, value)| {
            let name = json::string(name.get())
                .ok_or_else(|| (names, json::mismatch("a string", name.get())))?;
            Ok(Column {
                name,
                kind: types.next(),
                value,
            })
        })
        .collect()
}

/// Begin, commit and messages change no row.
fn operation(action: &str) -> Result<Option<Operation>, Fault> {
    Ok(Some(match action {
        "I" => Operation::Insert,
        "U" => Operation::Update,
        "D" => Operation::Delete,
        "T" => Operation::Truncate,
        "R" => Operation::Read,
        "G" => Operation::Gap,
        "B" | "C" | "M" => return Ok(None),
        _ => {
            return Err((
                "action",
                format!("`{action}` is not one of I, U, D, T, B, C, M"),
            ));
        }
    }))
}

/// Which server and database, as the pump tells them.
fn server(record: &Object<'_>) -> Result<String, Fault> {
    let (cluster, database) = (
        record.id("cluster")?.unwrap_or_default(),
        record.text("database")?.unwrap_or_default(),
    );
    Ok(format!("{cluster}/{database}"))
}

struct Column<'a> {
    name: Cow<'a, str>,
    /// As it was sent.
    kind: Option<&'a RawValue>,
    value: &'a RawValue,
}

/// `[{"name", "type", "value"}]`.
fn columns<'a>(record: &Object<'a>, list: &'static str) -> Result<Vec<Column<'a>>, Fault> {
    let mut columns = Vec::new();
    for raw in record.list(list)?.unwrap_or_default() {
        let column =
            Object::of(raw).ok_or_else(|| (list, "must be a list of objects".to_owned()))?;
        let name = column.required("name", Object::text)?;
        columns.push(Column {
            name,
            kind: column.raw("type"),
            value: column.raw("value").unwrap_or(RawValue::NULL),
        });
    }
    Ok(columns)
}

fn object(columns: &[Column<'_>]) -> Option<String> {
    let mut members = Members::default();
    columns
        .iter()
        .for_each(|column| members.raw(&column.name, column.value.get()));
    members.finish()
}

fn documents<'a>(columns: &[Column<'a>], identity: &[Column<'a>]) -> Documents<'a> {
    let named = columns.iter().chain(identity).filter_map(|column| {
        let is_array = match column.kind?.get() {
            r#""json""# | r#""jsonb""# => false,
            r#""json[]""# | r#""jsonb[]""# => true,
            _ => return None,
        };
        Some((column.name.clone(), is_array))
    });
    Documents::Named(named.collect())
}

/// The fields without a column, and the type of each column of the row.
fn context(
    mut context: Members,
    columns: &[Column<'_>],
    identity: &[Column<'_>],
) -> Option<String> {
    let mut types = Members::default();
    let known = if columns.is_empty() {
        identity
    } else {
        columns
    };
    known.iter().for_each(|column| {
        column
            .kind
            .into_iter()
            .for_each(|kind| types.raw(&column.name, kind.get()));
    });
    types
        .finish()
        .into_iter()
        .for_each(|types| context.raw("types", &types));
    context.finish()
}

/// The columns that `pk` names, as they were; without it all of the old identity.
///
/// An identity that is another index lacks them. An update then has them in its new row, and a
/// deletion has only the identity.
fn key(
    names: Option<&HashSet<Cow<'_, str>>>,
    columns: &[Column<'_>],
    identity: &[Column<'_>],
) -> Option<String> {
    let of = |known: &[Column<'_>], names: Option<&HashSet<Cow<'_, str>>>| {
        let is_key = |column: &&Column<'_>| names.is_none_or(|names| names.contains(&*column.name));
        let key = known.iter().filter(is_key);
        let key = Vec::from_iter(key.map(|column| (&*column.name, column.value)));
        let is_whole = names.is_none_or(|names| key.len() >= names.len());
        key::of_members(key).filter(|_| is_whole)
    };
    match names {
        Some(all) if all.is_empty() => None,
        Some(_) => {
            (of(identity, names).or_else(|| of(columns, names))).or_else(|| of(identity, None))
        }
        None => of(identity, None),
    }
}
