//! The operations of the JSON sources. Like their routes, they are made from the registry.
//!
//! Transformers read JSON without types, so the schemas come from their tables of members.

use schemars::JsonSchema;
use serde_json::{Value, json};
use watershed_schema::{Column, EVENT_TYPES, Kind, Origin};
use watershed_sources::members::{self, Form, Member};
use watershed_sources::registry::{self, Source};

use super::route::Operation;
use super::{Draft, Part as _};
use crate::endpoint::INGEST;
use crate::headers::IDEMPOTENCY_KEY_BYTES_MAX;
use crate::http::answer;
use crate::http::answer::Json;
use crate::http::sources::IngestReceipt;

const ABOUT: &str = "The response comes when the events are durable. Invalid records are listed in \
    it and the others are stored; if no record is valid, the status is 400. Members that have no column \
    are kept in a JSON column (`docs/reference/sources.md`).";

#[derive(Clone, Copy)]
struct Format {
    source: &'static str,
    id: &'static str,
    summary: &'static str,
    /// The name of a record's schema.
    record: &'static str,
    members: &'static [Member],
    /// The other records that the route accepts.
    also: Also,
}

#[derive(Clone, Copy)]
enum Also {
    Nothing,
    Native,
    /// Those of another project's format.
    Foreign(&'static str),
    /// An envelope that has records in this member.
    Envelope(&'static str),
}

#[rustfmt::skip]
const FORMATS: [Format; 8] = [
    Format {
        source: "native", id: "sendNativeEvents", summary: "Send events by the names of their columns",
        record: "", members: &[], also: Also::Native,
    },
    Format {
        source: "do_event", id: "sendEvents", summary: "Send domain events",
        record: "DomainEvent", members: &members::DOMAIN_EVENT, also: Also::Native,
    },
    Format {
        source: "do_action", id: "sendActions", summary: "Send actions that have ended",
        record: "Action", members: &members::ACTION, also: Also::Nothing,
    },
    Format {
        source: "cdc", id: "sendChanges", summary: "Send changes of a database",
        record: "DatabaseChange", members: &members::CHANGE,
        also: Also::Foreign("A record of Debezium or wal2json (`docs/send/databases.md`)."),
    },
    Format {
        source: "workers_tail", id: "sendWorkersTail", summary: "Send the items of a Cloudflare Tail Worker",
        record: "", members: &[],
        also: Also::Foreign("An item of [`tail()`](https://developers.cloudflare.com/workers/runtime-apis/handlers/tail/), an event of `tailStream()`, or a record of Logpush (`docs/send/workers.md`)."),
    },
    Format {
        source: "web_vitals", id: "sendVitals", summary: "Send web vitals",
        record: "WebVital", members: &members::VITAL, also: Also::Envelope("metrics"),
    },
    Format {
        source: "replay", id: "sendReplay", summary: "Send the events of a session replay",
        record: "ReplayEvent", members: &members::REPLAY, also: Also::Envelope("events"),
    },
    Format {
        source: "snippet", id: "sendPageEntries", summary: "Send the requests and exceptions of a page",
        record: "PageEntry", members: &members::RESOURCE, also: Also::Envelope("entries"),
    },
];

#[derive(JsonSchema)]
#[schemars(rename_all = "kebab-case")]
#[expect(dead_code, reason = "`headers.rs` reads it, also for gRPC")]
struct Headers {
    /// With the same key and body, records without an id are stored once.
    #[schemars(length(max = IDEMPOTENCY_KEY_BYTES_MAX))]
    idempotency_key: String,
}

pub(super) fn operations() -> impl Iterator<Item = Operation> {
    FORMATS.into_iter().map(|format| {
        let source =
            registry::by_name(format.source).expect("invariant: the names of sources stay");
        let parts = Box::new(move |draft: &mut Draft<'_>| format.describe(source, draft));
        let mut operation = Operation::new(INGEST.at("POST", source.endpoints[0].path), parts);
        (operation.tag, operation.about) = ("Ingest", ABOUT);
        (operation.id, operation.summary) = (format.id, format.summary);
        operation.example_body = source.example;
        operation
    })
}

impl Format {
    fn describe(self, source: &Source, draft: &mut Draft<'_>) {
        let mut named = |name: &str, schema: Value| {
            draft.schemas.records.insert(name.to_owned(), schema);
            json!({ "$ref": format!("#/components/schemas/{name}") })
        };
        let shared = match self.also {
            Also::Envelope(_) => members::VISIT.as_slice(),
            _ => &[],
        };
        let service = (!matches!(self.also, Also::Foreign(_))).then_some(&members::SERVICE);
        let shared = shared.iter().chain(service);
        let own = self.members.iter().chain(shared.clone());
        let own = (!self.record.is_empty()).then(|| named(self.record, record(own)));
        let other = match self.also {
            Also::Nothing => None,
            Also::Native => Some(named("NativeEvent", native())),
            Also::Foreign(about) => Some(json!({ "type": "object", "description": about })),
            Also::Envelope(list) => {
                let is_shared = |one: &&Member| ENVELOPE.contains(&one.name);
                let own_shared = self.members.iter().filter(is_shared);
                let mut envelope = record(shared.chain(own_shared).chain([&SENT_AT]));
                envelope["description"] = "Records, and the members that they share.".into();
                envelope["properties"][list] = json!({ "type": "array", "items": own });
                envelope["required"] = json!([list]);
                Some(named(&format!("{}Envelope", self.record), envelope))
            }
        };
        let mut forms = Vec::from_iter(own.into_iter().chain(other));
        let one = json!({ "anyOf": forms });
        forms.push(json!({ "type": "array", "items": one }));
        let about = format!(
            "A record, an array of records, or one of these per line, of up to {} MiB. \
             `Content-Encoding` may be `gzip`, `zstd` or `deflate`.",
            source.endpoints[0].bytes_max >> 20
        );
        draft.body(answer::JSON, json!({ "anyOf": forms }), &about);
        draft.parameters("header", Headers::json_schema);
        Json::<IngestReceipt>::describe(draft);
    }
}

/// The members of single formats that may also be in an envelope.
const ENVELOPE: [&str; 3] = ["sequence", "sessionStart", "timeOrigin"];
const SENT_AT: Member = Member {
    name: "sentAt",
    form: Form::Time,
    is_required: false,
    about: "The time of sending by the device's clock, with which a wrong clock is corrected.",
};

fn record<'a>(members: impl Iterator<Item = &'a Member>) -> Value {
    let (mut properties, mut required) = (json!({}), Vec::new());
    for member in members {
        let mut about = member.about.to_owned();
        properties[member.name] = match member.form {
            Form::Text => json!({ "type": "string" }),
            Form::Id => json!({ "type": ["string", "number"] }),
            Form::Time => {
                about += " ISO 8601, or milliseconds since 1970.";
                json!({ "type": ["string", "number"] })
            }
            Form::Integer => json!({ "type": "integer", "format": "int64" }),
            Form::Number => json!({ "type": "number" }),
            Form::OneOf(names) => json!({ "type": "string", "enum": names }),
            Form::Any => json!({}),
        };
        properties[member.name]["description"] = about.into();
        required.extend(member.is_required.then_some(member.name));
    }
    json!({ "type": "object", "properties": properties, "required": required })
}

fn native() -> Value {
    let is_sent =
        |column: &&Column| column.spec().origin == Origin::Event && **column != Column::Ns;
    let members = Column::ALL.iter().filter(is_sent).map(|column| Member {
        name: column.name(),
        form: match column.kind() {
            Kind::Text => Form::Text,
            Kind::Int | Kind::Int32 => Form::Integer,
            Kind::Float => Form::Number,
            Kind::Time => Form::Time,
            Kind::Bool | Kind::Json | Kind::Payload | Kind::Bytes => Form::Any,
        },
        is_required: matches!(column, Column::EventType | Column::EventName),
        about: column.spec().doc,
    });
    let mut schema = record(Vec::from_iter(members).iter());
    schema["description"] = "An event by the names of its columns.".into();
    let properties = &mut schema["properties"];
    properties["event_type"]["enum"] = json!(EVENT_TYPES.map(|(_, name)| name));
    properties["attributes"]["type"] = "object".into();
    for column in Column::ALL.iter().filter(is_sent) {
        if column.kind() == Kind::Bool {
            properties[column.name()]["type"] = "boolean".into();
        }
    }
    schema
}

#[cfg(test)]
mod tests {
    use watershed_schema::TenantId;
    use watershed_sources::Context;

    use super::*;

    /// These ignore a value of another type, or are read only for exceptions.
    const NOT_CHECKED: [&str; 10] = [
        "traceparent",
        "traceId",
        "parentId",
        "writeKey",
        "entryType",
        "method",
        "failure",
        "errorType",
        "message",
        "stack",
    ];

    #[test]
    fn transformers_read_each_member_in_its_form() {
        let context = Context::new(TenantId::default(), 1_790_000_001_000_000, "b".to_owned());
        for format in FORMATS {
            let source = registry::by_name(format.source).unwrap();
            let example: Value = serde_json::from_str(source.example).unwrap();
            let rejected = |name: &str, value: Value| {
                let mut request = example.clone();
                match format.also {
                    Also::Envelope(list) => request[list][0][name] = value,
                    _ => request[name] = value,
                }
                let sent = source.endpoints[0].transform(request.to_string().as_bytes(), &context);
                sent.unwrap().rejects.first.first().map(|one| one.field)
            };
            for member in format.members {
                let Member { name, form, .. } = *member;
                let valid = match form {
                    Form::Text => vec![json!("https://example.com/")],
                    Form::Id => vec![json!("a"), json!(1)],
                    Form::Time => vec![json!("2026-01-01"), json!(1_790_000_000_000_i64)],
                    Form::Integer => vec![json!(1)],
                    Form::Number => vec![json!(0.5)],
                    Form::OneOf(names) => names.iter().map(|name| json!(name)).collect(),
                    Form::Any => vec![json!({ "a": 1 }), json!(1)],
                };
                for value in valid {
                    assert_eq!(rejected(name, value), None, "{name}");
                }
                if !matches!(form, Form::Any) && !NOT_CHECKED.contains(&name) {
                    assert_eq!(rejected(name, json!([])), Some(name));
                }
                let is_required = member.is_required || name == "initiatorType";
                assert_eq!(rejected(name, Value::Null).is_some(), is_required, "{name}");
            }
        }
    }
}
