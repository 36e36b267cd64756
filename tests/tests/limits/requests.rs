//! Requests whose work before or after their query is a product of its inputs.

use std::process::Command;

use serde_json::{Value, json};
use watershed_test_support::assert_contains;
use watershed_test_support::node::Node;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{curl, until};

use crate::limits::{JSON, memory, post, start};

/// The budget of a container of 2 GiB.
const SETTINGS: [&str; 2] = ["memory_budget=1GiB", "pg_addr=127.0.0.1:0"];

fn panel(node: &Node, sql: &str, display: &str) -> Value {
    let request = json!({ "panels": [{ "query": { "sql": sql }, "display": display }], "from": "2000-01-01" });
    let response = post(node, "/v1/panels", &[JSON], request.to_string().as_bytes());
    serde_json::from_str(&response.body).unwrap()
}

async fn assert_small(node: &Node, peak_mib_max: u64) {
    let peak_mib = node.peak_memory_mib().unwrap();
    assert!(peak_mib < peak_mib_max, "{peak_mib} MiB");
    until("the memory is returned", async || {
        memory(node, "queries") == 0
    })
    .await;
}

#[tokio::test]
async fn panels_convert_their_results_within_limits() {
    let (_dir, node) = start(&SETTINGS);
    Exporter::connect(&node.grpc)
        .await
        .until_taken(spans(0, 20_000))
        .await;
    let all = panel(&node, "SELECT * FROM events", "lines");
    assert_eq!(
        all["data"]["series"].as_array().map(Vec::len),
        Some(200),
        "{all:.500}"
    );
    assert_contains(
        &all["data"]["warnings"].to_string(),
        "only the largest 200 of",
    );
    let columns = String::from_iter((0..400).map(|at| format!(", 1 c{at}")));
    let structs = "SELECT array_repeat(named_struct('a', true), 5000000) l";
    for (sql, display, limit) in [
        (
            &*format!("SELECT repeat('x', 8000000) l{columns}"),
            "lines",
            "128.0 MiB, which is the limit",
        ),
        (structs, "table", "16777216 bytes"),
    ] {
        assert_contains(&panel(&node, sql, display)["error"].to_string(), limit);
    }
    let named = format!(
        "SELECT array_repeat(named_struct('{}', true), 5000000)",
        "a".repeat(1000)
    );
    let response = post(
        &node,
        "/v1/sql",
        &[JSON],
        json!({ "sql": named }).to_string().as_bytes(),
    );
    assert_contains(&response.body, "memory");
    assert_small(&node, 600).await;
}

/// Twenty histograms with 30 000 bounds and 120 attributes each.
pub(crate) fn histograms() -> Value {
    let now_ns = chrono::Utc::now()
        .timestamp_nanos_opt()
        .unwrap()
        .to_string();
    let point = |number: usize| {
        let attributes = (0..120).map(
            |at| json!({ "key": format!("k{at}"), "value": { "stringValue": number.to_string() } }),
        );
        json!({
            "timeUnixNano": now_ns, "count": 30_001, "sum": 1, "attributes": Value::from_iter(attributes),
            "explicitBounds": Value::from_iter(0..30_000), "bucketCounts": vec![1; 30_001],
        })
    };
    let histogram =
        json!({ "aggregationTemporality": 2, "dataPoints": Value::from_iter((0..20).map(point)) });
    json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": [{ "name": "page.load", "histogram": histogram }] }] }] })
}

#[tokio::test]
async fn listings_refuse_many_series_and_large_selectors_early() {
    let (_dir, node) = start(&[&SETTINGS[..], &["promql.series_max=10000"]].concat());
    let sent = post(
        &node,
        "/v1/metrics",
        &[JSON],
        histograms().to_string().as_bytes(),
    );
    assert_eq!((sent.status, &*sent.body), (200, "{}"));
    let listed = curl::get(&format!(
        "{}/prometheus/api/v1/series?match%5B%5D=page_load_bucket",
        node.http
    ));
    assert_eq!(listed.status, 422, "{:.500}", listed.body);
    assert_contains(&listed.body, "too many series");
    let selector = format!("match[]={{{}}}", ["a=~'(.{900}){4}'"; 4].join(","));
    let many = post(
        &node,
        "/prometheus/api/v1/series",
        &[],
        vec![selector; 100].join("&").as_bytes(),
    );
    assert_eq!(many.status, 400);
    assert_contains(&many.body, "limit of 16777216 bytes");
    assert_small(&node, 500).await;
}

#[tokio::test]
async fn postgres_inserts_no_more_than_its_limit() {
    let (dir, node) = start(&SETTINGS);
    let run = |sql: String| {
        let file = dir.path().join("statement.sql");
        std::fs::write(&file, sql).unwrap();
        let url = format!(
            "postgresql://{}@{}/default",
            "u".repeat(8_000),
            node.postgres()
        );
        let mut psql = Command::new("/usr/lib/postgresql/15/bin/psql");
        let output = psql
            .env_clear()
            .args(["-XAt", &url, "--file"])
            .arg(file)
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    assert_eq!(run("SELECT length(user)".to_owned()), "63\n");
    let array = format!("1 = ANY('{{{}1}}')", "1,".repeat(15_000));
    for (element, count) in [
        ("user", 100_000),
        ("col_description(1, 1)", 30_000),
        (&array, 30),
    ] {
        let sql = format!("SELECT 'a' IN ({})", vec![element; count].join(","));
        assert_contains(&run(sql), "more than 8388608 bytes");
    }
    assert_small(&node, 700).await;
}
