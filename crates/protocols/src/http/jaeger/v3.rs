//! The responses of version 3, in which spans are OTLP's JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use watershed_service::Refusal;
use watershed_service::spans::{Name, Span};

use super::stored::{self, Lazy, count, elements, encode, members, parse, text, wrapped};

const STATUS_ERROR: i64 = 2;

pub(super) fn services(names: Vec<Name>) -> Result<Vec<u8>, Refusal> {
    encode(&json!({ "services": Vec::from_iter(names.into_iter().map(|name| name.name)) }))
}

pub(super) fn operations(names: Vec<Name>) -> Result<Vec<u8>, Refusal> {
    let operation = |name: Name| json!({ "name": name.name, "spanKind": name.kind });
    encode(&json!({ "operations": Vec::from_iter(names.into_iter().map(operation)) }))
}

pub(super) fn summaries(traces: &[Vec<Span>]) -> Result<Vec<u8>, Refusal> {
    let summaries = Lazy(|| traces.iter().map(|spans| summary(spans)));
    encode(&BTreeMap::from([("summaries", summaries)]))
}

/// Without a root, the first span is shown as the root.
fn summary(spans: &[Span]) -> Value {
    let root = spans.iter().find(|span| span.parent_id.is_none());
    let root = root.unwrap_or(&spans[0]);
    let ids = BTreeSet::from_iter(spans.iter().filter_map(|span| span.span_id.as_ref()));
    let parents = spans.iter().filter_map(|span| span.parent_id.as_ref());
    let mut services = BTreeMap::<_, [usize; 2]>::new();
    for span in spans {
        let [all, failed] = services.entry(span.service()).or_default();
        *all += 1;
        *failed += usize::from(span.is_failed);
    }
    let services = services.into_iter().map(
        |(name, [all, failed])| json!({ "name": name, "spanCount": all, "errorSpanCount": failed }),
    );
    let end_ns = spans.iter().map(Span::end_ns).max().unwrap_or_default();
    json!({
        "traceId": root.trace_id,
        "rootServiceName": root.service(),
        "rootOperationName": root.name,
        "minStartTimeUnixNano": spans[0].start_ns.to_string(),
        "maxEndTimeUnixNano": end_ns.to_string(),
        "spanCount": spans.len(),
        "errorSpanCount": spans.iter().filter(|span| span.is_failed).count(),
        "orphanSpanCount": parents.filter(|parent| !ids.contains(parent)).count(),
        "services": Vec::from_iter(services),
    })
}

pub(super) fn traces(traces: &[Vec<Span>]) -> Result<Vec<u8>, Refusal> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for span in traces.iter().flatten() {
        (groups.entry((span.service(), &*span.context)).or_default()).push(span);
    }
    let groups = Lazy(|| groups.values().map(|spans| ResourceSpans(spans)));
    let result = BTreeMap::from([("resourceSpans", groups)]);
    encode(&BTreeMap::from([("result", result)]))
}

/// Spans with one service and one `context`.
struct ResourceSpans<'a>(&'a [&'a Span]);

#[derive(Serialize)]
struct ScopeSpans<'a, S> {
    scope: Message<'a>,
    #[serde(rename = "schemaUrl")]
    schema_url: &'a str,
    spans: S,
}

impl Serialize for ResourceSpans<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let context = parse(&self.0[0].context);
        let mut resource = context["resource"].as_object().cloned().unwrap_or_default();
        (resource.entry("service.name")).or_insert(self.0[0].service().into());
        let dropped = count(&context["resource_dropped_attributes_count"]);
        let resource = Message {
            fields: json!({ "droppedAttributesCount": dropped }),
            attributes: Attributes(&resource.into()),
        };
        let scope = &context["scope"];
        let fields = json!({ "name": text(&scope["name"]), "version": text(&scope["version"]) });
        let scope_spans = ScopeSpans {
            scope: Message::of(scope, fields),
            schema_url: text(&context["scope_schema_url"]),
            spans: Lazy(|| self.0.iter().map(|span| Written(span))),
        };
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("resource", &resource)?;
        map.serialize_entry("schemaUrl", text(&context["resource_schema_url"]))?;
        map.serialize_entry("scopeSpans", &[scope_spans])?;
        map.end()
    }
}

