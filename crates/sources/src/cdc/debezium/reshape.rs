//! Brings envelopes, CloudEvents and flattened rows into one shape.

use serde_json::value::RawValue;

use crate::Fault;
use crate::json::{Loose as _, Members, Object};

/// The fields of the envelope and its `source` that are read from the other two shapes.
const METADATA: [&str; 26] = [
    "op",
    "deleted",
    "connector",
    "name",
    "db",
    "schema",
    "table",
    "collection",
    "keyspace",
    "ts_ms",
    "ts_us",
    "ts_ns",
    "txId",
    "gtid",
    "lsn",
    "file",
    "pos",
    "row",
    "ord",
    "scn",
    "commit_scn",
    "rs_id",
    "ssn",
    "commit_lsn",
    "change_lsn",
    "event_serial_no",
];

/// A value with the `schema`/`payload` wrapper removed.
pub(super) struct DebeziumMessage<'a> {
    schema: Option<&'a RawValue>,
    payload: Object<'a>,
}

impl<'a> DebeziumMessage<'a> {
    /// Returns `None` for a tombstone.
    pub(super) fn of(value: Object<'a>) -> Result<Option<Self>, Fault> {
        if !value.members().any(|(name, _)| name == "payload")
            || value.has("op")
            || is_flattened(&value)
        {
            return Ok(Some(Self {
                schema: None,
                payload: value,
            }));
        }
        let schema = value.raw("schema");
        Ok(value
            .object("payload")?
            .map(|payload| Self { schema, payload }))
    }
}

pub(super) struct Envelope<'a> {
    /// `op`, `before`, `after` and everything that goes to `context`.
    pub(super) fields: Object<'a>,
    pub(super) source: Object<'a>,
    /// Describes `row` if there is one, otherwise `fields`.
    pub(super) schema: Option<&'a RawValue>,
    /// The columns of a flattened record, as JSON.
    pub(super) row: Option<String>,
    /// The table according to the name of the schema or topic.
    pub(super) table: Option<String>,
}

impl<'a> Envelope<'a> {
    /// Returns `None` for heartbeats, transaction boundaries and schema changes.
    pub(super) fn of(
        message: DebeziumMessage<'a>,
        record: &Object<'a>,
    ) -> Result<Option<Self>, Fault> {
        let payload = &message.payload;
        if is_flattened(payload) {
            let table = table_of_schema(message.schema).or_else(|| table_of_topic(record));
            return Ok(Some(Self::flattened(&message, table)));
        }
        if payload.has("op") && (payload.has("source") || table_of_schema(message.schema).is_none())
        {
            let source = payload.object("source")?.unwrap_or_default();
            return Ok(Some(Self {
                fields: message.payload,
                source,
                schema: message.schema,
                row: None,
                table: None,
            }));
        }
        if payload.has("specversion") {
            return Self::cloud_event(payload).map(Some);
        }
        let table = table_of_schema(message.schema);
        if table.is_none() && is_control_record(payload) {
            return Ok(None);
        }
        match table.or_else(|| table_of_topic(record).filter(|_| record.has("value"))) {
            None => Err(("op", "is missing, and so are `operation`, `action` and `change`; with ExtractNewRecordState, set add.fields=op,table,source.ts_ms".to_owned())),
            table => Ok(Some(Self::flattened(&message, table))),
        }
    }

    /// Whether the transformation rewrote a deletion into a row with `__deleted`.
    pub(super) fn is_deleted(&self) -> bool {
        self.fields
            .raw("deleted")
            .is_some_and(|raw| matches!(raw.get(), "true" | "\"true\""))
    }

    fn flattened(message: &DebeziumMessage<'a>, table: Option<String>) -> Self {
        let (mut row, mut fields, mut source) =
            (Members::default(), Object::default(), Object::default());
        for (name, value) in message.payload.members() {
            let Some(known) = added_field(name) else {
                row.raw(name, value.get());
                continue;
            };
            // `__ts_ms` is the connector's time, `__source_ts_ms` the database's.
            if !name.starts_with("__ts_") {
                source.push(known, value);
            }
            fields.push(name[2..].to_owned(), value);
        }
        let row = Some(row.finish().unwrap_or_else(|| "{}".to_owned()));
        Self {
            fields,
            source,
            schema: message.schema,
            row,
            table,
        }
    }

    /// Extension attributes are the fields of `source` in lower case, after `iodebezium`.
    fn cloud_event(event: &Object<'a>) -> Result<Self, Fault> {
        let data = event.object("data").map_err(|(field, reason)| {
            (
                field,
                format!("{reason}; set the converter's data.serializer.type=json"),
            )
        })?;
        let data = data.map(DebeziumMessage::of).transpose()?.flatten();
        let (schema, mut fields) = data
            .map(|data| (data.schema, data.payload))
            .unwrap_or_default();
        let mut source = fields.object("source")?.unwrap_or_default();
        for (name, value) in event.members().filter(|(name, _)| *name != "data") {
            let known = name.strip_prefix("iodebezium").and_then(|name| {
                METADATA.into_iter().find(|known| {
                    let plain = known
                        .bytes()
                        .filter(|byte| *byte != b'_')
                        .map(|byte| byte.to_ascii_lowercase());
                    plain.eq(name.bytes().map(|byte| byte.to_ascii_lowercase()))
                })
            });
            match known {
                Some("op") => fields.push("op", value),
                Some(known) => source.push(known, value),
                None => {}
            }
            fields.push(name.to_owned(), value);
        }
        if !fields.has("op") {
            return Err((
                "iodebeziumop",
                "is missing; set the converter's extension.attributes.enable=true".to_owned(),
            ));
        }
        Ok(Self {
            fields,
            source,
            schema,
            row: None,
            table: None,
        })
    }
}

/// Whether a row has fields that `ExtractNewRecordState` added.
pub(crate) fn is_flattened(row: &Object<'_>) -> bool {
    row.members().any(|(name, _)| added_field(name).is_some())
}

fn added_field(name: &str) -> Option<&'static str> {
    let name = name.strip_prefix("__")?;
    let name = name.strip_prefix("source_").unwrap_or(name);
    METADATA.into_iter().find(|known| *known == name)
}

/// The schema of a row is named `prefix.database.table.Value`.
fn table_of_schema(schema: Option<&RawValue>) -> Option<String> {
    let name = Object::of(schema?)?.text("name").or_absent()?;
    Some(name.strip_suffix(".Value")?.rsplit('.').next()?.to_owned())
}

fn table_of_topic(record: &Object<'_>) -> Option<String> {
    let topic = record
        .text("topic")
        .or_absent()
        .filter(|_| !is_flattened(record))?;
    Some(topic.rsplit('.').next()?.to_owned())
}

fn is_control_record(payload: &Object<'_>) -> bool {
    let mut names = payload.members().map(|(name, _)| name).peekable();
    let is_heartbeat = names.peek().is_some() && names.all(|name| name.starts_with("ts_"));
    let status = payload.text("status").or_absent();
    let is_boundary = matches!(status.as_deref(), Some("BEGIN" | "END")) && payload.has("id");
    is_heartbeat || is_boundary || payload.has("tableChanges")
}
