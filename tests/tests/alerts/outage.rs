//! Rules while the bucket answers 503.

use serde_json::json;
use watershed_test_support::proxy::{Fault, Proxy};
use watershed_test_support::servers::{BUCKET, Seaweed};
use watershed_tests::until;

use crate::alerts::node::{Node, group, now_ms, send, states, time};

const LAG: &str = "watershed_rule_lag_seconds";
const FAILED: &str = r#"watershed_rule_evaluations_total{result="failed"}"#;

/// The first rule's window is in the hot tier. The second one also needs a trimmed event.
async fn no_alert_is_lost(retries: u32) {
    let seaweed = Seaweed::start();
    let bucket = Proxy::start(seaweed.address, |_| None).await;
    let settings = format!(
        "flush_interval = '1s'\nhot_retention = '1s'\nquery_deadline = '3s'
        [lake]\nwarehouse = 's3://{BUCKET}/alerts'\ncache = '0'\ndata_cache = '0'
        [lake.s3]\nendpoint = 'http://{}'\naccess_key_id = 'test'\nsecret_access_key = 'test'\nretries = {retries}",
        bucket.address
    );
    let node = Node::start_with(
        &settings,
        &[("FAILPOINTS", "trim::without_dedupe_window=return")],
    )
    .await;
    let event = |name, ms| {
        [json!({ "id": name, "event_type": "track", "event_name": name, "timestamp": time(ms) })]
    };
    send(&node.client, &event("Old", now_ms() - 600_000)).await;
    until("the event is trimmed", async || {
        let shards = node.client.status().await.unwrap().shards;
        shards
            .iter()
            .all(|shard| shard.trimmed_seq == shard.tail_seq)
    })
    .await;

    bucket.plan(|_| Some(Fault::Refused(503)));
    let sql = "SELECT count(*) AS value FROM events
        HAVING max(timestamp) FILTER (WHERE event_name = 'Boom') > now() - INTERVAL '2 seconds'";
    let rules = [
        json!({ "alert": "Hot", "search": "event_name:Boom", "window": "2s" }),
        json!({ "alert": "Both", "sql": sql, "window": "1h" }),
    ];
    node.apply(&group("outage", &rules)).await;
    let boom_ms = now_ms() + 2_000;
    send(&node.client, &event("Boom", boom_ms)).await;
    node.becomes("Hot", "firing").await;
    until("the other rule has waited beyond its alert", async || {
        node.server.metric(FAILED) > 3.0 && node.server.metric(LAG) > 5.0
    })
    .await;

    bucket.plan(|_| None);
    for rule in ["Hot", "Both"] {
        let history = node.history(rule, 2).await;
        assert_eq!(states(&history), ["firing", "resolved"], "{history:?}");
        assert!((boom_ms..=boom_ms + 1_000).contains(&history[0].at_ms));
    }
    let hourly = json!({ "groups": [{ "name": "outage", "interval": "1h", "rules": rules }] });
    node.client
        .alerts()
        .apply(&hourly.to_string())
        .await
        .unwrap();
    until("no rule is behind", async || node.server.metric(LAG) < 1.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_errors_lose_no_alert() {
    no_alert_is_lost(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deadlines_in_an_outage_lose_no_alert() {
    no_alert_is_lost(1_000).await;
}
