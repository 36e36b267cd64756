//! Starts and catch-ups with a log of four times a node's memory.

use std::process::Command;
use std::time::Duration;

use watershed_test_support::walk;
use watershed_tests::otlp::{Exporter, spans, text};
use watershed_tests::{answered, needs, number, seed, until};

use crate::operations::fleet::{Fleet, Node};
use crate::operations::load::{BATCH, send};

/// The limit of a node's resident memory, which includes its program.
const MEMORY_MIB: u64 = 320;
const VALUE_BYTES: usize = 960 << 10;

async fn fleet(count: usize) -> Fleet {
    let mut fleet = Fleet::new(count).await;
    fleet.set("memory_budget", &format!("{}MiB", MEMORY_MIB / 2));
    // As if the lake were away, everything stays in the log.
    fleet.set("flush_interval", "1h");
    fleet.set("archive_bytes", "8GiB");
    fleet
}

/// Without the write-ahead logs.
pub(super) fn log_mib(node: &Node) -> u64 {
    let files = walk(format!("{}/shards", node.setting("data_dir")).as_ref());
    let logs = files
        .iter()
        .filter(|file| file.extension() == Some("db".as_ref()));
    logs.map(|file| file.metadata().expect("it exists").len())
        .sum::<u64>()
        >> 20
}

/// Sends large spans, numbered from `first`, until the log is long; returns the number after the last.
async fn fill(node: &Node, first: u64) -> u64 {
    let mut random = fastrand::Rng::with_seed(seed(1));
    let value = String::from_iter((0..VALUE_BYTES).map(|_| random.alphanumeric()));
    let (exporter, mut next) = (Exporter::connect(&node.grpc()).await, first);
    while log_mib(node) < 4 * MEMORY_MIB {
        let mut request = spans(next, 1);
        let span = &mut request.resource_spans[0].scope_spans[0].spans[0];
        span.attributes.push(text("value", &value));
        exporter.until_taken(request).await;
        next += 1;
    }
    next
}

/// Waits for a start, which may take minutes on a busy machine. It fails if the node ends or exceeds its memory.
async fn started(node: &Node) {
    let mut pace = tokio::time::interval(Duration::from_millis(100));
    while !node.log().contains("watershed is ready") {
        let peak = node.peak_memory_mib();
        assert!(peak <= MEMORY_MIB, "{peak} MiB during the start");
        pace.tick().await;
    }
}

/// The node has `stored` spans, takes more from the SDK of Python, and counts all of them.
async fn assert_serves(node: &Node, stored: u64) {
    let sent = Command::new(needs::foreign("python/bin/python"))
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/send_otlp.py"))
        .args(["grpc", &node.grpc(), "10"])
        .output()
        .expect("Python runs");
    assert!(sent.status.success(), "{sent:?}");
    let client = node.client().await;
    answered(async || client.query("SELECT count(*) FROM events").await).await;
    for (service, expected) in [("shop", stored), ("shop-grpc", 20)] {
        let sql = format!(
            "SELECT count(DISTINCT span_id) FROM events WHERE event_type = 'trace' AND service_name = '{service}'"
        );
        assert_eq!(number(&client, &sql).await.cast_unsigned(), expected);
    }
}

fn assert_bounded(nodes: &[Node]) {
    let figures = Vec::from_iter(
        nodes
            .iter()
            .map(|node| (log_mib(node), node.peak_memory_mib())),
    );
    eprintln!("MiB of log and of peak memory: {figures:?}");
    assert!(figures.iter().all(|(_, peak)| *peak <= MEMORY_MIB));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_starts_and_serves_within_its_memory() {
    let mut fleet = fleet(1).await;
    fleet.start().await;
    let stored = fill(&fleet.nodes[0], 0).await;
    fleet.nodes[0].kill();
    fleet.nodes[0].start();
    started(&fleet.nodes[0]).await;
    assert_serves(&fleet.nodes[0], stored).await;
    assert_bounded(&fleet.nodes);
}

/// The first node misses the long log. It then forms the quorum with the second, which has restarted.
async fn catch_up(mut fleet: Fleet, first: u64) {
    let stored = fill(&fleet.nodes[1], first).await;
    fleet.nodes.iter_mut().for_each(Node::kill);
    let pair = &mut fleet.nodes[..2];
    pair.iter_mut().for_each(Node::start);
    for node in &*pair {
        started(node).await;
    }
    assert_serves(&pair[0], stored).await;
    assert_bounded(pair);
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_stay_within_their_memory() {
    let mut fleet = fleet(3).await;
    fleet.start().await;
    fleet.nodes[0].kill();
    catch_up(fleet, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_behind_a_snapshot_and_leader_stay_within_their_memory() {
    let mut fleet = fleet(3).await;
    fleet.set("flush_interval", "1s");
    fleet.set("hot_retention", "1s");
    for node in &mut fleet.nodes {
        "trim::without_dedupe_window=return".clone_into(&mut node.fail_points);
    }
    fleet.start().await;
    fleet.nodes[0].kill();
    send(&fleet.nodes[1], 0).await;
    let cluster = fleet.nodes[1].client().await.cluster();
    until("both nodes have trimmed all shards", async || {
        let replicas = answered(async || cluster.describe().await).await.replicas;
        let trimmed = replicas
            .iter()
            .filter(|replica| replica.shard.is_some() && replica.purged_lsn > 0);
        trimmed.count() == 2 * 4
    })
    .await;
    fleet.set("flush_interval", "1h");
    let others = &mut fleet.nodes[1..];
    others.iter_mut().for_each(Node::kill);
    others.iter_mut().for_each(Node::start);
    others[0].ready().await;
    catch_up(fleet, BATCH).await;
}
