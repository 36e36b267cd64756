//! Writes, queries and streams continue while one node hangs.

use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use watershed_client::{Filter, Start};
use watershed_tests::curl::Lines;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{number, until};

use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::{BATCH, assert_stored_once};

/// Three seconds, and an allowance for a debug build on a busy machine.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// Covers the election and the controller's first steps after it.
const LOAD: Duration = Duration::from_secs(4);

/// Writes and queries through all `nodes` at once, without retries, and follows the events.
async fn use_without_errors(nodes: &[&Node], batches: &mut u64, fault: impl FnOnce()) {
    let mut stream = nodes[0]
        .client()
        .await
        .subscribe(Filter::default(), Start::Earliest);
    let (mut followed, mut longest) = (0, Duration::ZERO);
    let mut pace = tokio::time::interval(Duration::from_millis(400));
    fault();
    let end = Instant::now() + LOAD;
    while Instant::now() < end {
        pace.tick().await;
        let began = Instant::now();
        let requests = nodes.iter().zip(*batches..).map(async |(node, batch)| {
            let (exporter, client) = (Exporter::connect(&node.grpc()).await, node.client().await);
            let write = exporter.traces(spans(batch * BATCH, BATCH));
            tokio::join!(write, number(&client, "SELECT count(*) FROM events"))
                .0
                .expect("acknowledged");
        });
        *batches += futures::future::join_all(requests).await.len() as u64;
        while followed < *batches * BATCH {
            let item = tokio::time::timeout(DELAY_MAX, stream.try_next())
                .await
                .expect("the stream continues");
            followed += item.expect("no error").expect("no end").events.len() as u64;
        }
        longest = longest.max(began.elapsed());
    }
    eprintln!("longest delay: {longest:?}");
    assert!(longest < DELAY_MAX, "{longest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_nodes_fail_no_request() {
    let (fleet, mut batches) = (Fleet::running(3).await, 0);
    for (index, frozen) in fleet.nodes.iter().enumerate() {
        let others = [1, 2].map(|step| &fleet.nodes[(index + step) % 3]);
        use_without_errors(&others, &mut batches, || frozen.signal("STOP")).await;
        frozen.signal("CONT");
        others[0].settled().await;
    }
    assert_stored_once(&fleet.nodes[2], batches).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_disk_fails_no_request() {
    let (mut fleet, mut batches) = (Fleet::new(3).await, 0);
    let switch = fleet.path("hang");
    fleet.nodes[0].fail_points = format!("store::hang_while_exists=return({switch})");
    fleet.start().await;
    let (sick, healthy) = (&fleet.nodes[0], &fleet.nodes[1]);
    use_without_errors(&[sick, healthy], &mut batches, || {
        std::fs::write(&switch, "").expect("written");
    })
    .await;
    until("it is unready", async || sick.get("/readyz").status == 503).await;
    assert_contains(&sick.get("/readyz").body, "is full or hangs");
    assert_contains(&sick.log(), "writes wait for the disk: asking node");
    std::fs::remove_file(&switch).expect("removed");
    until("it is ready", async || sick.get("/readyz").status == 200).await;
    assert_stored_once(sick, batches).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_of_a_node_that_is_cut_off_end() {
    let fleet = Fleet::running(3).await;
    let mut stream = Lines::open(&fleet.nodes[0].url("/v1/stream"));
    while !stream.next_line().contains("subscribed") {}
    for other in &fleet.nodes[1..] {
        other.signal("STOP");
    }
    let began = Instant::now();
    while !stream.next_line().contains("resume elsewhere") {}
    eprintln!("longest delay: {:?}", began.elapsed());
    assert!(began.elapsed() < DELAY_MAX);
}
