//! A damaged replica reports it, and heals from the others.

use std::net::TcpStream;
use std::path::{Path, PathBuf};

use watershed_client::{Client, ReplicaStatus};
use watershed_tests::damage::{self, BEYOND_MEMORY, flip, flip_text, ids, marker, wal};
use watershed_tests::{answered, until};

use crate::operations::fleet::{Fleet, Node, assert_contains};

const COPIED: &str = "was copied again from the others";
const NO_LEADER: &str = "no leader to copy from";

/// Three nodes with one shard, which archive nothing.
async fn fleet() -> Fleet {
    let mut fleet = Fleet::new(3).await;
    fleet.set("flush_interval", "1h");
    fleet.set("shards", "1");
    fleet.nodes.iter_mut().for_each(Node::start);
    for node in &fleet.nodes {
        node.probed().await;
    }
    let cluster = fleet.nodes[0].client().await.cluster();
    until("a settled cluster", async || {
        let now = answered(async || cluster.describe().await).await;
        let is_whole = |replica: &ReplicaStatus| replica.voters.len() == 3;
        now.next_step.is_empty() && now.replicas.iter().all(is_whole)
    })
    .await;
    fleet
}

fn file(node: &Node, name: &str) -> PathBuf {
    Path::new(&node.setting("data_dir"))
        .join("shards")
        .join(name)
}

/// The shard's leader, and the term in which it leads.
async fn leader(fleet: &Fleet, asked: usize) -> (usize, u64) {
    let (client, mut shard) = (fleet.nodes[asked].client().await, None);
    until("the shard has a leader", async || {
        shard = client.status().await.expect("a status").shards.pop();
        shard.as_ref().is_some_and(|shard| shard.leader_node > 0)
    })
    .await;
    let shard = shard.expect("was waited for");
    let now = client.cluster().describe().await.expect("a description");
    let node = now.nodes.iter().find(|node| node.node == shard.leader_node);
    let address = &node.expect("a member").address;
    let is_it = |node: &Node| node.setting("cluster_addr") == *address;
    (
        fleet.nodes.iter().position(is_it).expect("one of them"),
        shard.term,
    )
}

async fn damage_request(node: &Node, request: u64) {
    let has_flipped = async || flip_text(&file(node, "shard-0.db"), &marker(request));
    until("the replica has the request", has_flipped).await;
}

async fn until_readyz(node: &Node, text: &str) {
    let is_listening = || TcpStream::connect(node.setting("http_addr")).is_ok();
    until(text, async || {
        is_listening() && node.get("/readyz").body.contains(text)
    })
    .await;
}

async fn assert_stored(node: &Node, requests: u64) {
    let stored = damage::stored(&node.client().await).await;
    assert_eq!(stored, Vec::from_iter(ids(0..requests)));
}

/// Waits until the node has healed, and checks all places that report it.
async fn assert_healed(node: &Node, other: &Node, finding: &str) {
    until_readyz(node, COPIED).await;
    let reports = [
        node.log(),
        node.get("/readyz").body,
        node.cli(&["doctor"], 0),
        other.cli(&["cluster", "status"], 0),
    ];
    for report in reports {
        assert_contains(&report, finding);
    }
    let metrics = node.get("/metrics").body;
    assert_contains(&metrics, "\nwatershed_hot_damage_total 1\n");
    assert_contains(&metrics, "\nwatershed_hot_damaged_replicas 1\n");
}

