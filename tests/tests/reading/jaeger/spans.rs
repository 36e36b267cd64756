//! Two traces as OTLP, and one of them as the classic API returns it.

use serde_json::{Value, json};

/// Has every kind of field and value.
pub(super) const ORDER: &str = "000000000000000000000000000000ab";
/// Starts a second later. All of its spans are Bob's, two share an id, and one has neither its
/// parent nor a service.
pub(super) const VISIT: &str = "5b8efff798038103d269b633813fc60c";

pub(super) struct Sent {
    pub(super) start_us: i64,
}

fn attribute(key: &str, kind: &str, value: impl Into<Value>) -> Value {
    json!({ "key": key, "value": { kind: value.into() } })
}

fn text(key: &str, value: &str) -> Value {
    attribute(key, "stringValue", value)
}

fn id(number: u8) -> String {
    format!("{number:016x}")
}

fn group(resource: &[Value], spans: &[Value]) -> Value {
    let scope = json!({ "name": "http", "version": "1.2" });
    json!({ "resource": { "attributes": resource }, "scopeSpans": [{ "scope": scope, "spans": spans }] })
}

impl Sent {
    pub(super) fn recently() -> Self {
        let start_us = (chrono::Utc::now().timestamp() - 60) * 1_000_000;
        Self { start_us }
    }

    fn nanos(&self, ms: i64) -> String {
        (self.start_us * 1000 + ms * 1_000_000 + 7).to_string()
    }

    pub(super) fn order(&self) -> Value {
        let attributes = [
            attribute("big", "intValue", i64::MAX.to_string()),
            attribute("digest", "bytesValue", "AQI="),
            attribute("items", "intValue", "3"),
            attribute(
                "list",
                "arrayValue",
                json!({ "values": [{ "stringValue": "a" }] }),
            ),
            attribute("map", "kvlistValue", json!({ "values": [text("k", "v")] })),
            text("note", "it's"),
            attribute("paid", "boolValue", true),
            attribute("total", "doubleValue", 2.0),
        ];
        let root = json!({
            "traceId": ORDER, "spanId": id(1), "name": "POST /order", "kind": 2, "flags": 1, "traceState": "a=b",
            "startTimeUnixNano": self.nanos(0), "endTimeUnixNano": self.nanos(1500),
            "attributes": attributes, "droppedAttributesCount": 2, "status": { "code": 1 },
        });
        let fields = [
            attribute("attempt", "intValue", "12"),
            text("exception.type", "Declined"),
        ];
        let child = json!({
            "traceId": ORDER, "spanId": id(2), "parentSpanId": id(1), "name": "charge", "kind": 2,
            "startTimeUnixNano": self.nanos(10), "endTimeUnixNano": self.nanos(210),
            "events": [{ "timeUnixNano": self.nanos(20), "name": "exception", "attributes": fields }],
            "links": [{ "traceId": VISIT, "spanId": id(3), "attributes": [text("why", "retry")] }],
            "status": { "code": 2, "message": "card declined" },
        });
        json!({ "resourceSpans": [
            group(&[text("host.name", "a1"), text("service.name", "shop")], &[root]),
            group(&[text("service.name", "bank")], &[child]),
        ] })
    }

    pub(super) fn classic_order(&self) -> Value {
        let tag = |key, kind, value: Value| json!({ "key": key, "type": kind, "value": value });
        let text = |key, value: &str| tag(key, "string", value.into());
        let (name, version) = (
            text("otel.scope.name", "http"),
            text("otel.scope.version", "1.2"),
        );
        let root = json!({
            "traceID": ORDER, "spanID": id(1), "operationName": "POST /order", "references": [],
            "startTime": self.start_us, "duration": 1_500_000, "logs": [], "processID": "p2", "warnings": null,
            "tags": [
                tag("big", "int64", json!("9223372036854775807")), tag("digest", "binary", json!("AQI=")),
                tag("items", "int64", json!(3)), text("list", r#"["a"]"#), text("map", r#"{"k":"v"}"#),
                text("note", "it's"), tag("paid", "bool", json!(true)), tag("total", "float64", json!(2.0)),
                text("span.kind", "server"), text("otel.status_code", "OK"), name, version, text("w3c.tracestate", "a=b"),
            ],
        });
        let fields = [
            text("event", "exception"),
            tag("attempt", "int64", json!(12)),
            text("exception.type", "Declined"),
        ];
        let child = json!({
            "traceID": ORDER, "spanID": id(2), "operationName": "charge",
            "references": [
                { "refType": "CHILD_OF", "traceID": ORDER, "spanID": id(1) },
                { "refType": "FOLLOWS_FROM", "traceID": VISIT, "spanID": id(3) },
            ],
            "startTime": self.start_us + 10_000, "duration": 200_000, "processID": "p1", "warnings": null,
            "logs": [{ "timestamp": self.start_us + 20_000, "fields": fields }],
            "tags": [
                text("span.kind", "server"), text("otel.status_code", "ERROR"), text("otel.status_description", "card declined"),
                name, version, tag("error", "bool", json!(true)),
            ],
        });
        let processes = json!({
            "p1": { "serviceName": "bank", "tags": [] },
            "p2": { "serviceName": "shop", "tags": [text("host.name", "a1")] },
        });
        json!({ "traceID": ORDER, "spans": [root, child], "processes": processes, "warnings": null })
    }

    pub(super) fn visit(&self) -> Value {
        let span = |name, kind: u8, own, parent: Option<u8>, start_ms| {
            json!({
                "traceId": VISIT, "spanId": id(own), "parentSpanId": parent.map(id).unwrap_or_default(), "name": name, "kind": kind,
                "startTimeUnixNano": self.nanos(start_ms), "endTimeUnixNano": self.nanos(1050),
                "attributes": [text("user.id", "bob"), text("db.system", "redis")],
            })
        };
        let of_shop = [
            span("GET /", 2, 3, None, 1010),
            span("render", 1, 4, Some(3), 1020),
        ];
        json!({ "resourceSpans": [
            group(&[text("service.name", "edge/proxy")], &[span("forward", 3, 3, None, 1000)]),
            group(&[text("service.name", "shop")], &of_shop),
            group(&[], &[span("late", 0, 5, Some(9), 1030)]),
        ] })
    }
}
