//! The destinations that get an alert, and when: retries, repetitions, silences and tenants.

use serde_json::json;
use watershed_test_support::assert_contains;
use watershed_tests::ports::free_port;
use watershed_tests::until;

use crate::alerts::node::{Node, group, leak, now_ms, parsed, transitions};
use crate::alerts::programs::{Receiver, tanks};

#[tokio::test(flavor = "multi_thread")]
async fn failing_destinations_are_retried_and_show_no_secret() {
    let receiver = Receiver::start();
    let closed = format!("127.0.0.1:{}", free_port());
    let mut settings = format!(
        "log = 'info,watershed=debug'\n[alerts]\nalertmanagers = ['http://user:secret-of-url@{closed}']\n\
         smtp_url = 'smtp://{closed}'\nsmtp_from = 'a@example.com'\nsmtp_user = 'a'\nsmtp_password = 'secret-of-mail'\n\
         destinations.mail = {{ email = ['secret-person@example.com'], default = true }}\n\
         destinations.closed = {{ slack = 'http://{closed}/secret-of-path', default = true }}\n"
    );
    for name in ["broken", "flaky", "moved", "silent", "working"] {
        let url = receiver.url(&format!("{name}/secret-of-path?key=secret-of-query"));
        let members = format!("webhook = '{url}', token = 'secret-of-token', default = true");
        settings += &format!("destinations.{name} = {{ {members} }}\n");
    }
    let node = Node::start(&settings).await;
    node.apply(&group("tanks", &[leak("Leak", json!({}))]))
        .await;
    node.toggle(&["a"]).await;

    let sent = receiver.nth("working", 0).await;
    assert_eq!(sent["headers"]["authorization"], "Bearer secret-of-token");
    let (first, third) = (
        receiver.nth("flaky", 0).await,
        receiver.nth("flaky", 2).await,
    );
    let key = |request: &serde_json::Value| request["headers"]["idempotency-key"].clone();
    assert!(key(&first).is_string() && key(&first) == key(&third));
    let failures = [
        "Alertmanager 1 fails: cannot connect",
        "broken fails: status 500",
        "closed fails: cannot connect",
        "mail fails: cannot connect",
        "moved fails: status 307 Temporary Redirect, and redirects are not followed",
    ];
    node.rule("Leak", |rule| {
        let all = rule.warnings.join("\n");
        failures.iter().all(|one| all.contains(one)) && !all.contains("flaky")
    })
    .await;

    node.toggle(&["a"]).await;
    for (name, index) in [("working", 1), ("flaky", 3)] {
        let last = receiver.nth(name, index).await;
        assert_eq!(tanks(&last["body"]), "a resolved");
        assert!(key(&last) != key(&sent) && key(&last) != key(&first));
    }
    assert_eq!(receiver.received("elsewhere").len(), 0);

    assert_contains(&node.server.log(), "cannot send a notification");
    let paths = [
        "/v1/rules",
        "/prometheus/api/v1/rules",
        "/v1/status",
        "/metrics",
    ];
    let mut shown = Vec::from(paths.map(|path| node.get(path).body));
    shown.push(format!("{:?}", transitions(&node.client).await));
    // A tenant does not learn the addresses either.
    assert!(!shown.concat().contains("secret-") && !shown.concat().contains(&closed));
    let file = node.dir.path().join("settings.toml");
    let (printed, _) = node
        .server
        .cli(&["config", "--config", file.to_str().unwrap()]);
    assert_contains(&printed, "working");
    for text in [printed, node.server.log()] {
        assert!(!text.contains("secret-of"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn firing_alerts_are_repeated_unless_silenced() {
    let receiver = Receiver::start();
    let settings = format!(
        "[alerts]\nrepeat_interval = '1s'\ndestinations.hook = {{ webhook = '{}', default = true }}",
        receiver.url("hook")
    );
    let node = Node::start(&settings).await;
    let silence = |name: &str, matchers: &str, ends_at_ms: i64| {
        let body = json!({ "matchers": matchers, "ends_at_ms": ends_at_ms });
        node.post(&format!("/v1/silences/{name}"), &body.to_string())
    };
    let hour_ms = now_ms() + 3_600_000;
    let stored = parsed(&silence(
        "noon",
        "{alertname='Leak', resource_id=~'b|c'}",
        hour_ms,
    ));
    assert_contains(&silence("bad", "{resource_id=}", hour_ms).body, "matchers:");
    parsed(&silence("over", "{resource_id='a'}", now_ms()));
    node.apply(&group("tanks", &[leak("Leak", json!({}))]))
        .await;
    node.toggle(&["a", "b", "c"]).await;
    let (first, again) = (receiver.nth("hook", 0).await, receiver.nth("hook", 1).await);
    assert_eq!(
        [&first, &again].map(|one| tanks(&one["body"])),
        ["a firing"; 2]
    );
    for (pointer, is_same) in [
        ("/body/alerts/0/startsAt", true),
        ("/headers/idempotency-key", false),
    ] {
        assert_eq!(first.pointer(pointer) == again.pointer(pointer), is_same);
    }
    let alerts = node.becomes("Leak", "firing").await.alerts;
    assert_eq!(
        Vec::from_iter(alerts.iter().map(|one| one.is_silenced)),
        [false, true, true]
    );

    // An alert that ends while it is silenced is never sent.
    node.toggle(&["c"]).await;
    node.history("Leak", 4).await;
    parsed(&node.post(
        &format!("/v1/silences/noon/delete?version={}", stored["version"]),
        "",
    ));
    receiver.body_with("hook", "a firing, b firing").await;

    // The end of an alert that was sent is not held back.
    parsed(&silence("all", "{alertname='Leak'}", hour_ms));
    node.toggle(&["a"]).await;
    receiver.body_with("hook", "a resolved").await;
    let mut sent = Vec::from_iter(
        receiver
            .received("hook")
            .iter()
            .map(|one| tanks(&one["body"])),
    );
    sent.dedup();
    assert_eq!(sent, ["a firing", "a firing, b firing", "a resolved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_reach_only_their_own_destinations() {
    let receiver = Receiver::start();
    let destinations = [
        ("ops", "default = true"),
        ("acme", "default = true, tenants = ['acme']"),
        ("shared", "tenants = ['*']"),
    ];
    let settings = String::from_iter(destinations.map(|(name, more)| {
        let url = receiver.url(name);
        format!("alerts.destinations.{name} = {{ webhook = '{url}', {more} }}\n")
    }));
    let node = Node::start(&settings).await;
    let acme = node.client.clone().with_tenant("acme").unwrap().alerts();
    assert_eq!(acme.list().await.unwrap().destinations, ["acme", "shared"]);
    let file = |notify: &[&str]| {
        let rule = json!({ "alert": "On", "expr": "vector(1)", "notify": notify });
        group(&format!("to {}", notify.len()), &[rule])
    };
    let refusal = async |name: &str| {
        let error = acme.apply(&file(&[name])).await.unwrap_err();
        error.to_string().replace(name, "NAME")
    };
    let unknown = refusal("missing").await;
    assert_contains(&unknown, "notify: \"NAME\" is not one of the destinations");
    for name in ["ops", &receiver.url("ops")] {
        assert_eq!(refusal(name).await, unknown);
    }

    acme.apply(&file(&[])).await.unwrap();
    acme.apply(&file(&["shared"])).await.unwrap();
    for name in ["acme", "shared"] {
        receiver.nth(name, 0).await;
    }
    node.apply(&file(&[])).await;
    receiver.nth("ops", 0).await;
    for (name, tenant) in [("ops", "default"), ("acme", "acme"), ("shared", "acme")] {
        let all = receiver.received(name).into_iter();
        let tenants = all.map(|mut one| one["body"]["commonLabels"]["watershed_tenant"].take());
        assert_eq!(Vec::from_iter(tenants), [tenant]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_recipients_block_no_other() {
    let receiver = Receiver::start();
    let settings = format!(
        "[alerts]\nsmtp_url = 'smtp+plain://{}'\nsmtp_from = 'alerts@shop.example'\n\
         destinations.mail = {{ email = ['ann@a.example', 'gone@a.example', 'greylisted@a.example', 'bob@a.example'], default = true }}",
        receiver.address("plain")
    );
    let node = Node::start(&settings).await;
    node.apply(&group("tanks", &[leak("Leak", json!({}))]))
        .await;
    node.toggle(&["a"]).await;
    node.rule("Leak", |rule| {
        rule.warnings.concat().contains("refuses 1 of 4 recipients")
    })
    .await;
    assert_eq!(receiver.nth("mail", 1).await["greeting"], "shop.example");
    let recipients = receiver
        .received("mail")
        .into_iter()
        .map(|mut mail| mail["recipients"].take());
    let expected = [
        json!(["ann@a.example", "bob@a.example"]),
        json!(["greylisted@a.example"]),
    ];
    assert_eq!(Vec::from_iter(recipients), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn chats_get_short_messages_and_their_pause_holds_for_all_rules() {
    let receiver = Receiver::start();
    let url = receiver.url("limited");
    let node = Node::start(&format!(
        "alerts.destinations.chat = {{ slack = '{url}', default = true }}"
    ))
    .await;
    let tanks = Vec::from_iter((0..12).map(|tank| format!("{tank}{}", "&".repeat(40 * tank))));
    node.toggle(&Vec::from_iter(tanks.iter().map(String::as_str)))
        .await;
    let more = json!({ "annotations": { "summary": "{{ $labels.resource_id }} leaks" } });
    for name in ["One", "Two", "Three"] {
        node.apply(&group(name, &[leak(name, more.clone())])).await;
    }
    receiver.nth("limited", 3).await;
    let all = receiver.received("limited");
    let seconds = |at: usize| all[at]["seconds"].as_f64().unwrap();
    assert!(seconds(1) - seconds(0) >= 4.0, "{all:?}");
    for text in all.iter().map(|one| one["body"]["text"].as_str().unwrap()) {
        assert!(text.len() <= 2_000 && text.ends_with(" more"), "{text}");
        assert_contains(text, "resource_id: 0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_rule_is_an_alert_for_its_destinations() {
    let receiver = Receiver::start();
    let node = Node::start(&format!(
        "alerts.destinations.hook.webhook = '{}'",
        receiver.url("hook")
    ))
    .await;
    let sql = "SELECT 1 / (1 - count(*) % 2) AS value FROM events";
    let rule = json!({ "alert": "Divides", "sql": sql, "window": "1h", "above": 5, "notify": "hook", "labels": { "team": "water" } });
    node.apply(&group("tanks", &[rule])).await;
    for (index, status, unhealthy) in [(0, "firing", 1.0), (1, "resolved", 0.0)] {
        node.toggle(&["a"]).await;
        let alert = receiver.nth("hook", index).await["body"]["alerts"][0].take();
        let labels = json!({ "alertname": "RuleUnhealthy", "group": "tanks", "rule": "Divides", "team": "water", "watershed_tenant": "default" });
        assert_eq!(
            (&alert["status"], &alert["labels"]),
            (&json!(status), &labels)
        );
        assert_contains(&alert["annotations"]["summary"].to_string(), "by zero");
        until("the metric", async || {
            node.server.metric("watershed_rules_unhealthy") == unhealthy
        })
        .await;
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn rule_that_falls_behind_is_an_alert_for_its_destinations() {
        let receiver = Receiver::start();
        let hook = format!(
            "alerts.destinations.hook = {{ webhook = '{}', default = true }}",
            receiver.url("hook")
        );
        let node = Node::start(&format!("query_deadline = '10m'\n{hook}")).await;
        node.toggle(&["a"]).await;
        let sql = "SELECT max(levenshtein(repeat(id, 90000), repeat(event_name, 90000))) AS value FROM events";
        node.apply(&group(
            "tanks",
            &[json!({ "alert": "Endless", "sql": sql, "window": "1h" })],
        ))
        .await;
        until("it is late", async || {
            node.server.metric("watershed_rule_lag_seconds") > 40.0
        })
        .await;
        let body = receiver.nth("hook", 0).await["body"].take();
        assert_eq!(body["commonLabels"]["rule"], "Endless");
        assert_contains(&body["commonAnnotations"].to_string(), "behind");
    }
}
