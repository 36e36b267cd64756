//! The series that are computed from spans.

use serde_json::{Value, json};

use super::{Node, attributes, counter, nanos, value};

/// The web calls the cart once every ten seconds. Each tenth call fails, and is one of four that were sampled.
fn call(number: i64) -> [Value; 2] {
    let is_failed = number % 10 == 0;
    let span = |service: &str, kind: i64, ms: i64| {
        let start = nanos(10 * number);
        let span = json!({
            "traceId": format!("{number:032x}"), "spanId": format!("{kind:016x}"), "name": "add", "kind": kind,
            "parentSpanId": if kind == 2 { format!("{:016x}", 3) } else { String::new() },
            "startTimeUnixNano": start, "endTimeUnixNano": format!("{}{ms:03}000000", &start[..10]),
            "status": { "code": 2 * i64::from(is_failed) }, "traceState": if is_failed { "ot=th:c;rv:ffffffffffffff" } else { "" },
        });
        json!({ "resource": { "attributes": attributes(&[("service.name", service)]) }, "scopeSpans": [{ "spans": [span] }] })
    };
    [span("web", 3, 250), span("cart", 2, 125)]
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_give_rates_errors_durations_and_the_calls_between_services() {
    let node = Node::start(&[]);
    assert_eq!(node.data("label/__name__/values", &[]).await, json!([]));
    node.export(
        "/v1/traces",
        json!({ "resourceSpans": Vec::from_iter((1..=30).flat_map(call)) }),
    )
    .await;
    let by_status = r#"sum by (status_code) (increase(traces_spanmetrics_calls_total{span_kind="SPAN_KIND_SERVER"}[100s]))"#;
    let buckets = r#"sum by (le) (increase(traces_spanmetrics_latency_bucket{service="cart",le=~"0.064|0.128"}[5m]))"#;
    node.expect_in_both_tiers(&[
        (
            by_status,
            200,
            "{status_code=STATUS_CODE_ERROR} 4; {status_code=STATUS_CODE_UNSET} 9",
        ),
        (buckets, 300, "{le=0.064} 0; {le=0.128} 39"),
        (
            "increase(traces_service_graph_request_total[5m])",
            300,
            "{client=web,server=cart} 39",
        ),
        (
            "increase(traces_service_graph_request_failed_total[100s])",
            299,
            "{client=web,server=cart} 4",
        ),
        (
            "sum(increase(traces_service_graph_request_server_seconds_sum[20s]))",
            20,
            "{} 0.25",
        ),
        (
            "sum(increase(traces_service_graph_request_client_seconds_sum[20s]))",
            20,
            "{} 0.5",
        ),
    ])
    .await;
    let range = [
        (
            "query",
            "sum(increase(traces_spanmetrics_calls_total{service='web'}[1m]))",
        ),
        ("step", "90"),
    ];
    let range = node.data("query_range", &range).await;
    let values = range["result"][0]["values"].as_array().unwrap();
    assert_eq!(
        Vec::from_iter(values[..5].iter().map(|sample| &sample[1])),
        ["0", "6", "6", "6", "0"]
    );
    let selector = [("match[]", "traces_spanmetrics_calls_total")];
    assert_eq!(
        node.data("label/service/values", &selector).await,
        json!(["cart", "web"])
    );
    let of_graph = [(
        "match[]",
        "{__name__=~'traces_service_graph_request_(failed_)?total'}",
    )];
    assert_eq!(
        node.data("labels", &of_graph).await,
        json!(["__name__", "client", "server"])
    );
    assert_eq!(node.at("{__name__=~'.+_total'}", 300).await, "");
    let names = node.data("label/__name__/values", &[]).await;
    assert_eq!(names.as_array().unwrap().len(), 16, "{names}");

    node.send(&[counter(
        "traces.spanmetrics.calls",
        2,
        [value(300, &[], 7.0)],
    )])
    .await;
    assert_eq!(
        node.at("traces_spanmetrics_calls_total", 300).await,
        "traces_spanmetrics_calls_total{} 7"
    );
}
