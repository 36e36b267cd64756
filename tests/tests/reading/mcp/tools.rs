//! The results of the tools, and their continuation when they are cut.

use serde_json::{Value, json};

use super::{TRACE, succeed};
use crate::reading::keyed::Node;

/// The rows and the marking of one result, with the quotes that the message adds.
const RESPONSE_BYTES_MAX: usize = 22 << 10;

/// All rows of a call, following its notes. Returns them and the number of calls.
fn follow(node: &Node, tool: &str, mut arguments: Value) -> (Vec<Value>, usize) {
    let mut rows = Vec::new();
    for calls in 1..100 {
        let outcome = succeed(node, tool, &arguments);
        assert!(
            outcome.bytes < RESPONSE_BYTES_MAX,
            "{tool}: {}",
            outcome.bytes
        );
        rows.extend(outcome.rows.iter().cloned());
        match (outcome.next("offset"), outcome.next("after")) {
            (Some(offset), _) => {
                arguments["offset"] = json!(offset.parse::<u32>().expect("a number"));
            }
            (_, Some(after)) => arguments["after"] = json!(after),
            _ => return (rows, calls),
        }
    }
    panic!("{tool} does not end");
}

#[tokio::test]
async fn cut_results_continue_without_a_gap() {
    let node = Node::start(&[]).await;
    let names = Vec::from_iter((0..150).map(|n| format!("e{n:03}")));
    let event = |name: &String| json!({ "event_type": "log", "event_name": name, "trace_id": TRACE, "session_id": "s", "log_message": "long ".repeat(200) });
    node.send("/v1/native", &names.iter().map(event).collect());
    for (tool, arguments) in [
        ("search", json!({ "limit": 1000 })),
        ("search", json!({ "limit": 30 })),
        ("session", json!({ "session_id": "s", "limit": 1000 })),
        ("trace", json!({ "trace_id": TRACE, "limit": 1000 })),
    ] {
        let (rows, calls) = follow(&node, tool, arguments);
        let mut found = Vec::from_iter(rows.iter().filter_map(|row| row["event_name"].as_str()));
        found.sort_unstable();
        assert!(
            found == names && calls > 3,
            "{tool}, {calls} calls: {found:?}"
        );
    }
    let sql = "SELECT log_message FROM events";
    let short = succeed(&node, "sql", &json!({ "sql": sql, "limit": 2 }));
    assert!(
        short.texts("log_message")[1].ends_with("long …[+700 bytes]"),
        "{short:?}"
    );
    assert!(
        short.notes.contains("text_bytes") && short.notes.contains("OFFSET 2."),
        "{short:?}"
    );
    let whole = succeed(
        &node,
        "sql",
        &json!({ "sql": format!("{sql} LIMIT 2"), "limit": 2, "text_bytes": 1000 }),
    );
    assert_eq!(
        whole.texts("log_message"),
        ["long ".repeat(200), "long ".repeat(200)]
    );
    assert!(whole.notes.starts_with("\nRows: 2\n"), "{whole:?}");
    let large = succeed(
        &node,
        "sql",
        &json!({ "sql": "SELECT range(1, 10000) AS list" }),
    );
    assert!(
        large.texts("_start_of_large_row")[0].starts_with("{\"list\":[1,2,"),
        "{large:?}"
    );
    let (columns, _) = follow(&node, "describe", json!({ "topic": "columns" }));
    assert!(
        columns.contains(&json!(["ns", "text", "tenant"])),
        "{columns:?}"
    );
    assert!(columns.iter().any(|column| column[0] == "person_id"));
}

