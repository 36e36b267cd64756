//! Shards with far more events than they remember ids.

use serde_json::json;
use watershed_tests::otlp::{Exporter, spans, text};
use watershed_tests::{answered, needs, until};

use crate::operations::fleet::{Fleet, Node};
use crate::operations::load::{BATCH, assert_stored_once, send};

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
    // SQLite reads its write-ahead log, whose size does not depend on that of the log.
    let checkpoint = "import glob, sqlite3\n\
        for file in glob.glob('shards/*.db'): sqlite3.connect(file).execute('PRAGMA wal_checkpoint(TRUNCATE)')";
    let mut python = needs::program("python3");
    python.current_dir(node.setting("data_dir"));
    assert!(python.args(["-c", checkpoint]).status().unwrap().success());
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

/// Sends all batches up to `count`, of which the earlier ones are repeats.
async fn send_all(node: &Node, count: u64) {
    for index in 0..count {
        send(node, index).await;
    }
    assert_stored_once(node, count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeat_is_recognised_over_changes_of_routing_and_leaders_and_restarts() {
    let mut fleet = forgetful(3).await;
    fleet.start().await;
    send_all(&fleet.nodes[0], 10).await;
    let cluster = fleet.nodes[0].client().await.cluster();
    for (shards, node, count) in [(3, 1, 20), (2, 2, 30), (1, 0, 40)] {
        answered(async || cluster.spread("default", shards).await).await;
        send_all(&fleet.nodes[node], count).await;
    }
    for node in 0..3 {
        fleet.nodes[node].kill();
        send_all(&fleet.nodes[(node + 1) % 3], 40).await;
        fleet.nodes[node].start();
        fleet.nodes[node].ready().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_frees_its_requests_and_the_snapshot_keeps_the_others() {
    let mut fleet = forgetful(1).await;
    fleet.set("hot_retention", "1s");
    fleet.start().await;
    let node = &mut fleet.nodes[0];
    let duplicates = async |node: &Node, actors: [&str; 2]| {
        let (client, mut counts) = (node.client().await, Vec::new());
        for actor in actors {
            let event = json!({ "id": actor, "actor_id": actor, "event_type": "track", "event_name": "Click" });
            let sent = client.send_detailed("/v1/native", event.to_string().into());
            counts.push(sent.await.unwrap().duplicates);
        }
        counts
    };
    assert_eq!(duplicates(node, ["ann", "bob"]).await, [0, 0]);
    for index in 0..5 {
        send(node, index).await;
    }
    assert_eq!(duplicates(node, ["ann", "bob"]).await, [1, 1]);
    node.cli(
        &["lake", "delete", "--tenant", "default", "--actor", "ann"],
        0,
    );
    let cluster = node.client().await.cluster();
    until("the log is purged", async || {
        let replicas = cluster.describe().await.unwrap().replicas;
        (replicas.iter()).any(|one| one.trimmed_seq > 5 * BATCH && one.purged_lsn > 0)
    })
    .await;
    node.kill();
    node.start();
    node.ready().await;
    assert_eq!(duplicates(node, ["ann", "bob"]).await, [0, 1]);
}
