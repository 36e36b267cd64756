//! No statement stops a node, by its complexity, its running time or its memory.

use std::fs;
use std::future::ready;
use std::time::{Duration, Instant};

use futures::{StreamExt, stream};
use serde_json::json;
use watershed_client::Error;
use watershed_tests::curl::{self, Lines};
use watershed_tests::needs;
use watershed_tests::until;

use crate::queries::node::{JSON, Node};

/// Takes minutes for one row.
const SLOW: &str = "levenshtein(repeat(id, 90000), repeat(trace_id, 9000))";

fn chain(count: usize, separator: &str, term: impl Fn(usize) -> String) -> String {
    (0..count).map(term).collect::<Vec<_>>().join(separator)
}

/// Puts `pattern` around `core` several times; `#` marks the place.
fn nested(count: usize, pattern: &str, core: &str) -> String {
    (0..count).fold(core.to_owned(), |inner, _| pattern.replace('#', &inner))
}

fn stream_url(node: &Node, parameter: &str, sql: &str) -> String {
    let encoded = sql
        .replace('+', "%2B")
        .replace('<', "%3C")
        .replace('>', "%3E")
        .replace(' ', "+");
    let every = if parameter == "sql" {
        "&every=100ms&lateness=0s"
    } else {
        ""
    };
    format!(
        "{}/v1/stream?from=earliest{every}&{parameter}={encoded}",
        node.server.http
    )
}

fn line_with(lines: &mut Lines, part: &str) -> String {
    std::iter::repeat_with(|| lines.next_line())
        .find(|line| line.contains(part))
        .expect("endless")
}

/// The number of the node's SQL threads that are running or runnable.
fn busy_threads(node: &Node) -> usize {
    let threads =
        fs::read_dir(needs::proc(&format!("{}/task", node.server.pid()))).expect("the node runs");
    let states =
        threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("stat")).ok());
    states
        .filter(|state| state.contains("(query) R") || state.contains("(stream-sql) R"))
        .count()
}

fn peak_mib(node: &Node) -> usize {
    let status = fs::read_to_string(needs::proc(&format!("{}/status", node.server.pid())))
        .expect("the node runs");
    let kib = status.lines().find_map(|line| {
        line.strip_prefix("VmHWM:")?
            .split_whitespace()
            .next()?
            .parse::<usize>()
            .ok()
    });
    kib.expect("a peak") / 1024
}

#[tokio::test]
async fn long_ordinary_statements_work() {
    let node = Node::hot(&["query_deadline=5m"]);
    node.store_numbered(4).await;
    let count = |condition: String| format!("SELECT count(*) FROM events WHERE {condition}");
    node.expect_rows(&[
        (&count(chain(2_000, " OR ", |n| format!("id = 'e{}'", n + 1))), "3"),
        (&count(chain(2_000, " OR ", |n| format!("duration_ms = {}", n + 2))), "2"),
        (&count(chain(1_000, " AND ", |n| format!("id <> 'e{}'", n + 1))), "1"),
        (&count(chain(5_000, " OR ", |_| "1=1".to_owned())), "4"),
        (&format!("SELECT {}", ["1"; 290].join("+")), "290"),
        (&format!("SELECT count(*) FROM ({})", ["SELECT 1"; 300].join(" UNION ALL ")), "300"),
        ("WITH RECURSIVE r AS (SELECT 1 n UNION ALL SELECT n + 1 FROM r WHERE n < 4) SELECT sum(n) FROM r", "10"),
        ("WITH events AS (SELECT * FROM events WHERE id > 'e0') (SELECT count(*) FROM events)", "3"),
("SELECT count(*) FROM (SELECT unnest(range(100000)), id FROM events)", "400000"),
        ("SELECT max(_seq) > 0 FROM events GROUP BY ns ORDER BY max(_seq) DESC LIMIT 100000000000", "true"),
    ]);
    let condition = vec!["1=1"; 2_300].join(" OR ");
    let response = node.post(
        "/v1/analytics/track",
        &json!({ "event": "a", "filters": [condition] }),
    );
    assert!(response.body.contains("\"value\":4"), "{response:?}");
    let mut live = Lines::open(&stream_url(&node, "sql", &count(condition)));
    assert!(line_with(&mut live, "window_start").contains("\"count(*)\":4"));
    let mut events = Lines::open(&stream_url(
        &node,
        "where",
        "upper(id) IS NOT DISTINCT FROM 'E2' AND true",
    ));
    assert!(
        line_with(&mut events, "\"e2\"")
            .matches("event_name")
            .count()
            == 1
    );
}

