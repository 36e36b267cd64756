//! The requests that usage makes to the bucket, and its response when the bucket fails.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use watershed_test_support::proxy::Fault;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{curl, number, until};

use crate::lake::world::World;

#[tokio::test(flavor = "multi_thread")]
async fn ledger_is_read_once_and_a_failing_bucket_is_reported_before_its_retries_end() {
    let (world, dir) = (World::start().await, tempfile::tempdir().expect("a folder"));
    let settings = [
        ("WATERSHED_LAKE_USAGE_INTERVAL", "1h"),
        ("WATERSHED_LAKE_S3_RETRY_TIMEOUT", "5m"),
        ("WATERSHED_QUERY_DEADLINE", "5m"),
    ];
    let node = world.node(dir.path(), &settings);
    let (client, exporter) = (node.client().await, Exporter::connect(&node.grpc).await);
    exporter.until_taken(spans(0, 10)).await;
    let archived = "SELECT count(*) FROM events WHERE _tier <> 'hot'";
    until("archiving", async || number(&client, archived).await == 10).await;

    let reads = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&reads);
    world.s3.plan(move |request| {
        let is_ledger = request.path.contains("_usage/");
        counter.fetch_add(usize::from(is_ledger), Ordering::Relaxed);
        None
    });
    let received = "SELECT CAST(sum(received_events) AS BIGINT) FROM usage(2)";
    for _ in 0..10 {
        assert_eq!(number(&client, received).await, 10);
    }
    // One for each day, and there is a third if the test runs over midnight.
    let reads = reads.load(Ordering::Relaxed);
    assert!((2..=3).contains(&reads), "{reads}");

    world.s3.plan(|_| Some(Fault::Refused(503)));
    for query in ["", "?all_tenants=true&from=2024-01-01&to=2024-12-31"] {
        let response = curl::get(&format!("{}/v1/usage{query}", node.http));
        assert!(
            response.status == 503 && response.body.contains("has served no read"),
            "{response:?}"
        );
    }
    world.calm();
    assert_eq!(curl::get(&format!("{}/v1/usage", node.http)).status, 200);
}