/// Three small requests, which only the files hold after the large ones. Returns the number of all.
async fn fill(client: &Client) -> u64 {
    damage::send(client, 0..3).await;
    damage::send_large(client, 3..3 + BEYOND_MEMORY).await;
    3 + BEYOND_MEMORY
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_with_a_bad_frame_elects_no_lagging_one() {
    let mut fleet = fleet().await;
    let [whole, damaged, lagging] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    damage::send(&whole.client().await, 0..5).await;
    lagging.kill();
    damage::send(&whole.client().await, 5..55).await;
    whole.kill();
    damaged.kill();
    let log = wal(&file(damaged, "shard-0.db"));
    flip(&log, std::fs::read(&log).expect("it exists").len() / 4);
    assert_contains(&damaged.cli(&["doctor"], 1), "shard-0.db-wal is damaged");
    damaged.start();
    lagging.start();
    until_readyz(damaged, NO_LEADER).await;
    until_readyz(lagging, "no contact with a leader of shard 0").await;
    // It remembers that across a restart.
    damaged.kill();
    damaged.start();
    until_readyz(damaged, NO_LEADER).await;

    whole.start();
    for node in [&*whole, &*damaged, &*lagging] {
        node.probed().await;
        assert_stored(node, 55).await;
    }
    assert_healed(damaged, lagging, "shard-0.db-wal is damaged: frame").await;
    assert!(file(damaged, "damaged/shard-0.db-wal").exists());
    whole.kill();
    damage::send(&damaged.client().await, 55..56).await;
    assert_stored(damaged, 56).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_and_leader_heal_while_their_queries_succeed() {
    let mut fleet = fleet().await;
    let requests = fill(&fleet.nodes[0].client().await).await;
    let (first, term) = leader(&fleet, 0).await;
    let [follower, third] = [1, 2].map(|next| (first + next) % 3);
    for index in [follower, first] {
        let node = &fleet.nodes[index];
        damage_request(node, 1).await;
        let rows = node.client().await.query("SELECT id FROM events").await;
        let rows = rows.expect("another replica has them");
        let count: usize = rows.iter().map(|batch| batch.num_rows()).sum();
        assert_eq!(count, ids(0..requests).count());
        let finding = "shard-0.db is damaged: the checksum of entry";
        assert_healed(node, &fleet.nodes[third], finding).await;
    }
    assert!(leader(&fleet, third).await.1 > term);
    fleet.nodes[third].kill();
    damage::send(&fleet.nodes[first].client().await, requests..requests + 1).await;
    assert_stored(&fleet.nodes[follower], requests + 1).await;
    fleet.nodes[third].start();
    fleet.nodes[third].probed().await;
    // A deletion archives everything first.
    let delete = ["lake", "delete", "--tenant", "default", "--actor", "none"];
    fleet.nodes[first].cli(&delete, 0);
    assert_stored(&fleet.nodes[first], requests + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_meets_damage_while_it_feeds_a_follower_heals() {
    let mut fleet = fleet().await;
    let (first, _) = leader(&fleet, 0).await;
    let [lagging, third] = [1, 2].map(|next| (first + next) % 3);
    fleet.nodes[lagging].kill();
    let requests = fill(&fleet.nodes[first].client().await).await;
    let (first, _) = leader(&fleet, third).await;
    damage_request(&fleet.nodes[first], 1).await;
    // SQLite keeps the sound pages that earlier attempts to feed the follower have read, until a write.
    let (client, last) = (fleet.nodes[third].client().await, requests..requests + 1);
    tokio::select! {
        () = damage::send(&client, last.clone()) => {}
        () = until_readyz(&fleet.nodes[first], "is damaged") => {}
    }
    fleet.nodes[lagging].start();
    fleet.nodes[lagging].probed().await;
    let (node, other) = (&fleet.nodes[first], &fleet.nodes[lagging]);
    assert_healed(node, other, "shard-0.db is damaged").await;
    damage::send(&client, last).await;
    for node in &fleet.nodes {
        node.probed().await;
        assert_stored(node, requests + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn control_log_is_copied_at_a_start_and_while_running() {
    let mut fleet = fleet().await;
    let [founder, second, third] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    let client = second.client().await;
    damage::control_snapshot(&client, &file(second, "control.db")).await;
    assert_healed(second, third, "control.db is damaged").await;

    founder.kill();
    std::fs::write(file(founder, "control.db"), "").expect("written");
    founder.start();
    founder.probed().await;
    assert_healed(founder, third, "control.db is damaged").await;
    second.kill();
    std::fs::remove_file(file(second, "control.db")).expect("removed");
    second.start();
    second.probed().await;
    assert_healed(second, third, "missing beside its write-ahead log").await;
    let client = second.client().await;
    third.kill();
    let objects = founder.client().await.objects();
    let all = answered(async || objects.list("error_status").await).await;
    assert_eq!(all.len(), 1);
    damage::send(&client, 0..1).await;
    let stored = damage::stored_anywhere(&founder.client().await).await;
    assert_eq!(stored, Vec::from_iter(ids(0..1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_majority_waits_and_is_recovered_from_a_kept_file() {
    let mut fleet = fleet().await;
    damage::send(&fleet.nodes[0].client().await, 0..10).await;
    for node in &fleet.nodes {
        assert_stored(node, 10).await;
    }
    fleet.nodes.iter_mut().for_each(Node::kill);
    for node in &mut fleet.nodes {
        damage_request(node, 4).await;
        node.start();
    }
    for node in &fleet.nodes {
        until_readyz(node, NO_LEADER).await;
        assert_eq!(node.get("/readyz").status, 503);
    }
    fleet.nodes.iter_mut().for_each(Node::kill);
    let node = &mut fleet.nodes[0];
    let report = node.cli(&["cluster", "recover", "--yes"], 0);
    assert_contains(&report, "events from _seq 81 on may be missing");
    node.start();
    node.ready().await;
    let client = node.client().await;
    damage::send(&client, 10..11).await;
    let kept = ids(0..4).chain(ids(5..11));
    assert_eq!(damage::stored(&client).await, Vec::from_iter(kept));
}
