//! Debezium's change events: <https://debezium.io/documentation/reference/stable/connectors/>.
//!
//! A record is a value, or `{"key": …, "value": …}`. Each may have the `schema`/`payload`
//! wrapper. The value is an envelope, a CloudEvent, or a row flattened by
//! `ExtractNewRecordState`. Without a key, the row's column `id` replaces it, or `order_id` in `orders`.

mod geometry;
mod logical;
mod reshape;
mod schema;
mod source;

use std::borrow::Cow;

use serde_json::value::RawValue;

use super::change::{Change, Operation};
use super::documents::Documents;
use super::key;
use crate::json::{self, Loose as _, Object};
use crate::trace_context::TraceParent;
use crate::{Fault, excerpt};
pub(super) use reshape::is_flattened;
use reshape::{DebeziumMessage, Envelope};
pub(super) use schema::Schemas;

/// The fields of the envelope that have a column.
const OWN: [&str; 3] = ["before", "after", "op"];

/// Returns `None` for tombstones and other records that do not change a row.
pub(super) fn change<'a>(
    record: &Object<'a>,
    schemas: &mut Schemas,
) -> Result<Option<Change<'a>>, Fault> {
    let is_pair = record.members().any(|(name, _)| name == "value") && !is_flattened(record);
    let value = if is_pair {
        record.object("value")?
    } else {
        Some(record.clone())
    };
    let Some(message) = value.map(DebeziumMessage::of).transpose()?.flatten() else {
        return Ok(None);
    };
    let Some(envelope) = Envelope::of(message, record)? else {
        return Ok(None);
    };
    let operation = match envelope.fields.text("op")?.as_deref() {
        Some("c") => Operation::Insert,
        Some("u") => Operation::Update,
        Some("d") => Operation::Delete,
        Some("r") => Operation::Read,
        Some("t") => Operation::Truncate,
        // `pg_logical_emit_message`.
        Some("m") => return Ok(None),
        Some(op) => {
            return Err((
                "op",
                format!("`{}` is not one of c, u, d, r, t, m", excerpt(op)),
            ));
        }
        None if envelope.is_deleted() => Operation::Delete,
        None => Operation::Upsert,
    };
    let key = record
        .raw("key")
        .filter(|_| is_pair || envelope.row.is_none());
    let has_key_field = record.members().any(|(name, _)| name == "key");
    read(&envelope, operation, (key, has_key_field), schemas).map(Some)
}

