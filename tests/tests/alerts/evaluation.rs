//! Rules that fail or are slow, late events, and restarts.

use serde_json::json;
use watershed_test_support::assert_contains;

use crate::alerts::node::{Node, group, leak, now_ms, send, states, time};
use crate::alerts::programs::{Receiver, tanks};

#[tokio::test(flavor = "multi_thread")]
async fn failing_rule_reports_it_and_keeps_its_alerts() {
    let node = Node::start("").await;
    let sql = "SELECT 1 / (1 - count(*) % 2) AS value FROM events";
    let rules = [
        json!({ "alert": "Divides", "sql": sql, "window": "1h" }),
        leak("Leak", json!({})),
    ];
    node.apply(&group("tanks", &rules)).await;
    let limited =
        json!({ "name": "few", "interval": "1s", "limit": 2, "rules": [leak("Few", json!({}))] });
    node.apply(&json!({ "groups": [limited] }).to_string())
        .await;
    let before = node.becomes("Divides", "firing").await;

    node.toggle(&["a", "b", "c"]).await;
    let failed = node.rule("Divides", |rule| rule.health == "err").await;
    assert_contains(&failed.error, "by zero");
    assert_eq!(failed.alerts[0].fired_at_ms, before.alerts[0].fired_at_ms);
    assert_eq!(node.becomes("Leak", "firing").await.alerts.len(), 3);
    let few = node.rule("Few", |rule| rule.health == "err").await;
    assert_contains(&few.error, "more than 2 alerts");

    node.toggle(&["c"]).await;
    let history = node.history("Divides", 3).await;
    assert_eq!(states(&history), ["firing", "failed", "recovered"]);
    assert_eq!(history[1].reason, failed.error);
    assert_eq!(node.becomes("Few", "firing").await.error, "");
}

/// Starts more rules than are evaluated at once, and none of their statements would ever end.
async fn node_with_endless_rules(deadline: &str) -> Node {
    let node = Node::start(&format!("query_deadline = '{deadline}'")).await;
    node.toggle(&["even"; 2]).await;
    let sql = "SELECT max(levenshtein(repeat(id, 90000), repeat(event_name, 90000))) AS value FROM events";
    let endless =
        |number| json!({ "alert": format!("Endless{number}"), "sql": sql, "window": "1h" });
    let rules = [endless(1), endless(2), endless(3), leak("Leak", json!({}))];
    node.apply(&group("tanks", &rules)).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn query_offset_admits_late_events() {
    let node = Node::start("").await;
    for (name, offset) in [("Prompt", "0s"), ("Patient", "1h")] {
        let rules =
            [json!({ "alert": name, "search": "level:error", "by": "service", "window": "5m" })];
        let group =
            json!({ "name": name, "interval": "1s", "query_offset": offset, "rules": rules });
        node.apply(&json!({ "groups": [group] }).to_string()).await;
    }
    let events = [("current", 0), ("late", 3_600_000)].map(|(service, age_ms)| {
        let at = time(now_ms() - age_ms);
        json!({ "event_type": "log", "event_name": "log", "log_level": "error", "service_name": service, "timestamp": at })
    });
    send(&node.client, &events).await;
    for (name, expected) in [("Prompt", &["current", "late"][..]), ("Patient", &["late"])] {
        let alerts = node
            .rule(name, |rule| rule.alerts.len() >= expected.len())
            .await
            .alerts;
        let services = Vec::from_iter(alerts.iter().map(|alert| &alert.labels["service"]));
        assert_eq!(services, expected);
        for alert in &alerts {
            assert_eq!(node.events_of(&alert.link), 1, "{}", alert.link);
        }
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn slow_rules_delay_no_other_rule_and_report_it() {
        let node = node_with_endless_rules("10m").await;
        for state in ["firing", "inactive"] {
            node.toggle(&["a"]).await;
            node.becomes("Leak", state).await;
        }
        let endless = node
            .rule("Endless1", |rule| !rule.warnings.is_empty())
            .await;
        assert_eq!(endless.health, "unknown");
        assert_contains(&endless.warnings[0], "behind");
        drop(node);

        let node = node_with_endless_rules("3s").await;
        let endless = node.rule("Endless1", |rule| rule.health == "err").await;
        assert_contains(&endless.error, "deadline");
        assert_contains(&endless.warnings.join("\n"), "it is slow");
        assert_eq!(states(&node.history("Endless1", 1).await), ["failed"]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn restart_keeps_pending_times_and_announces_nothing_again() {
        let receiver = Receiver::start();
        let settings = format!(
            "alerts.destinations.hook.webhook = '{}'",
            receiver.url("hook")
        );
        let node = Node::start(&settings).await;
        let rules = [
            leak("Leak", json!({ "notify": "hook" })),
            leak("Soon", json!({ "for": "3s" })),
            leak("Late", json!({ "for": "1h" })),
        ];
        node.apply(&group("tanks", &rules)).await;
        node.toggle(&["a"]).await;
        let first = receiver.nth("hook", 0).await;
        let active_ms = node.becomes("Late", "pending").await.alerts[0].active_at_ms;
        // A later change is stored after the delivery was.
        node.history("Soon", 2).await;
        node.toggle(&["b"]).await;
        receiver.body_with("hook", "a firing, b firing").await;
        let second_ms = node.history("Soon", 3).await[2].at_ms;

        let Node { server, dir, .. } = node;
        server.kill();
        watershed_tests::until("`for` has passed", async || now_ms() > second_ms + 4000).await;
        let node = Node::start_in(dir, &[]).await;
        let history = node.history("Soon", 4).await;
        let seen = Vec::from_iter(history.iter().map(|one| (one.state.as_str(), one.at_ms)));
        let expected = [active_ms, second_ms].map(|ms| [("pending", ms), ("firing", ms + 3000)]);
        assert_eq!(seen, expected.concat());
        let late = node.rule("Late", |rule| rule.alerts.len() == 2).await;
        assert_eq!(late.alerts[0].active_at_ms, active_ms);

        node.toggle(&["a", "b"]).await;
        let last = receiver.body_with("hook", "a resolved, b resolved").await;
        assert_eq!(
            last["alerts"][0]["startsAt"],
            first["body"]["alerts"][0]["startsAt"]
        );
        // The kill may have come between a delivery and its record; the repetition then has the same key.
        let mut sent = receiver.received("hook");
        sent.dedup_by_key(|one| one["headers"]["idempotency-key"].clone());
        let sent = Vec::from_iter(sent.iter().map(|one| tanks(&one["body"])));
        assert_eq!(
            sent,
            ["a firing", "a firing, b firing", "a resolved, b resolved"]
        );
        let history = node.history("Leak", 4).await;
        assert_eq!(
            states(&history),
            ["firing", "firing", "resolved", "resolved"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_shows_the_warning_of_its_query() {
    let node = Node::start("").await;
    let nanos = format!("{}000000", now_ms());
    let point = |level: u8| json!({ "timeUnixNano": nanos, "asInt": level });
    let metric = json!({ "name": "level", "gauge": { "dataPoints": [point(1), point(2)] } });
    let body = json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": [metric] }] }] });
    assert_eq!(node.post("/v1/metrics", &body.to_string()).status, 200);
    node.apply(&group(
        "tanks",
        &[json!({ "alert": "Full", "expr": "level > 5" })],
    ))
    .await;
    let rule = node.rule("Full", |rule| !rule.warnings.is_empty()).await;
    assert_contains(&rule.warnings[0], "cannot be distinguished");
}
