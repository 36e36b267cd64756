//! A cluster without a lake whose disks are full, and the two ways out by a rolling restart.

use tonic::Code;
use watershed_tests::disk::{BATCH, SmallDisk, large};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{answered, curl, number, until};

use crate::operations::fleet::{Fleet, Node, assert_contains};

async fn count(node: &Node) -> u64 {
    let (client, sql) = (node.client().await, "SELECT count(span_id) FROM events");
    answered(async || client.query(sql).await).await;
    number(&client, sql).await.cast_unsigned()
}

/// Returns the cluster, its disks and the number of acknowledged spans.
async fn filled() -> (Fleet, Vec<SmallDisk>, u64) {
    let mut fleet = Fleet::new(3).await;
    fleet.set("lake_catalog", "none");
    fleet.set("high_volume_tenants", "");
    let mut disks = Vec::new();
    for node in &mut fleet.nodes {
        node.unset("lake_warehouse");
        disks.push(SmallDisk::mount(node.setting("data_dir")));
    }
    fleet.start().await;
    let (exporter, mut sent) = (Exporter::connect(&fleet.nodes[0].grpc()).await, 0);
    loop {
        match exporter.traces(large(sent)).await {
            Ok(_) => sent += BATCH,
            Err(refused) if refused.code() == Code::ResourceExhausted => break,
            Err(_) => {}
        }
        assert!(sent < 10_000, "the disk never fills up");
    }
    (fleet, disks, sent)
}

/// Restarts the nodes as a StatefulSet does: the last first, and only while all are ready.
async fn roll(fleet: &mut Fleet) {
    for index in (0..3).rev() {
        for node in &fleet.nodes {
            node.probed().await;
        }
        fleet.nodes[index].stop().await;
        fleet.nodes[index].start();
    }
    fleet.nodes[0].probed().await;
}

async fn add_lake(fleet: &mut Fleet) {
    fleet.set("lake_catalog", "auto");
    fleet.set("lake_warehouse", &format!("file://{}", fleet.path("lake")));
    roll(fleet).await;
    let client = fleet.nodes[0].client().await;
    until("everything is archived", async || {
        let shards = answered(async || client.status().await).await.shards;
        shards.iter().all(|one| one.archived_seq == one.tail_seq)
    })
    .await;
}

async fn send_one(node: &Node, number: u64) {
    let exporter = Exporter::connect(&node.grpc()).await;
    until("writes are accepted", async || {
        exporter.traces(spans(number, 1)).await.is_ok()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_cluster_stays_ready_and_takes_a_lake() {
    let (mut fleet, _disks, sent) = filled().await;
    let is_full = |node: &&Node| node.get("/readyz").body.contains("a disk is full");
    let full = fleet.nodes.iter().find(is_full).expect("a full node");
    assert_contains(&full.cli(&["status"], 0), "a disk is full");
    assert_contains(&full.cli(&["doctor"], 0), "a disk is full");
    assert_contains(
        &full.get("/metrics").body,
        "watershed_disk_full{shard=\"0\"} 1",
    );
    for node in &fleet.nodes {
        assert_eq!(node.get("/readyz").status, 200);
        assert_eq!(count(node).await, sent);
        let event = br#"{"event":"late","userId":"a"}"#;
        let refused = curl::post(
            &node.url("/v1/track"),
            &["content-type: application/json"],
            event,
        );
        assert_eq!(refused.status, 429);
        assert_contains(&refused.body, "is full");
    }
    add_lake(&mut fleet).await;
    send_one(&fleet.nodes[0], sent).await;
    assert_eq!(count(&fleet.nodes[1]).await, sent + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_cluster_takes_a_size_limit_and_later_a_lake() {
    let (mut fleet, _disks, sent) = filled().await;
    fleet.set("hot_max_size", "8MiB");
    roll(&mut fleet).await;
    for node in &fleet.nodes {
        let client = node.client().await;
        until("the files shrink", async || {
            let shards = answered(async || client.status().await).await.shards;
            shards.iter().map(|one| one.hot_bytes).sum::<u64>() < 12 << 20
        })
        .await;
    }
    send_one(&fleet.nodes[0], sent).await;
    let left = count(&fleet.nodes[0]).await;
    assert!((800..=1_200).contains(&left), "{left} spans of 8 KiB");
    add_lake(&mut fleet).await;
    for node in &fleet.nodes {
        assert_eq!(count(node).await, left);
    }
}
