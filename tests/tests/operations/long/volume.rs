//! Faults, an erasure and a replay on three nodes whose logs are twice their memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::json;
use watershed_client::{Client, Filter, Start};
use watershed_test_support::proxy::Proxy;
use watershed_test_support::servers::{BUCKET, Seaweed};
use watershed_tests::otlp::{Exporter, spans, text};
use watershed_tests::{answered, number, seed};

use super::large_log::log_mib;
use crate::operations::fleet::{Fleet, Node};

const MEMORY_MIB: u64 = 1_024;
const LOG_MIB: u64 = 2_048;
/// More than the window of LZ4, so that the log stores each copy.
const VALUE_BYTES: usize = 200 << 10;

/// Senders of spans with consecutive numbers.
struct Load {
    exporter: Exporter,
    next: AtomicU64,
    is_over: AtomicBool,
}

impl Load {
    async fn send(&self, count: u64, value: &str) {
        let mut request = spans(self.next.fetch_add(count, Ordering::Relaxed), count);
        for span in &mut request.resource_spans[0].scope_spans[0].spans {
            span.attributes.push(text("value", value));
        }
        self.exporter.until_taken(request).await;
    }

    async fn send_single_events(self: Arc<Self>) {
        let mut pace = tokio::time::interval(Duration::from_millis(200));
        while !self.is_over.load(Ordering::Relaxed) {
            tokio::join!(self.send(1, ""), self.send(1, ""), pace.tick());
        }
    }
}

async fn fleet(bucket: &Proxy) -> Fleet {
    let mut fleet = Fleet::new(3).await;
    fleet.set("memory_budget", &format!("{}MiB", MEMORY_MIB / 2));
    fleet.set("lake_warehouse", &format!("s3://{BUCKET}/volume"));
    fleet.set("lake_s3_endpoint", &format!("http://{}", bucket.address));
    fleet.set("lake_s3_region", "us-east-1");
    fleet.set("lake_s3_access_key_id", "test");
    fleet.set("lake_s3_secret_access_key", "test");
    fleet.set("lake_compaction", "false");
    for node in &mut fleet.nodes {
        node.unset("high_volume_tenants");
    }
    fleet.start().await;
    fleet
}

/// Waits for as long as the test may take, while the nodes stay within their memory.
async fn reach(nodes: &[Node], what: &str, is_done: impl AsyncFn() -> bool) {
    let (mut pace, start) = (
        tokio::time::interval(Duration::from_secs(1)),
        Instant::now(),
    );
    loop {
        let peaks = Vec::from_iter(nodes.iter().map(Node::peak_memory_mib));
        assert!(
            peaks.iter().all(|peak| *peak <= MEMORY_MIB),
            "{what}: {peaks:?} MiB"
        );
        if is_done().await {
            return eprintln!("{what} after {:.0?}, {peaks:?} MiB", start.elapsed());
        }
        pace.tick().await;
    }
}

async fn terms(client: &Client) -> BTreeMap<Option<u32>, u64> {
    let replicas = answered(async || client.cluster().describe().await)
        .await
        .replicas;
    replicas.iter().map(|one| (one.shard, one.term)).collect()
}

/// Reads from the start until it has the spans before `end`. None comes twice, and no other event comes.
async fn replay(client: &Client, end: u64) {
    let mut events = client
        .follow_filter(Filter::default())
        .start(Start::Earliest)
        .events();
    let (mut seen, mut left) = (std::collections::BTreeSet::new(), end);
    while left > 0 {
        let event = events.next().await.expect("no end").expect("no gap").event;
        let number = u64::from_str_radix(event.span_id(), 16).expect("a span") - 1;
        assert!(seen.insert(number), "span {number} came twice");
        left -= u64::from(number < end);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_with_a_long_log_lose_no_event_and_no_healthy_leader() {
    let seaweed = Seaweed::start();
    let mut bucket = Proxy::start(seaweed.address, |_| None).await;
    let mut fleet = fleet(&bucket).await;
    let nodes = &mut fleet.nodes;
    let client = nodes[0].client().await;
    let person = json!({ "actor_id": "ann", "event_type": "track", "event_name": "Click" });
    client
        .send_detailed("/v1/native", person.to_string().into())
        .await
        .unwrap();
    crate::operations::load::archived(&nodes[0]).await;
    let load = Arc::new(Load {
        exporter: Exporter::connect(&nodes[0].grpc()).await,
        next: AtomicU64::new(0),
        is_over: AtomicBool::new(false),
    });
    let singles = tokio::spawn(Arc::clone(&load).send_single_events());

    bucket.close().await;
    let mut random = fastrand::Rng::with_seed(seed(1));
    let value = String::from_iter((0..VALUE_BYTES).map(|_| random.alphanumeric()));
    while log_mib(&nodes[0]) < LOG_MIB + 64 {
        load.send(4, &value).await;
    }
    for (place, loses_disk) in [(1, false), (2, true)] {
        reach(nodes, "long logs", async || {
            nodes.iter().all(|node| log_mib(node) >= LOG_MIB)
        })
        .await;
        nodes[place].kill();
        if loses_disk {
            std::fs::remove_dir_all(nodes[place].setting("data_dir")).unwrap();
        }
        nodes[place].start();
        let node = &nodes[place];
        reach(nodes, "back", async || {
            node.log().contains("watershed is ready") && log_mib(node) >= LOG_MIB
        })
        .await;
    }
    bucket.open().await;
    reach(nodes, "archived", async || {
        client.status().await.unwrap().archive_backlog_bytes < 1 << 20
    })
    .await;
    nodes[0].settled().await;

    let before = terms(&client).await;
    nodes[0].cli(&["lake", "delete", "--tenant=default", "--actor=ann"], 0);
    let shrunk = reach(nodes, "shrunk", async || {
        nodes.iter().all(|node| log_mib(node) < 64)
    });
    tokio::join!(shrunk, replay(&client, load.next.load(Ordering::Relaxed)));
    assert_eq!(terms(&client).await, before);

    load.is_over.store(true, Ordering::Relaxed);
    singles.await.unwrap();
    for count in ["count(*)", "count(DISTINCT span_id)"] {
        let stored = number(&client, &format!("SELECT {count} FROM events")).await;
        assert_eq!(stored.cast_unsigned(), load.next.load(Ordering::Relaxed));
    }
    reach(nodes, "counted", async || true).await;
}
