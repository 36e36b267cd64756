//! The responses of the classic API. Spans are translated as OpenTelemetry specifies for Jaeger.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};
use watershed_service::Refusal;
use watershed_service::spans::{Map, Name, Span, Via};

use super::stored::{self, Lazy, count, elements, members, parse, text, wrapped};

/// JavaScript rounds larger integers, so Jaeger sends them as texts.
const EXACT_INTEGER_MAX: u64 = (1 << 53) - 1;
const NO_SPAN_ID: &str = "0000000000000000";
const SERVER: u64 = 2;
const CLIENT: u64 = 3;

#[derive(Serialize)]
struct Envelope<T> {
    data: T,
    total: usize,
    limit: usize,
    offset: usize,
    errors: Option<Vec<Value>>,
}

fn envelope(data: impl Serialize, total: usize, errors: Vec<Value>) -> Result<Vec<u8>, Refusal> {
    stored::encode(&Envelope {
        data,
        total,
        limit: 0,
        offset: 0,
        errors: (!errors.is_empty()).then_some(errors),
    })
}

fn list(data: &[impl Serialize]) -> Result<Vec<u8>, Refusal> {
    envelope(data, data.len(), Vec::new())
}

pub(super) fn names(names: Vec<Name>) -> Result<Vec<u8>, Refusal> {
    list(&Vec::from_iter(names.into_iter().map(|name| name.name)))
}

pub(super) fn operations(names: Vec<Name>) -> Result<Vec<u8>, Refusal> {
    let operation = |name: Name| json!({ "name": name.name, "spanKind": name.kind });
    list(&Vec::from_iter(names.into_iter().map(operation)))
}

/// The calls between services: all, or those from and to `service`.
pub(super) fn dependencies(map: &Map, service: &str) -> Result<Vec<u8>, Refusal> {
    let mut calls = BTreeMap::<_, f64>::new();
    for edge in map
        .edges
        .iter()
        .filter(|edge| matches!(edge.via, Via::Request | Via::Message))
    {
        if ["", &edge.from, &edge.to].contains(&service) {
            *calls.entry((&edge.from, &edge.to)).or_default() += edge.calls;
        }
    }
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    let links = calls.into_iter().map(|((parent, child), calls)| {
        json!({ "parent": parent, "child": child, "callCount": calls.round() as i64 })
    });
    list(&Vec::from_iter(links))
}

pub(super) fn traces(mut traces: Vec<Vec<Span>>, missing: &[String]) -> Result<Vec<u8>, Refusal> {
    (traces.iter_mut()).for_each(|spans| separate_shared_ids(spans));
    let errors = (missing.iter()).map(|id| json!({ "msg": "trace not found", "traceID": id }));
    let data = Lazy(|| traces.iter().map(|spans| trace(spans)));
    envelope(data, 0, errors.collect())
}

/// With B3 propagation a client span and its server span have one id, which Jaeger UI cannot show.
/// The server span gets another id, and keeps the children in its service.
fn separate_shared_ids(spans: &mut [Span]) {
    let mut by_id = BTreeMap::<_, Vec<_>>::new();
    for (index, span) in spans.iter().enumerate() {
        by_id
            .entry(span.span_id.as_deref())
            .or_default()
            .push(index);
    }
    let mut servers = BTreeMap::new();
    for (id, sharing) in by_id.iter().filter(|(_, sharing)| sharing.len() > 1) {
        let of_kind = |kind| {
            let mut sharing = sharing.iter().copied();
            sharing.find(|index| stored::kind(&parse(&spans[*index].data)) == kind)
        };
        if let (Some(id), Some(_), Some(server)) = (id, of_kind(CLIENT), of_kind(SERVER)) {
            servers.insert((*id).to_owned(), (server, spans[server].service.clone()));
        }
    }
    let other = |id: &str| format!("{:016x}", xxhash_rust::xxh3::xxh3_64(id.as_bytes()));
    for span in spans.iter_mut() {
        let server = span.parent_id.as_ref().and_then(|id| servers.get(id));
        if server.is_some_and(|(_, service)| *service == span.service) {
            span.parent_id = span.parent_id.as_deref().map(other);
        }
    }
    for (id, (server, _)) in servers {
        (spans[server].span_id, spans[server].parent_id) = (Some(other(&id)), Some(id));
    }
}

#[derive(Serialize)]
struct Trace<'a, S> {
    #[serde(rename = "traceID")]
    trace_id: &'a str,
    spans: S,
    processes: BTreeMap<String, Value>,
    warnings: (),
}

/// The spans with one service and one `context`.
struct Origin {
    process_id: String,
    scope: Value,
}

fn trace(spans: &[Span]) -> impl Serialize {
    let (mut origins, mut process_ids, mut processes) =
        (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    let keys = BTreeSet::from_iter(spans.iter().map(|span| (span.service(), &*span.context)));
    for (service, json) in keys {
        let context = parse(json);
        let next_id = format!("p{}", processes.len() + 1);
        let resource = (service, context["resource"].to_string());
        let process_id = process_ids.entry(resource).or_insert(next_id).clone();
        processes.entry(process_id.clone()).or_insert_with(|| {
            let others = members(&context["resource"]).filter(|(key, _)| *key != "service.name");
            json!({ "serviceName": service, "tags": Vec::from_iter(others.map(Tag::of)) })
        });
        let scope = context["scope"].clone();
        origins.insert((service, json), Origin { process_id, scope });
    }
    Trace {
        trace_id: &spans[0].trace_id,
        spans: Spans { spans, origins },
        processes,
        warnings: (),
    }
}

struct Spans<'a> {
    spans: &'a [Span],
    origins: BTreeMap<(&'a str, &'a str), Origin>,
}

