//! Loss of quorum: its reports, the reads that remain, and recovery.

use std::time::{Duration, Instant};

use tonic_types::StatusExt as _;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{curl, number, until};

use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::{archived, assert_stored_once, send};

const COUNT: &str = "SELECT count(*) AS n FROM events";
/// A node that did not notice the loss of quorum would take this long to refuse a write.
const APPEND_DEADLINE: Duration = Duration::from_secs(10);

async fn start(node: &mut Node) {
    node.start();
    node.ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loss_is_reported_everywhere_and_the_survivor_recovers() {
    let mut fleet = Fleet::new(3).await;
    fleet.set("flush_interval", "1h");
    fleet.start().await;
    let empty = fleet.path("empty");
    let [first, survivor, third] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    send(first, 0).await;
    assert_stored_once(survivor, 1).await;
    survivor.cli(&["doctor"], 0);
    first.kill();
    until("a warning", async || {
        survivor.get("/readyz").body.contains("is unreachable")
    })
    .await;
    assert_contains(&survivor.cli(&["cluster", "status"], 0), "warning: node 1");
    third.kill();

    until("it is unready", async || {
        survivor.get("/readyz").status == 503
    })
    .await;
    survivor
        .logged("no quorum for the control group and shards 0, 1, 2, 3")
        .await;
    let began = Instant::now();
    let refused = Exporter::connect(&survivor.grpc())
        .await
        .traces(spans(999, 1))
        .await
        .expect_err("no quorum");
    assert!(began.elapsed() < APPEND_DEADLINE, "{:?}", began.elapsed());
    assert!(
        refused.code() == tonic::Code::Unavailable && refused.get_details_retry_info().is_some(),
        "{refused}"
    );
    for text in [
        survivor.get("/readyz").body,
        survivor.cli(&["status"], 0),
        survivor.cli(&["cluster", "status"], 0),
        survivor.cli(&["doctor"], 1),
        survivor.cli(&["cluster", "remove", "1"], 1),
    ] {
        assert_contains(&text, "no quorum");
        assert_contains(&text, &third.setting("cluster_addr"));
    }
    assert!(
        survivor
            .client()
            .await
            .status()
            .await
            .expect("a status")
            .shards
            .iter()
            .all(|shard| !shard.leader && shard.leader_node == 0)
    );
    for sample in [
        "ready 0",
        "control_has_quorum 0",
        "control_leader 0",
        "cluster_nodes_unreachable 2",
        "shard_has_leader{shard=\"3\"} 0",
        "shard_replicas_missing{shard=\"0\"} 2",
    ] {
        assert_contains(
            &survivor.get("/metrics").body,
            &format!("watershed_{sample}"),
        );
    }

    assert_contains(
        &survivor.cli(&["query", "--allow-stale", "--format", "csv", COUNT], 0),
        "n\n64\n",
    );
    let body = serde_json::json!({"sql": COUNT, "allow_stale": true}).to_string();
    let stale = curl::post(
        &survivor.url("/v1/sql"),
        &["content-type: application/json"],
        body.as_bytes(),
    );
    assert_eq!(stale.header("x-watershed-stale"), Some("true"));
    assert_contains(&stale.body, "64");

    survivor.cli(&["cluster", "recover", "--yes"], 1);
    survivor.stop().await;
    let plan = survivor.cli(&["cluster", "recover"], 1);
    assert_contains(&plan, "on may be missing; they were acknowledged after 20");
    assert_contains(&plan, "nothing was changed");
    survivor.cli(&["cluster", "recover", "--yes"], 0);
    start(survivor).await;
    send(survivor, 0).await;
    send(survivor, 1).await;
    first.start();
    assert_eq!(first.exited().await.code(), Some(1));
    assert_contains(&first.log(), "node 1 was removed");
    third.set("data_dir", &empty);
    start(third).await;
    assert_stored_once(third, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_shard_file_is_copied_from_another_replica() {
    let mut fleet = Fleet::new(3).await;
    fleet.set("flush_interval", "1h");
    fleet.start().await;
    send(&fleet.nodes[0], 0).await;
    fleet.nodes[0].kill();
    for suffix in ["", "-wal", "-shm"] {
        std::fs::remove_file(fleet.path(&format!("node-0/shards/shard-1.db{suffix}"))).unwrap();
    }
    start(&mut fleet.nodes[0]).await;
    fleet.nodes[0].settled().await;
    fleet.nodes[1].stop().await;
    send(&fleet.nodes[0], 1).await;
    assert_stored_once(&fleet.nodes[0], 2).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn survivor_behind_the_lake_reads_it_and_hides_no_new_event() {
        let mut fleet = Fleet::running(3).await;
        let [behind, second, third] = &mut fleet.nodes[..] else {
            unreachable!()
        };
        send(behind, 0).await;
        behind.kill();
        send(second, 1).await;
        archived(second).await;
        third.kill();
        second.logged("no quorum").await;
        let lake = format!(
            "SELECT count(*) FROM events_at('{}')",
            chrono::Utc::now().to_rfc3339()
        );
        assert_eq!(number(&second.client().await, &lake).await, 128);
        assert_contains(
            &behind.cli(&["cluster", "recover", "--yes"], 1),
            "is still running",
        );
        second.kill();
        assert_contains(
            &behind.cli(&["cluster", "recover", "--yes"], 0),
            "from the lake",
        );
        start(behind).await;
        send(behind, 2).await;
        assert_stored_once(behind, 3).await;
        archived(behind).await;
        assert_stored_once(behind, 3).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn recovery_takes_the_newest_replica_of_several_folders() {
        let mut fleet = Fleet::new(3).await;
        fleet.set("flush_interval", "1h");
        fleet.start().await;
        fleet.nodes[0].kill();
        send(&fleet.nodes[1], 0).await;
        fleet.nodes.iter_mut().for_each(Node::kill);
        let [old, new] = [0, 1].map(|index| fleet.nodes[index].setting("data_dir"));
        let node = &mut fleet.nodes[0];
        assert_contains(
            &node.cli(&["cluster", "recover", "--from", &old, "--from", &old], 1),
            "both belong to node 1",
        );
        let report = node.cli(
            &[
                "cluster", "recover", "--from", &old, "--from", &new, "--yes",
            ],
            0,
        );
        assert_eq!(report.matches("; complete").count(), 4, "{report}");
        start(node).await;
        assert_stored_once(node, 1).await;
        assert_contains(&fleet.nodes[1].cli(&["doctor"], 1), "was removed");
    }
}
