//! Jaeger's query API, with Jaeger UI and with the requests of Grafana and of later versions of the UI.

mod spans;

use std::process::{Child, Command, Stdio};

use opentelemetry_proto::tonic::trace::v1::TracesData;
use serde_json::{Value, json};
use watershed_tests::ports::free_port;
use watershed_tests::{browser, curl, needs, until};

use crate::reading::keyed::Node;
use spans::{ORDER, Sent, VISIT};

struct Jaeger {
    node: Node,
    sent: Sent,
}

impl Jaeger {
    async fn start() -> Self {
        let (node, sent) = (Node::start(&[]).await, Sent::recently());
        node.send("/v1/traces", &sent.order());
        node.send("/v1/traces", &sent.visit());
        let log = json!({ "event_type": "log", "event_name": "not a span", "trace_id": ORDER, "service_name": "logger" });
        node.send("/v1/native", &json!([log]));
        Self { node, sent }
    }

    fn call(&self, path: &str, query: &[(&str, &str)]) -> (u16, Value) {
        let mut url = reqwest::Url::parse(&format!("{}/jaeger/api/{path}", self.node.server.http));
        let url = url.as_mut().expect("a URL");
        url.query_pairs_mut().extend_pairs(query);
        let key = format!("Authorization: Bearer {}", self.node.key);
        let response = curl::get_with(url.as_str(), &[&key]);
        let body = serde_json::from_str(&response.body).expect(&response.body);
        (response.status, body)
    }

    fn get(&self, path: &str, query: &[(&str, &str)]) -> Value {
        let (status, body) = self.call(path, query);
        assert_eq!(status, 200, "{path} {query:?}: {body}");
        body
    }

    fn search_v3(&self, path: &str, query: &[(&str, &str)]) -> (u16, Value) {
        let range = [
            ("query.startTimeMin", "2020-01-01T00:00:00.000Z"),
            ("query.start_time_max", "2200-01-01T00:00:00+01:00"),
        ];
        self.call(path, &[&range, query].concat())
    }
}

fn each(list: &Value, member: &str) -> Value {
    let list = list.as_array().unwrap_or_else(|| panic!("{list}"));
    list.iter().map(|one| one[member].clone()).collect()
}

/// Reads OTLP's JSON with the OpenTelemetry project's types, and sorts it by service.
fn otlp(json: &Value) -> TracesData {
    let mut data: TracesData = serde_json::from_str(&json.to_string()).expect("OTLP");
    (data.resource_spans).sort_by_key(|group| format!("{:?}", group.resource));
    data
}

#[tokio::test]
async fn span_comes_back_whole_from_both_tiers_until_it_is_erased() {
    let jaeger = Jaeger::start().await;
    for tier in ["hot", "lake"] {
        let expected = json!({ "data": [jaeger.sent.classic_order()], "total": 0, "limit": 0, "offset": 0, "errors": null });
        // Upper case without leading zeros, and base64.
        for id in [ORDER, "AB", "AAAAAAAAAAAAAAAAAAAAqw=="] {
            assert_eq!(jaeger.get(&format!("traces/{id}"), &[]), expected, "{tier}");
        }
        assert_eq!(
            jaeger.get("traces", &[("service", "bank")]),
            expected,
            "{tier}"
        );
        let found = jaeger
            .search_v3("v3/traces", &[("query.serviceName", "bank")])
            .1;
        for response in [jaeger.get(&format!("v3/traces/{ORDER}"), &[]), found] {
            assert_eq!(
                otlp(&response["result"]),
                otlp(&jaeger.sent.order()),
                "{tier}"
            );
        }
        jaeger.node.erase("no such actor").await;
    }
    let both = [("traceID", ORDER), ("traceID", VISIT)];
    assert_eq!(
        each(&jaeger.get("traces", &both)["data"], "traceID"),
        json!([VISIT, ORDER])
    );
    jaeger.node.erase("bob").await;
    let response = jaeger.get("traces", &both);
    assert_eq!(each(&response["data"], "traceID"), json!([ORDER]));
    assert_eq!(
        response["errors"],
        json!([{ "msg": "trace not found", "traceID": VISIT }])
    );
    assert_eq!(
        jaeger.call(&format!("traces/{VISIT}"), &[]).1["errors"][0]["code"],
        404
    );
    assert_eq!(jaeger.call(&format!("v3/traces/{VISIT}"), &[]).0, 404);
    assert_eq!(
        each(&jaeger.get("traces", &[])["data"], "traceID"),
        json!([ORDER])
    );
    assert_eq!(jaeger.get("services", &[])["data"], json!(["bank", "shop"]));
}