/// A message that has attributes.
#[derive(Serialize)]
struct Message<'a> {
    #[serde(flatten)]
    fields: Value,
    attributes: Attributes<'a>,
}

impl<'a> Message<'a> {
    /// Adds the attributes of a stored scope, event or link to its other fields.
    fn of(stored: &'a Value, mut fields: Value) -> Self {
        fields["droppedAttributesCount"] = count(&stored["dropped_attributes_count"]).into();
        let attributes = Attributes(&stored["attributes"]);
        Self { fields, attributes }
    }

    fn event(event: &'a Value) -> Self {
        let time = count(&event["time_unix_nano"]).to_string();
        Self::of(
            event,
            json!({ "timeUnixNano": time, "name": text(&event["name"]) }),
        )
    }

    fn link(link: &'a Value) -> Self {
        let fields = json!({
            "traceId": text(&link["trace_id"]),
            "spanId": text(&link["span_id"]),
            "traceState": text(&link["trace_state"]),
            "flags": count(&link["flags"]),
        });
        Self::of(link, fields)
    }
}

struct Written<'a>(&'a Span);

impl Serialize for Written<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (span, data) = (self.0, parse(&self.0.data));
        let code = match span.status_code {
            _ if span.is_failed => STATUS_ERROR,
            code => code.unwrap_or_default(),
        };
        let fields = json!({
            "traceId": span.trace_id,
            "spanId": span.span_id.as_deref().unwrap_or_default(),
            "parentSpanId": span.parent_id.as_deref().unwrap_or_default(),
            "traceState": text(&data["trace_state"]),
            "flags": count(&data["flags"]),
            "name": span.name,
            "kind": stored::kind(&data),
            "startTimeUnixNano": span.start_ns.to_string(),
            "endTimeUnixNano": span.end_ns().to_string(),
            "droppedAttributesCount": count(&data["dropped_attributes_count"]),
            "droppedEventsCount": count(&data["dropped_events_count"]),
            "droppedLinksCount": count(&data["dropped_links_count"]),
            "status": { "code": code, "message": text(&data["status_message"]) },
        });
        let mut map = serializer.serialize_map(None)?;
        members(&fields).try_for_each(|(name, value)| map.serialize_entry(name, value))?;
        map.serialize_entry("attributes", &Attributes(&parse(&span.attributes)))?;
        map.serialize_entry(
            "events",
            &Lazy(|| elements(&data["events"]).map(Message::event)),
        )?;
        map.serialize_entry("links", &Lazy(|| stored::links(&data).map(Message::link)))?;
        map.end()
    }
}

/// A stored object as a list of `KeyValue`.
struct Attributes<'a>(&'a Value);

#[derive(Serialize)]
struct KeyValue<'a> {
    key: &'a str,
    value: AnyValue<'a>,
}

impl Serialize for Attributes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(members(self.0).map(|(key, value)| KeyValue {
            key,
            value: AnyValue(value),
        }))
    }
}

/// The JSON parser bounds its depth.
struct AnyValue<'a>(&'a Value);

#[derive(Serialize)]
struct List<T> {
    values: T,
}

impl Serialize for AnyValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (value, mut map) = (self.0, serializer.serialize_map(None)?);
        match value {
            Value::Null => Ok(()),
            Value::String(_) => map.serialize_entry("stringValue", value),
            Value::Bool(_) => map.serialize_entry("boolValue", value),
            _ if value.is_i64() => map.serialize_entry("intValue", &value.to_string()),
            Value::Number(_) => map.serialize_entry("doubleValue", value),
            Value::Array(values) => {
                let values = Lazy(|| values.iter().map(AnyValue));
                map.serialize_entry("arrayValue", &List { values })
            }
            _ if let Some(base64) = wrapped(value, "$bytes") => {
                map.serialize_entry("bytesValue", base64)
            }
            _ if let Some(name) = wrapped(value, "$double") => {
                map.serialize_entry("doubleValue", &name.replace("inf", "Infinity"))
            }
            Value::Object(_) => {
                let values = Attributes(value);
                map.serialize_entry("kvlistValue", &List { values })
            }
        }?;
        map.end()
    }
}