impl Serialize for Spans<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeSeq as _;
        let mut list = serializer.serialize_seq(None)?;
        for span in self.spans {
            let origin = &self.origins[&(span.service(), &*span.context)];
            let (attributes, data) = (parse(&span.attributes), parse(&span.data));
            list.serialize_element(&Written {
                trace_id: &span.trace_id,
                span_id: span.span_id.as_deref().unwrap_or(NO_SPAN_ID),
                operation_name: &span.name,
                references: references(span, &data),
                start_time: span.start_ns / 1000,
                duration: span.duration_ns / 1000,
                tags: tags(span, &attributes, &data, &origin.scope),
                logs: elements(&data["events"]).map(Log::of).collect(),
                process_id: &origin.process_id,
                warnings: (),
            })?;
        }
        list.end()
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Written<'a> {
    #[serde(rename = "traceID")]
    trace_id: &'a str,
    #[serde(rename = "spanID")]
    span_id: &'a str,
    operation_name: &'a str,
    references: Vec<Reference<'a>>,
    start_time: u64,
    duration: u64,
    tags: Vec<Tag<'a>>,
    logs: Vec<Log<'a>>,
    #[serde(rename = "processID")]
    process_id: &'a str,
    warnings: (),
}

#[derive(Serialize)]
struct Reference<'a> {
    #[serde(rename = "refType")]
    kind: &'static str,
    #[serde(rename = "traceID")]
    trace_id: &'a str,
    #[serde(rename = "spanID")]
    span_id: &'a str,
}

fn references<'a>(span: &'a Span, data: &'a Value) -> Vec<Reference<'a>> {
    let parent = span.parent_id.iter().map(|span_id| Reference {
        kind: "CHILD_OF",
        trace_id: &span.trace_id,
        span_id,
    });
    let links = stored::links(data).map(|link| Reference {
        kind: match text(&link["attributes"]["opentracing.ref_type"]) {
            "child_of" => "CHILD_OF",
            _ => "FOLLOWS_FROM",
        },
        trace_id: text(&link["trace_id"]),
        span_id: link["span_id"].as_str().unwrap_or(NO_SPAN_ID),
    });
    parent.chain(links).collect()
}

#[derive(Serialize)]
struct Log<'a> {
    timestamp: u64,
    fields: Vec<Tag<'a>>,
}

impl<'a> Log<'a> {
    fn of(event: &'a Value) -> Self {
        let attributes = &event["attributes"];
        let name = (event["name"].is_string() && attributes.get("event").is_none())
            .then_some(("event", &event["name"]));
        Self {
            timestamp: count(&event["time_unix_nano"]) / 1000,
            fields: Vec::from_iter(name.into_iter().chain(members(attributes)).map(Tag::of)),
        }
    }
}

#[derive(Serialize)]
struct Tag<'a> {
    key: &'a str,
    #[serde(rename = "type")]
    kind: &'static str,
    value: Cow<'a, Value>,
}

impl<'a> Tag<'a> {
    fn of((key, value): (&'a str, &'a Value)) -> Self {
        let as_text = |text: &str| Cow::Owned(Value::from(text));
        let (kind, value) = match value {
            Value::String(_) => ("string", Cow::Borrowed(value)),
            Value::Bool(_) => ("bool", Cow::Borrowed(value)),
            Value::Number(number) => match number.as_i64().map(i64::unsigned_abs) {
                Some(..=EXACT_INTEGER_MAX) => ("int64", Cow::Borrowed(value)),
                Some(_) => ("int64", as_text(&number.to_string())),
                None => ("float64", Cow::Borrowed(value)),
            },
            Value::Null => ("string", as_text("")),
            _ if let Some(base64) = wrapped(value, "$bytes") => ("binary", as_text(base64)),
            _ if let Some(name) = wrapped(value, "$double") => ("string", as_text(name)),
            _ => ("string", as_text(&value.to_string())),
        };
        Self { key, kind, value }
    }
}

/// The attributes, and the fields of the span for which Jaeger has only tags.
fn tags<'a>(span: &Span, attributes: &'a Value, data: &'a Value, scope: &'a Value) -> Vec<Tag<'a>> {
    let kind = match stored::kind(data) {
        SERVER => "server",
        CLIENT => "client",
        4 => "producer",
        5 => "consumer",
        _ => "internal",
    };
    let status = match span.status_code {
        Some(1) => "OK",
        Some(2) => "ERROR",
        _ => "",
    };
    let texts = [
        ("span.kind", kind),
        ("otel.status_code", status),
        ("otel.status_description", text(&data["status_message"])),
        ("otel.scope.name", text(&scope["name"])),
        ("otel.scope.version", text(&scope["version"])),
        ("w3c.tracestate", text(&data["trace_state"])),
    ];
    let own = |key, kind, value| Tag {
        key,
        kind,
        value: Cow::Owned(value),
    };
    let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
    let mut fields = Vec::from_iter(texts.map(|(key, text)| own(key, "string", text.into())));
    fields.extend(span.is_failed.then(|| own("error", "bool", true.into())));
    let others = members(attributes).chain(members(&scope["attributes"]));
    let others = others.filter(|(key, _)| fields.iter().all(|field| field.key != *key));
    let mut tags = Vec::from_iter(others.map(Tag::of));
    tags.append(&mut fields);
    tags
}