#[test]
fn complex_statements_are_refused_everywhere() {
    let node = Node::hot(&["query_deadline=5m"]);
    let doubling = chain(40, ", ", |n| {
        format!(
            "t{} AS (SELECT * FROM t{n} UNION ALL SELECT * FROM t{n})",
            n + 1
        )
    });
    let statements = [
        format!("SELECT 1{}", "+1".repeat(50_000)),
        format!("SELECT true{}", " OR true".repeat(20_000)),
        format!("SELECT 1{}", " UNION ALL SELECT 1".repeat(20_000)),
        format!("SELECT 1{}", " BETWEEN 1 AND 2".repeat(5_000)),
        format!("SELECT 1::INT{}", "[]".repeat(20_000)),
        format!("SELECT NULL::{}", "STRUCT<a INT, b ".repeat(5_000)),
        format!("SELECT {}", "(".repeat(20_000)),
        format!("{}SELECT 1", "EXPLAIN ".repeat(20_000)),
        format!("SELECT 1 FROM events{}", ", events".repeat(500)),
        format!("SELECT {}", nested(40, "CAST(#)", "1")),
        format!(
            "SELECT {} FROM events",
            nested(30, "coalesce(#, id)", "outcome")
        ),
        format!(
            "{} WHERE a > 0",
            nested(
                15,
                "SELECT a+a+a+a AS a FROM (#)",
                "SELECT _seq a FROM events"
            )
        ),
        format!("WITH t0 AS (SELECT 1), {doubling} SELECT * FROM t40"),
        format!(
            "SELECT 1 FROM events GROUP BY CUBE({})",
            ["id"; 40].join(",")
        ),
    ];
    node.expect_errors(
        400,
        &statements
            .each_ref()
            .map(|sql| (sql.as_str(), "too complex")),
    );
    node.expect_errors(
        400,
        &[
            (
                "SELECT arrow_cast(NULL, 'FixedSizeBinary(2000000000)')",
                "1024",
            ),
            (
                "SELECT approx_percentile_cont(_seq, 0.5, 100000000000) FROM events",
                "centroids",
            ),
        ],
    );
    let condition = format!("0<1{}", "+1".repeat(4_000));
    for response in [
        node.post(
            "/v1/analytics/track",
            &json!({ "event": "a", "filters": [condition] }),
        ),
        curl::get(&stream_url(&node, "where", &condition)),
        curl::get(&stream_url(
            &node,
            "sql",
            &format!("SELECT count(*) FROM events WHERE {condition}"),
        )),
    ] {
        assert!(
            response.status == 400 && response.body.contains("too complex"),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn slow_queries_block_neither_ingest_nor_shutdown() {
    let node = Node::hot(&[
        "query_deadline=10m",
        "query_concurrency=3",
        "drain_timeout=2m",
    ]);
    node.store_numbered(2).await;
    let body = json!({ "sql": format!("SELECT max({SLOW}) FROM events") }).to_string();
    let start = || Lines::post(&format!("{}/v1/sql", node.server.http), &[JSON], &body);
    let clients = [start(), start(), start()];
    until("another query is refused", async || {
        let response = node.sql("SELECT 1");
        response.status == 429
            && response.body.contains("query_concurrency")
            && response.header("retry-after").is_some()
    })
    .await;
    assert_eq!(
        curl::get(&format!("{}/readyz", node.server.http)).status,
        200
    );
    assert_eq!(
        node.post("/v1/track", &json!({ "event": "a", "userId": "u" }))
            .status,
        200
    );
    drop(clients);
    until("closed connections end the work", async || {
        busy_threads(&node) == 0
    })
    .await;

    let pages = node.server.metric("watershed_query_pages_total");
    let mut client = start();
    until("the query runs", async || {
        node.server.metric("watershed_query_pages_total") > pages
    })
    .await;
    let signalled = Instant::now();
    node.server.terminate();
    line_with(&mut client, "shutting down");
    assert!(node.server.ended().success());
    assert!(signalled.elapsed() < Duration::from_secs(30));
}

mod long {
    use super::*;

    #[tokio::test]
    async fn deadline_ends_all_kinds_of_work() {
        let node = Node::hot(&["query_deadline=2s"]);
        node.store_numbered(50).await;
        let condition = format!("{SLOW} > 0");
        let post = |path: &str, body: serde_json::Value| {
            Lines::post(
                &format!("{}{path}", node.server.http),
                &[JSON],
                &body.to_string(),
            )
        };
        let tables = chain(2, ", ", |n| {
            format!("(SELECT unnest(range(900000)) n{n}) t{n}")
        });
        let clients = [
            post(
                "/v1/sql",
                json!({ "sql": format!("SELECT max({SLOW}) FROM events") }),
            ),
            post(
                "/v1/sql",
                json!({ "sql": "SELECT levenshtein(repeat('a', 400000), repeat('b', 400000))" }),
            ),
            post(
                "/v1/sql",
                json!({ "sql": format!("SELECT max(n0 & n1) FROM {tables}") }),
            ),
            post(
                "/v1/analytics/track",
                json!({ "event": "a", "filters": [condition] }),
            ),
            Lines::open(&stream_url(&node, "where", &condition)),
            Lines::open(&stream_url(
                &node,
                "sql",
                &format!("SELECT max({SLOW}) FROM events"),
            )),
        ];
        for mut client in clients {
            line_with(&mut client, "longer than 2000 ms");
        }
        until("the work stops", async || busy_threads(&node) == 0).await;
    }

    #[tokio::test]
    async fn large_values_are_refused_or_computed_in_small_batches() {
        let node = Node::hot(&["query_memory=16MiB", "query_disk=0B", "query_deadline=5m"]);
        node.store_numbered(3_000).await;
        let statements = [
            "SELECT length(repeat('x', 2000000000))",
            "SELECT length(lpad('x', 2000000000))",
            "SELECT array_length(range(1, 500000000))",
            "SELECT generate_series(TIMESTAMP '2000-01-01', TIMESTAMP '2030-01-01', INTERVAL '1 second')",
            "SELECT array_repeat(array_repeat(1, 50000), 50000)",
            "SELECT array_resize([1], 500000000, 0)",
            "SELECT replace(repeat('x', 50000), 'x', repeat('y', 50000))",
            "SELECT regexp_replace(repeat('x', 50000), '', repeat('y', 50000), 'g')",
            "SELECT array_to_string(range(50000), repeat('y', 50000))",
            "SELECT array_agg(trace_id) OVER () FROM events",
            "SELECT string_agg(id, repeat('x', 1000000)) FROM events",
            "SELECT repeat(trace_id, 1000) || id FROM events ORDER BY 1",
            "WITH RECURSIVE r AS (SELECT 'x' s UNION ALL SELECT s || s FROM r) SELECT count(s) FROM r",
        ];
        node.expect_errors(429, &statements.map(|sql| (sql, "query_memory")));
        node.expect_rows(&[
        ("SELECT max(octet_length(repeat(trace_id, 10000))) FROM events", "320000"),
        ("SELECT max(octet_length(id || repeat('x', 300000))) FROM events", "300005"),
        ("SELECT max(octet_length(id || s)) FROM events, (SELECT string_agg(trace_id, '') s FROM events)", "96005"),
    ]);
        assert!(peak_mib(&node) < 600, "{} MiB", peak_mib(&node));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unread_results_and_traces_share_the_node_budget() {
        let node = Node::hot(&[
            "memory_budget=128MiB",
            "query_deadline=5m",
            "query_memory=2MiB",
        ]);
        node.store_numbered(3_000).await;
        let trace_id = "ab".repeat(16);
        let client = node.server.client().await;
        assert_eq!(
            client
                .get_trace(&trace_id)
                .await
                .expect("fits when encoded")
                .len(),
            3_000
        );
        // Each column fits into `query_memory`; together they exceed the budget.
        let columns = chain(80, ", ", |n| format!("repeat('{n:02}' || id, 200000) c{n}"));
        let wide = format!("SELECT {columns} FROM events WHERE id = 'e1000'");
        node.expect_errors(429, &[(&wide, "memory_budget")]);
        // At the limit the node refuses a new query, or closes connections that do not read.
        let closed = "watershed_connections_closed_total{reason=\"not_reading\"}";
        let sql = "SELECT repeat(a.trace_id, 16), b.id FROM events a, events b";
        let mut unread = Vec::new();
        while node.server.metric(closed) == 0.0 {
            match node.server.client().await.query_stream(sql).await {
                Ok(rows) => unread.push(rows),
                Err(error) if error.to_string().contains("memory_budget") => break,
                Err(error) => panic!("{error}"),
            }
            if unread.len() == 50 {
                // Every refusal came after the query's first rows.
                let starts = unread
                    .iter_mut()
                    .rev()
                    .map(|rows| StreamExt::take(rows, 10));
                let is_refusal = |batch: Result<_, Error>| {
                    ready(batch.is_err_and(|error| error.to_string().contains("memory_budget")))
                };
                assert!(
                    stream::iter(starts).flatten().any(is_refusal).await,
                    "unread results are not counted"
                );
                break;
            }
        }
        assert!(!unread.is_empty());
        drop(unread);
        until("the memory is released", async || {
            client.query("SELECT * FROM events").await.is_ok()
        })
        .await;
    }

    #[tokio::test]
    async fn slow_patterns_are_sliced_or_refused() {
        let node = Node::hot(&["query_deadline=5m"]);
        node.store_numbered(30).await;
        let count = |condition| format!("SELECT count(*) FROM events WHERE {condition}");
        node.expect_rows(&[
            (&count("trace_id ~ '^[ab]{32}$'"), "30"),
            (&count("'E12' ~* id"), "2"),
            (&count("'e12' NOT LIKE id || '%'"), "28"),
            (&count("repeat(id, 7) ILIKE 'E_____________'"), "10"),
            (&count("(actor_id LIKE id) IS NULL"), "30"),
        ]);
        node.expect_errors(
            400,
            &[
                (
                    &count("repeat(trace_id, 10000) ~ 'a[ab]{900}c'"),
                    "too slow",
                ),
                (
                    &count("repeat(trace_id, 10000) LIKE '%a' || repeat('_', 5000)"),
                    "too slow",
                ),
            ],
        );
    }
}