fn read<'a>(
    envelope: &Envelope<'a>,
    operation: Operation,
    (sent_key, has_key_field): (Option<&RawValue>, bool),
    schemas: &mut Schemas,
) -> Result<Change<'a>, Fault> {
    let (fields, source) = (&envelope.fields, &envelope.source);
    let is_document = source.has("collection");
    let shape = envelope.schema.and_then(|schema| schemas.shape(schema));
    let image = |name| {
        let raw = fields.raw(name)?.get();
        let converted = shape
            .as_ref()
            .and_then(|shape| shape.field(name)?.convert(raw));
        Some(
            converted
                .map(Cow::Owned)
                .or_else(|| json::embedded(raw))
                .unwrap_or(Cow::Borrowed(raw)),
        )
    };
    let flat = envelope.row.as_ref().map(|row| {
        Cow::Owned(
            shape
                .as_ref()
                .and_then(|shape| shape.convert(row))
                .unwrap_or_else(|| row.clone()),
        )
    });
    let (before, after) = match flat {
        None => (image("before"), image("after")),
        row if operation == Operation::Delete => (row, None),
        row => (None, row),
    };
    let new_row = after.as_deref().and_then(Object::parse);
    let trace = trace(new_row.as_ref(), fields);
    let table = source
        .text("table")?
        .or(source.text("collection")?)
        .or_else(|| envelope.table.clone().map(Cow::Owned));
    let key = match sent_key {
        Some(key) => key_of(key, is_document, schemas),
        None => new_row
            .or_else(|| Object::parse(before.as_deref()?))
            .and_then(|row| id_of(&row, table.as_deref().unwrap_or_default(), is_document)),
    };
    let transaction = fields.object("transaction")?.unwrap_or_default();
    let position = source::position(source, fields)?;
    if table.is_none() && envelope.row.is_none() {
        return Err((
            "table",
            "is missing in `source`, and so is `collection`".to_owned(),
        ));
    }
    Ok(Change {
        operation,
        system: source
            .text("connector")?
            .unwrap_or(Cow::Borrowed("unknown")),
        server: source::server(source)?,
        database: source
            .text("schema")?
            .or(source.text("db")?)
            .or(source.text("keyspace")?),
        // A table without a key has the key null.
        lacks_key: key.is_none() && !has_key_field && operation != Operation::Truncate,
        documents: if is_document {
            Documents::None
        } else {
            Documents::Any
        },
        table,
        key,
        // A flattened record may carry only a part of its position.
        is_key_unique: sent_key.is_some()
            && envelope.row.is_none()
            && position.as_ref().is_none_or(|position| position.is_exact),
        ordinal: source::number(&transaction, "total_order")?,
        before,
        after,
        position,
        // PostgreSQL's connector appends the position of each row to `transaction.id`.
        transaction: source
            .id("txId")?
            .or(transaction.id("id")?)
            .or(source.text("gtid")?),
        version: None,
        at: source::time(source)?.or(source::time(fields)?),
        trace,
        session: None,
        context: fields.rest(&OWN).finish(),
    })
}

fn key_of(sent: &RawValue, is_document: bool, schemas: &mut Schemas) -> Option<String> {
    let Some(outer) = Object::of(sent) else {
        return key::of_raw(sent);
    };
    let payload = outer.raw("payload");
    let converted =
        payload.and_then(|payload| schemas.shape(outer.raw("schema")?)?.convert(payload.get()));
    let key = match (converted, payload) {
        (Some(json), _) => key::of_raw(serde_json::from_str(&json).ok()?),
        (None, Some(payload)) => key::of_raw(payload),
        (None, None) => key::of_members(outer.members().collect()),
    }?;
    // MongoDB's key is extended JSON in a string, such as `{"$oid": "…"}`.
    let inner = is_document.then(|| key::of_raw(serde_json::from_str(&key).ok()?));
    inner.flatten().or(Some(key))
}

fn id_of(row: &Object<'_>, table: &str, is_document: bool) -> Option<String> {
    let of_table = || {
        let plain = |name: &str| name.to_ascii_lowercase().replace('_', "");
        let table = plain(table);
        let is_id = |name: &str| {
            let name = plain(name);
            let one = name.strip_suffix("id").filter(|one| !one.is_empty());
            one.is_some_and(|one| {
                matches!(table.strip_prefix(one), Some("" | "s" | "es"))
                    || one
                        .strip_suffix('y')
                        .is_some_and(|stem| table.strip_prefix(stem) == Some("ies"))
            })
        };
        let mut columns = row.members().filter(|(_, value)| value.get() != "null");
        columns
            .find(|(name, _)| is_id(name))
            .map(|(_, value)| value)
    };
    [if is_document { "_id" } else { "id" }, "ID", "Id", "_id"]
        .into_iter()
        .find_map(|name| row.raw(name))
        .or_else(of_table)
        .and_then(key::of_raw)
}

/// Debezium's tracing integration passes Java properties in a column of the row:
/// <https://debezium.io/documentation/reference/stable/integrations/tracing.html>.
fn trace<'a>(row: Option<&Object<'_>>, envelope: &Object<'a>) -> TraceParent<'a> {
    let properties = row
        .and_then(|row| row.text("tracingspancontext").or_absent())
        .unwrap_or_default();
    let header = properties
        .lines()
        .find_map(|line| line.trim().strip_prefix("traceparent="));
    header.map_or_else(|| TraceParent::of(envelope), TraceParent::of_header)
}