#[tokio::test]
async fn describe_has_the_tenants_fields_and_its_examples_run() {
    let node = Node::start(&[]).await;
    assert!(
        succeed(&node, "describe", &json!({}))
            .notes
            .contains("Nothing matches")
    );
    let span = json!({ "event_type": "trace", "event_name": "pay", "service_name": "cart", "attributes": { "payment.method": "card" } });
    let point = json!({ "event_type": "metric", "event_name": "queue", "metric_name": "queue", "metric_value": 7 });
    node.send("/v1/native", &span);
    node.send("/v1/native", &json!(vec![point; 500]));
    let overview = succeed(&node, "describe", &json!({}));
    assert_eq!(overview.texts("event_type"), ["metric", "trace"]);
    assert_eq!(overview.rows[1]["service_names"], json!(["cart"]));
    for line in [
        json!(["service_name", "text", "service or worker name", ["cart"]]),
        json!(["attributes.payment.method", ["card"]]),
    ] {
        assert!(overview.rows.contains(&line), "{overview:?}");
    }
    assert!(!overview.rows.iter().any(|row| row[0] == "geo_city"));
    let (searches, functions) = overview.notes.split_once("\nSQL ").unwrap();
    let examples = |text: &str| {
        let lines = text
            .lines()
            .filter_map(|line| line.strip_prefix("  ")?.split_once("    "));
        Vec::from_iter(
            lines
                .flat_map(|(examples, _)| examples.split("  "))
                .map(str::to_owned),
        )
    };
    let (searches, functions) = (examples(searches), examples(functions));
    assert!(
        searches.len() > 10 && functions.len() > 8,
        "{searches:?} {functions:?}"
    );
    for query in searches {
        succeed(&node, "search", &json!({ "query": query }));
    }
    for function in functions {
        succeed(
            &node,
            "sql",
            &json!({ "sql": format!("SELECT {function} FROM events") }),
        );
    }
    assert!(
        succeed(&node, "describe", &json!({ "topic": "functions" }))
            .notes
            .contains(" json_get ")
    );
    let metrics = succeed(&node, "describe", &json!({ "topic": "metrics" }));
    assert!(
        metrics.texts("name").contains(&"queue".to_owned()),
        "{metrics:?}"
    );
    let instant = succeed(&node, "promql", &json!({ "expression": "2 * queue" }));
    assert_eq!(instant.rows[0]["value"][1], "14", "{instant:?}");
    let range = succeed(
        &node,
        "promql",
        &json!({ "expression": "vector(1)", "since": "1h" }),
    );
    assert_eq!(
        range.rows[0]["values"].as_array().unwrap().len(),
        21,
        "{range:?}"
    );
}

#[tokio::test]
async fn compare_finds_values_numbers_and_absence_in_a_sample() {
    let node = Node::start(&[]).await;
    let event = |n: u32| {
        let is_failed = n.is_multiple_of(30);
        json!({
            "event_type": "trace", "event_name": "pay", "outcome": is_failed.then_some("error"), "host_name": format!("h{}", n % 7),
            "actor_id": (!is_failed || n.is_multiple_of(300)).then_some("u"), "span_id": n.to_string(),
            "attributes": { "region": if is_failed || n % 5 == 1 { "eu" } else { "us" }, "items": n % 97 + 70 * u32::from(is_failed) },
        })
    };
    node.send("/v1/native", &(0..3000).map(event).collect());
    let outcome = succeed(
        &node,
        "compare",
        &json!({ "query": "event_name:pay", "selection": "outcome:error" }),
    );
    assert_eq!(
        outcome.texts("field"),
        ["actor_id", "attributes.region", "attributes.items"]
    );
    assert_eq!(
        outcome.rows[0],
        json!({ "field": "actor_id", "value": null, "selected": 0.9, "others": 0.0, "significant": true })
    );
    assert_eq!(outcome.rows[1]["value"], "eu");
    let range = outcome.rows[2]["value"].as_str().unwrap();
    let low = range.trim_start_matches("≥ ").split(' ').next().unwrap();
    assert!(low.parse::<u32>().unwrap() >= 70, "{range}");
    assert!(
        outcome
            .notes
            .contains("100 events are selected and 2900 are not; 6"),
        "{outcome:?}"
    );
}

#[tokio::test]
async fn funnel_leads_to_the_error_and_its_stack() {
    let node = Node::start(&[]).await;
    let stack =
        "Traceback (most recent call last):\n  File \"pay.py\", line 5, in charge\n    charge()\n"
            .repeat(9)
            + "Declined: no";
    for actor in ["ann", "bob", "cy"] {
        node.send(
            "/v1/native",
            &json!({ "event_type": "track", "event_name": "Cart", "actor_id": actor }),
        );
    }
    let failure = json!({ "event_type": "log", "event_name": "a", "actor_id": "cy", "error_type": "Declined", "error_stack": stack, "trace_id": TRACE });
    let paid = |actor| json!({ "event_type": "track", "event_name": "Paid", "actor_id": actor });
    node.send("/v1/native", &json!([paid("ann"), paid("bob"), failure]));
    let steps = json!([{ "event": "Cart", "query": "-actor_id:ann" }, { "event": "Paid" }]);
    let funnel = succeed(&node, "funnel", &json!({ "steps": steps }));
    assert_eq!(
        [&funnel.rows[0]["actors"], &funnel.rows[1]["actors"]],
        [2, 1]
    );
    let why = succeed(&node, "funnel", &json!({ "steps": steps, "why": 2 }));
    assert!(
        why.texts("label")[0].contains("Declined") && why.texts("trace_id") == [TRACE],
        "{why:?}"
    );
    let fingerprint = succeed(&node, "errors", &json!({}))
        .texts("fingerprint")
        .remove(0);
    let group = succeed(&node, "errors", &json!({ "fingerprint": fingerprint }));
    assert_eq!(group.texts("error_stack"), [stack]);
    let found = succeed(
        &node,
        "search",
        &json!({ "query": format!("error_fingerprint:{fingerprint}") }),
    );
    assert_eq!(found.texts("actor_id"), ["cy"]);
}
