//! Shards with far more events than they remember ids.

use watershed_tests::otlp::{Exporter, spans, text};

use crate::operations::fleet::{Fleet, Node};
use crate::operations::load::{BATCH, assert_stored_once};

/// Nodes that always remember the ids of one batch, and never those of more than two.
async fn forgetful(count: usize) -> Fleet {
    let mut fleet = Fleet::new(count).await;
    for node in &mut fleet.nodes {
        node.unset("high_volume_tenants");
        node.fail_points = format!("dedupe::ids_min=return({BATCH})");
    }
    fleet
}

#[tokio::test(flavor = "multi_thread")]
async fn start_reads_a_tenth_of_the_log_and_has_the_same_state() {
    const BATCHES: u64 = 500;
    let mut fleet = forgetful(1).await;
    fleet.set("lake_catalog", "none");
    fleet.start().await;
    let node = &mut fleet.nodes[0];
    let mut random = fastrand::Rng::with_seed(1);
    let value = String::from_iter((0..60_000).map(|_| random.alphanumeric()));
    let exporter = Exporter::connect(&node.grpc()).await;
    for index in 0..BATCHES {
        let mut request = spans(index * BATCH, BATCH);
        let span = &mut request.resource_spans[0].scope_spans[0].spans[0];
        span.attributes.push(text("value", &value));
        exporter.until_taken(request).await;
    }
    let backlog = async |node: &Node| {
        let status = node.client().await.status().await;
        status.unwrap().archive_backlog_bytes
    };
    let log_bytes = backlog(node).await;
    drop(exporter);
    node.stop().await;
    node.start();
    node.ready().await;
    let read = node.read_bytes();
    eprintln!("read {read} of {log_bytes} bytes");
    assert!(read < log_bytes / 10);
    assert_eq!(backlog(node).await, log_bytes);
    let exporter = Exporter::connect(&node.grpc()).await;
    exporter
        .until_taken(spans((BATCHES - 1) * BATCH, 2 * BATCH))
        .await;
    assert_stored_once(node, BATCHES + 1).await;
}
