//! Deletions reach the states of alerts, their transitions, their series and the control log.

use std::io::Read as _;
use std::path::Path;

use serde_json::json;
use watershed_client::Deletion;
use watershed_tests::{number, until};

use crate::alerts::node::{Node, group, labels, now_ms, send, series, states, write};

const SECRET: &str = "private-to-ann";

/// Two alerts that quote the events of `SECRET`, and an alert of `bob`.
async fn node_with_alerts() -> Node {
    let node = Node::start("").await;
    let by_person =
        "SELECT DISTINCT person_id, person.mail AS mail FROM events WHERE person_id IS NOT NULL";
    let rules = [
        json!({ "alert": "Person", "sql": by_person, "window": "1h", "keep_firing_for": "1h", "annotations": { "a": "{{ $labels.mail }}" } }),
        json!({ "alert": "New", "errors": "new", "window": "1h" }),
    ];
    let identify = |id: &str| json!({ "event_type": "track", "event_name": "identify", "actor_id": id, "traits": { "mail": format!("{id}@shop.example") } });
    let exception = json!({ "event_type": "log", "event_name": "exception", "actor_id": SECRET, "error_type": "Broken", "error_message": SECRET });
    send(
        &node.client,
        &[identify(SECRET), identify("bob"), exception],
    )
    .await;
    node.apply(&group("people", &rules)).await;
    node.history("Person", 2).await;
    node.history("New", 1).await;
    assert!(node.get("/v1/rules").body.contains(SECRET));
    node
}

/// The rows that have the secret in any text that rules write.
async fn rows_with_secret(node: &Node) -> i64 {
    let sql = format!(
        "SELECT count(*) FROM events WHERE concat(actor_id, labels, attributes, data) LIKE '%{SECRET}%'"
    );
    number(&node.client, &sql).await
}

#[tokio::test(flavor = "multi_thread")]
async fn person_leaves_states_transitions_and_series() {
    let node = node_with_alerts().await;
    node.client.delete(Deletion::Person(SECRET)).await.unwrap();
    assert!(!node.get("/v1/rules").body.contains(SECRET));
    assert_eq!(
        states(&node.history("New", 2).await),
        ["firing", "resolved"]
    );
    assert_eq!(
        states(&node.history("Person", 2).await),
        ["firing", "resolved"]
    );
    assert_eq!(rows_with_secret(&node).await, 0);
    let alerts = node.becomes("Person", "firing").await.alerts;
    assert_eq!(
        Vec::from_iter(alerts.iter().map(|one| &one.annotations["a"])),
        ["bob@shop.example"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_of_a_tenant_waits_for_the_writes_of_its_rules() {
    let node = Node::start_with("", &[("FAILPOINTS", "alerts::store_delay_ms=return(4000)")]).await;
    let level = labels(&[("__name__", "level"), ("tank", SECRET)]);
    write(
        &node.server.http,
        &[series(&level, now_ms() - 1000, 0, &[Some(1.0)])],
    );
    node.apply(&group(
        "tanks",
        &[json!({ "record": "copy", "expr": "level" })],
    ))
    .await;
    // The rule is behind, so its next write has just begun.
    until("it has recorded", async || {
        rows_with_secret(&node).await > 1
    })
    .await;
    node.client.delete(Deletion::All).await.unwrap();
    let deleted_ms = now_ms();
    node.rule("copy", |rule| rule.evaluated_at_ms > deleted_ms)
        .await;
    assert_eq!(rows_with_secret(&node).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_is_not_written_again_by_its_rules() {
    let node = node_with_alerts().await;
    let level = labels(&[("__name__", "level"), ("tank", SECRET)]);
    write(
        &node.server.http,
        &[series(&level, now_ms() - 1000, 0, &[Some(1.0)])],
    );
    let rules = [
        json!({ "record": "copy", "expr": "level" }),
        json!({ "alert": "Full", "expr": "copy" }),
    ];
    node.apply(&group("tanks", &rules)).await;
    node.history("Full", 1).await;
    node.client.delete(Deletion::All).await.unwrap();
    let deleted_ms = now_ms();
    for name in ["Person", "New", "Full"] {
        assert_eq!(node.history(name, 1).await[0].state, "resolved");
    }
    node.rule("copy", |rule| rule.evaluated_at_ms > deleted_ms)
        .await;
    assert_eq!(rows_with_secret(&node).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn text_and_search_leave_alerts_that_keep_firing() {
    let node = Node::start("").await;
    let line = |message: &str| json!({ "event_type": "log", "event_name": "line", "log_message": message });
    let messages = [&format!("key {SECRET}!"), "key of-the-search", "harmless"];
    send(&node.client, &messages.map(line)).await;
    let sql = "SELECT DISTINCT log_message FROM events WHERE event_name = 'line'";
    let rule = json!({ "alert": "Line", "sql": sql, "window": "1h", "keep_firing_for": "1h" });
    node.apply(&group("lines", &[rule])).await;
    node.history("Line", 3).await;
    assert!(rows_with_secret(&node).await > 0);

    let (from_us, to_us) = (None, None);
    let text = Deletion::Text {
        text: SECRET,
        from_us,
        to_us,
    };
    node.client.delete(text).await.unwrap();
    let search = Deletion::Matching {
        search: "OF-the-search",
        from_us: 0,
        to_us: now_ms() * 1000,
    };
    node.client.delete(search).await.unwrap();
    let (deleted_ms, shown) = (now_ms(), node.get("/v1/rules").body);
    assert!(
        !shown.contains(SECRET) && !shown.contains("of-the-search"),
        "{shown}"
    );
    let rule = node
        .rule("Line", |rule| rule.evaluated_at_ms > deleted_ms)
        .await;
    let labels = rule.alerts.iter().map(|alert| &alert.labels["log_message"]);
    assert_eq!(Vec::from_iter(labels), ["harmless"]);
    assert_eq!(rows_with_secret(&node).await, 0);
}

/// Whether a file has the secret, also within frames of zstd.
fn holds_secret(file: &Path) -> bool {
    let bytes = std::fs::read(file).unwrap_or_default();
    let has = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(SECRET);
    let mut frames = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(b"\x28\xb5\x2f\xfd"));
    has(&bytes)
        || frames.any(|at| {
            let (mut frame, mut plain) = (
                zstd::Decoder::new(&bytes[at..]).unwrap().single_frame(),
                Vec::new(),
            );
            frame.read_to_end(&mut plain).ok();
            has(&plain)
        })
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn person_leaves_the_control_log() {
        let node = node_with_alerts().await;
        let files = ["control.db", "control.db-wal"]
            .map(|name| node.dir.path().join("data/shards").join(name));
        let is_held = || files.iter().any(|file| holds_secret(file));
        assert!(is_held());
        node.client.delete(Deletion::Person(SECRET)).await.unwrap();
        node.history("Person", 2).await;
        until("the control log is overwritten", async || !is_held()).await;
    }
}
