//! Rules, silences and values of events that are far larger than usual.

use serde_json::{Value, json};
use watershed_test_support::assert_contains;

use crate::alerts::node::{Node, group, leak, now_ms, parsed, send, with};
use crate::alerts::programs::Receiver;

/// The budget of a container of 2 GiB.
const BUDGET: &str = "memory_budget = '1GiB'";

fn random_text(length: usize) -> String {
    String::from_iter(std::iter::repeat_with(fastrand::alphanumeric).take(length))
}

/// Kills the node after checking its memory, and starts it with these settings.
async fn restart(node: Node, settings: &str) -> Node {
    let Node { server, dir, .. } = node;
    let peak_mib = server.peak_memory_mib().unwrap();
    assert!(peak_mib < 700, "{peak_mib} MiB");
    server.kill();
    std::fs::write(dir.path().join("settings.toml"), settings).unwrap();
    Node::start_in(dir, &[]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn wide_results_and_slow_templates_stop_no_node() {
    let node = Node::start(BUDGET).await;
    let columns = String::from_iter((0..400).map(|at| format!(", 1 c{at}")));
    let sql = format!("SELECT repeat('x', 8000000) l{columns}");
    let wide = json!({ "alert": "Wide", "panel": { "query": { "sql": sql } } });
    let x = "x".repeat(64);
    let text = format!(r#"{{{{ reReplaceAll `.*[^x]|x` "x" (reReplaceAll `` "{x}" "{x}") }}}}"#);
    let slow = |name| json!({ "alert": name, "sql": "SELECT unnest(range(900)) AS n", "annotations": { "a": text.repeat(20) } });
    node.apply(&group("first", &[slow("Slow"), wide])).await;
    node.apply(&group("second", &[slow("Slower"), leak("Leak", json!({}))]))
        .await;
    assert_eq!(node.becomes("Wide", "firing").await.alerts.len(), 400);
    let is_spared = |rule: &watershed_schema::proto::RuleStatus| {
        rule.warnings.concat().contains("keeps exceeding")
    };
    let failed = node.rule("Slow", is_spared).await;
    assert_eq!(failed.health, "err");
    assert_contains(&failed.error, "more than 1000000 steps");

    let node = restart(node, BUDGET).await;
    node.toggle(&["a"]).await;
    node.becomes("Leak", "firing").await;
    let node = restart(node, "alerts.paused = true").await;
    node.toggle(&["a"]).await;
    node.client.alerts().delete("first").await.unwrap();
    let paused = node
        .rule("Leak", |rule| {
            rule.warnings.concat().contains("alerts.paused")
        })
        .await;
    assert_eq!(paused.state, "firing");
    assert!(
        !node
            .get("/metrics")
            .body
            .contains("watershed_rule_evaluations_total")
    );
    restart(node, "").await.becomes("Leak", "inactive").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silences_of_a_tenant_share_one_limit_and_one_copy() {
    let node = Node::start(BUDGET).await;
    let put = |name: &str, matchers: &str| {
        let body =
            json!({ "matchers": format!("{{{matchers}}}"), "ends_at_ms": now_ms() + 3_600_000 });
        node.post(&format!("/v1/silences/{name}"), &body.to_string())
    };
    let large = ["a=~'(.{900}){4}'"; 4].join(",");
    parsed(&put("first", &large));
    let refused = put("second", &large);
    assert_eq!(refused.status, 400);
    assert_contains(&refused.body, "limit of 16777216 bytes");
    parsed(&put("plain", "alertname='Other'"));
    let rules = |at| json!([{ "alert": format!("On{at}"), "expr": "vector(1)" }]);
    let groups =
        (0..30).map(|at| json!({ "name": at.to_string(), "interval": "2s", "rules": rules(at) }));
    node.apply(&json!({ "groups": Value::from_iter(groups) }).to_string())
        .await;
    node.becomes("On29", "firing").await;
    restart(node, BUDGET).await.becomes("On0", "firing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_values_stop_no_rule() {
    let node = Node::start("").await;
    let rules = [
        json!({ "alert": "Errors", "search": "level:>=error", "by": "service_name", "window": "1h" }),
        json!({ "alert": "New", "errors": "new", "window": "1h" }),
        json!({ "alert": "Pay", "search": "event_name:PayFailed", "window": "1h" }),
    ];
    node.apply(&group("shop", &rules)).await;
    let error = |service: &str| json!({ "id": random_text(9), "event_type": "log", "event_name": "exception", "log_level": "error", "error_type": "Broken", "error_message": "it broke", "service_name": service });
    send(&node.client, &[error("web")]).await;
    node.becomes("New", "firing").await;
    send(
        &node.client,
        &[error(&random_text(250_000)), error(&random_text(500_000))],
    )
    .await;
    send(
        &node.client,
        &Vec::from_iter((0..400).map(|_| error(&random_text(600)))),
    )
    .await;
    let has = |name: &'static str, value: &'static str| {
        move |rule: &watershed_schema::proto::RuleStatus| {
            (rule.alerts.iter()).any(|alert| alert.labels.get(name).is_some_and(|own| own == value))
        }
    };
    node.rule("Errors", has("overflow", "true")).await;
    let pay = json!({ "event_type": "track", "event_name": "PayFailed" });
    send(&node.client, &[error("payments"), pay]).await;
    assert_eq!(
        node.rule("Errors", has("service_name", "payments"))
            .await
            .health,
        "ok"
    );
    node.becomes("Pay", "firing").await;
    assert_eq!(node.history("Pay", 1).await[0].state, "firing");
    assert!(!node.server.log().contains("cannot store"));
}

#[tokio::test(flavor = "multi_thread")]
async fn group_without_space_for_its_state_still_notifies() {
    let receiver = Receiver::start();
    let url = receiver.url("hook");
    let node = Node::start(&format!(
        "alerts.destinations.hook = {{ webhook = '{url}', default = true }}"
    ))
    .await;
    node.apply(&group("tanks", &[leak("Leak", json!({}))]))
        .await;
    node.becomes("Leak", "inactive").await;
    let (objects, mut bytes) = (node.client.objects(), 256 << 10);
    while bytes > 16 {
        let put = objects
            .put("error_status", &random_text(9), 0, vec![b'x'; bytes])
            .await;
        bytes /= 1 + usize::from(put.is_err());
    }
    node.toggle(&[&random_text(400)]).await;
    receiver.nth("hook", 1).await;
    let sent = Value::from(receiver.received("hook")).to_string();
    assert_contains(&sent, r#""alertname":"Leak""#);
    assert_contains(&sent, "the state cannot be stored");
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_multiply_are_refused() {
    let node = Node::start(BUDGET).await;
    let rules = String::from_iter((0..200).map(|at| format!("  - {{alert: A{at}, expr: up}}\n")));
    let file = |shared: String| format!("groups:\n- name: g\n  {shared}\n  rules:\n{rules}");
    let many = json!({ "groups": [with(json!({ "name": "g" }), json!({ "rules": vec![json!({}); 300_000] }))] });
    for (text, limit) in [
        (
            file(format!(
                "notify: [&a {}{}]",
                "x".repeat(400_000),
                ", *a".repeat(90)
            )),
            "4194304 bytes of text",
        ),
        (
            file(format!("notify: [{}]", "x".repeat(400_000))),
            "limit 1024",
        ),
        (
            file(format!("labels: {{a: '{}'}}", "{{1}}".repeat(180_000))),
            "limit 16384",
        ),
        (many.to_string(), "has 300000 entries, limit 200"),
    ] {
        for path in ["/v1/rules/test", "/v1/rules"] {
            let response = node.post(path, &text);
            assert_eq!(response.status, 400, "{:.500}", response.body);
            assert_contains(&response.body, limit);
        }
    }
    assert!(node.server.peak_memory_mib().unwrap() < 300);
}
