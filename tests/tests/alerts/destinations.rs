//! The destinations that get an alert, and when: retries, repetitions, silences and tenants.

use serde_json::json;
use watershed_test_support::assert_contains;
use watershed_tests::ports::free_port;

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