#[tokio::test]
async fn search_finds_traces_by_one_span() {
    let jaeger = Jaeger::start().await;
    let after_order = (jaeger.sent.start_us + 500_000).to_string();
    let (order, visit, none) = (&[ORDER][..], &[VISIT][..], &[][..]);
    for (query, expected) in [
        (
            &[("service", ""), ("limit", "1500"), ("lookback", "1h")][..],
            &[VISIT, ORDER][..],
        ),
        (&[("limit", "1")], visit),
        (&[("start", after_order.as_str())], visit),
        (&[("end", after_order.as_str())], order),
        (&[("service", "shop"), ("operation", "POST /order")], order),
        (&[("service", "shop"), ("operation", "charge")], none),
        (&[("service", "unknown_service")], visit),
        (
            &[("minDuration", "1.5s"), ("maxDuration", "1500000µs")],
            order,
        ),
        (&[("minDuration", "1501ms")], none),
        (
            &[("tags", r#"{"error":"true","span.kind":"server"}"#)],
            order,
        ),
        (&[("tags", r#"{"error":"true","paid":"true"}"#)], none),
        (
            &[(
                "tags",
                r#"{"items":3,"paid":"true","note":"it's","host.name":"a1"}"#,
            )],
            order,
        ),
        (
            &[
                ("tag", "exception.type:Declined"),
                ("tag", "event:exception"),
                ("tag", "attempt:12"),
            ],
            order,
        ),
        (&[("tag", "attempt:1")], none),
        (
            &[
                ("tag", "otel.scope.name:http"),
                ("tag", "otel.status_code:OK"),
            ],
            order,
        ),
    ] {
        let found = each(&jaeger.get("traces", query)["data"], "traceID");
        assert_eq!(found, json!(expected), "{query:?}");
    }
    for (name, value) in [
        ("minDuration", "5"),
        ("tags", "a=b"),
        ("start", "now"),
        ("limit", "-1"),
    ] {
        let (status, body) = jaeger.call("traces", &[(name, value)]);
        assert_eq!((status, &body["errors"][0]["code"]), (400, &json!(400)));
        assert!(body["errors"][0]["msg"].as_str().unwrap().starts_with(name));
    }
    assert_eq!(
        jaeger.call("v3/trace-summaries", &[]).1["error"]["httpCode"],
        400
    );
    let query = [
        ("query.attributes", r#"{"error":"true"}"#),
        ("query.durationMin", "100ms"),
    ];
    let start_ns = jaeger.sent.start_us * 1000 + 7;
    let summary = json!({
        "traceId": ORDER, "rootServiceName": "shop", "rootOperationName": "POST /order",
        "minStartTimeUnixNano": start_ns.to_string(), "maxEndTimeUnixNano": (start_ns + 1_500_000_000).to_string(),
        "spanCount": 2, "errorSpanCount": 1, "orphanSpanCount": 0,
        "services": [
            { "name": "bank", "spanCount": 1, "errorSpanCount": 1 },
            { "name": "shop", "spanCount": 1, "errorSpanCount": 0 },
        ],
    });
    assert_eq!(
        jaeger.search_v3("v3/trace-summaries", &query).1,
        json!({ "summaries": [summary] })
    );
    let (_, newest) = jaeger.search_v3("v3/trace-summaries", &[("query.searchDepth", "1")]);
    assert_eq!(each(&newest["summaries"], "orphanSpanCount"), json!([1]));
}

#[tokio::test]
async fn names_dependencies_and_shared_span_ids() {
    let jaeger = Jaeger::start().await;
    let services = json!(["bank", "edge/proxy", "shop", "unknown_service"]);
    assert_eq!(jaeger.get("services", &[])["data"], services);
    assert_eq!(
        jaeger.get("v3/services", &[]),
        json!({ "services": services })
    );
    assert_eq!(
        jaeger.get("services/edge%2Fproxy/operations", &[])["data"],
        json!(["forward"])
    );
    let operations = json!([{ "name": "GET /", "spanKind": "server" }, { "name": "POST /order", "spanKind": "server" }, { "name": "render", "spanKind": "internal" }]);
    assert_eq!(
        jaeger.get("v3/operations", &[("service", "shop")])["operations"],
        operations
    );
    let internal = jaeger.get(
        "operations",
        &[("service", "shop"), ("spanKind", "internal")],
    );
    assert_eq!(internal["data"], json!([operations[2]]));

    let calls = |parent, child| json!({ "parent": parent, "child": child, "callCount": 1 });
    let all = json!([calls("edge/proxy", "shop"), calls("shop", "bank")]);
    assert_eq!(jaeger.get("dependencies", &[])["data"], all);
    let end_ms = (jaeger.sent.start_us / 1000 + 500).to_string();
    let earlier = jaeger.get("dependencies", &[("endTs", &end_ms), ("lookback", "1000")]);
    assert_eq!(earlier["data"], json!([all[1]]));

    let spans = &jaeger.get(&format!("traces/{VISIT}"), &[])["data"][0]["spans"];
    assert_eq!(
        each(spans, "operationName"),
        json!(["forward", "GET /", "render", "late"])
    );
    assert_ne!(spans[0]["spanID"], spans[1]["spanID"]);
    for child in [1, 2] {
        assert_eq!(
            each(&spans[child]["references"], "spanID"),
            json!([spans[child - 1]["spanID"]])
        );
    }
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

mod long {
    use super::*;

    #[tokio::test]
    async fn ui_shows_search_trace_and_dependencies() {
        let address = |flag| (flag, format!("127.0.0.1:{}", free_port()));
        let addresses = ["query.http-server", "query.grpc-server", "admin.http"].map(address);
        // Only its pages are used.
        let pages = Command::new(needs::foreign("jaeger/bin/jaeger-query"))
            .args(
                addresses
                    .iter()
                    .map(|(flag, address)| format!("--{flag}.host-port={address}")),
            )
            .arg("--query.base-path=/jaeger")
            .envs([("SPAN_STORAGE_TYPE", "memory"), ("JAEGER_DISABLED", "true")])
            .stderr(Stdio::null())
            .spawn();
        let _pages = Running(pages.expect("run `cargo xtask prepare`"));
        let (jaeger, pages) = (Jaeger::start().await, &addresses[0].1);
        until("Jaeger listens", async || {
            std::net::TcpStream::connect(pages).is_ok()
        })
        .await;
        let (node, pages) = (&jaeger.node, format!("http://{pages}"));
        let seen = browser::run("jaeger.mjs", &[&pages, &node.server.http, &node.key]);
        for (page, parts) in [
            (
                "search",
                &[
                    "shop: POST /order",
                    "2 Spans",
                    "1 Error",
                    "bank (1)",
                    "1.5s",
                ][..],
            ),
            (
                "trace",
                &[
                    "charge",
                    "card declined",
                    "exception.type",
                    "Declined",
                    "References",
                ],
            ),
        ] {
            let text = seen[page].as_str().unwrap();
            assert!(
                parts.iter().all(|part| text.contains(part)),
                "{page}: {text}"
            );
        }
        assert_eq!(seen["graph"], json!({ "services": 3, "arrows": 2 }));
        assert_eq!(seen["errors"], json!([]));
    }
}
