//! The reference system's own shape.

use std::borrow::Cow;

use super::change::{Change, Operation};
use super::documents::Documents;
use super::key;
use super::position::Position;
use crate::Fault;
use crate::json::Object;
use crate::members;
use crate::trace_context::TraceParent;

/// The fields that have a column.
const OWN: [&str; 15] = members::names(&members::CHANGE);

pub(super) fn change<'a>(record: &Object<'a>) -> Result<Change<'a>, Fault> {
    let whole = |name| record.raw(name).map(|raw| Cow::Borrowed(raw.get()));
    let context = record.rest(&OWN).finish();
    // Nothing names the database, and each Durable Object counts its positions from 1.
    let content = ["before", "after", "transactionId", "version", "timestamp"].map(whole);
    let content =
        content.map(Option::unwrap_or_default).join("\n") + context.as_deref().unwrap_or_default();
    Ok(Change {
        operation: operation(&record.required("operation", Object::text)?)?,
        system: record.text("dbSystem")?.unwrap_or(Cow::Borrowed("sqlite")),
        server: String::new(),
        database: record.text("schema")?,
        table: Some(record.required("table", Object::text)?),
        key: record.raw("primaryKey").and_then(key::of_raw),
        is_key_unique: record.has("primaryKey"),
        lacks_key: false,
        documents: Documents::None,
        ordinal: None,
        before: whole("before"),
        after: whole("after"),
        position: record
            .id("lsn")?
            .map(|lsn| Position::any(&lsn).within(content)),
        transaction: record.id("transactionId")?,
        version: record.int("version")?,
        at: record.time("timestamp")?,
        trace: TraceParent::of(record),
        session: record.id("sessionId")?,
        context,
    })
}

fn operation(label: &str) -> Result<Operation, Fault> {
    Ok(match label.to_ascii_uppercase().as_str() {
        "INSERT" => Operation::Insert,
        "UPDATE" => Operation::Update,
        "DELETE" => Operation::Delete,
        "READ" => Operation::Read,
        "TRUNCATE" => Operation::Truncate,
        _ => {
            return Err((
                "operation",
                format!("`{label}` is not one of INSERT, UPDATE, DELETE, READ, TRUNCATE"),
            ));
        }
    })
}
