//! Queries that spare the catalog, and queries that do without the lake.

#![allow(clippy::unwrap_used, reason = "tests")]

mod outage;
mod sharing;

use serde_json::{Value, json};
use watershed_client::Client;
use watershed_test_support::servers::BUCKET;
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{answered, until};

use crate::lake::world::World;

type Setting = (&'static str, &'static str);

const TRIMS: [Setting; 2] = [
    ("FAILPOINTS", "trim::without_dedupe_window=return"),
    ("WATERSHED_HOT_RETENTION", "1s"),
];

/// Each request is archived at once, and no table gets too old.
fn settings(world: &World, more: &[Setting]) -> Vec<Setting> {
    let ours: &[Setting] = &[
        ("WATERSHED_FLUSH_INTERVAL", "1h"),
        ("WATERSHED_ARCHIVE_ROWS", "1"),
        ("WATERSHED_LAKE_DIR", ""),
        ("WATERSHED_LAKE_CATALOG", "rest"),
        ("WATERSHED_LAKE_COMPACTION", "false"),
        (
            "WATERSHED_LAKE_URI",
            format!("http://{}", world.rest.address).leak(),
        ),
        (
            "WATERSHED_LAKE_WAREHOUSE",
            format!("s3://{BUCKET}/rest").leak(),
        ),
        (
            "WATERSHED_LAKE_S3_ENDPOINT",
            format!("http://{}", world.s3.address).leak(),
        ),
        ("WATERSHED_LAKE_S3_REGION", "us-east-1"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
    ];
    [ours, more].concat()
}

/// An event of the actor with the same id, this many minutes from now.
fn event(id: &str, minutes: i64) -> Value {
    let time = chrono::Utc::now() + chrono::Duration::minutes(minutes);
    json!({ "id": id, "actor_id": id, "event_type": "track", "event_name": "Click", "timestamp": time.to_rfc3339() })
}

async fn client(node: &Server, tenant: &str) -> Client {
    node.client().await.with_tenant(tenant).unwrap()
}

async fn send(node: &Server, tenant: &str, events: &[Value]) {
    let (client, body) = (
        client(node, tenant).await,
        serde_json::to_vec(events).unwrap(),
    );
    let sent = answered(async || client.send("/v1/native", body.clone()).await).await;
    sent.check().unwrap();
}

fn nodes(cluster: &Cluster) -> Vec<&Server> {
    cluster.nodes.iter().flatten().collect()
}

/// Waits until all events are archived, and perhaps trimmed, without a query.
async fn archived(nodes: &[&Server], is_trimmed: bool) {
    for node in nodes {
        let client = node.client().await;
        until("the events have moved", async || {
            let shards = answered(async || client.status().await).await.shards;
            shards.iter().all(|one| {
                one.tail_seq
                    == if is_trimmed {
                        one.trimmed_seq
                    } else {
                        one.archived_seq
                    }
            })
        })
        .await;
    }
}
