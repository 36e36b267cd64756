//! Writes that touch every shard, and the check that each event is stored once.

use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{answered, number, until};

use crate::operations::fleet::Node;

/// Spans of a batch: sixteen traces of a tenant that is spread over the four shards.
pub(crate) const BATCH: u64 = 64;

/// Sends batch number `index` until it is acknowledged.
pub(crate) async fn send(node: &Node, index: u64) {
    let mut exporter = Exporter::connect(&node.grpc()).await;
    exporter.key = node.key().cloned();
    exporter.until_taken(spans(index * BATCH, BATCH)).await;
}

pub(crate) async fn archived(node: &Node) {
    let client = node.client().await;
    let hot = async || {
        client
            .query("SELECT id FROM events WHERE _tier = 'hot' LIMIT 1")
            .await
    };
    until("everything is archived", async || {
        answered(hot)
            .await
            .iter()
            .all(|batch| batch.num_rows() == 0)
    })
    .await;
}

pub(crate) async fn assert_stored_once(node: &Node, batches: u64) {
    let client = node.client().await;
    answered(async || client.query("SELECT count(*) FROM events").await).await;
    for count in ["count(*)", "count(DISTINCT span_id)"] {
        let stored = number(&client, &format!("SELECT {count} FROM events")).await;
        assert_eq!(stored.cast_unsigned(), batches * BATCH, "{count}");
    }
}
