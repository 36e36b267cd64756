//! Draining and removing nodes.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use watershed_tests::until;

use crate::operations::fleet::{Fleet, assert_contains};
use crate::operations::load::{assert_stored_once, send};

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_ends_its_streams_and_exits() {
    let mut fleet = Fleet::running(3).await;
    let [leaving, staying, _] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    send(leaving, 0).await;
    let address = leaving.setting("http_addr");
    let mut stream = TcpStream::connect(&address).expect("connects");
    write!(stream, "GET /v1/stream HTTP/1.1\r\nhost: {address}\r\n\r\n").expect("sent");

    let drained = staying.cli(&["cluster", "drain", "1"], 0);
    let status = staying.cli(&["cluster", "status"], 0);
    let removed = staying.cli(&["cluster", "remove", "1"], 0);
    assert!(leaving.exited().await.success());
    assert_contains(&drained, &leaving.setting("cluster_addr"));
    assert_contains(&drained, "warning: each shard is left with 2 of 3 replicas");
    assert_contains(&status, "fewer than 3 replicas of shards 0, 1, 2, 3");
    assert_contains(&removed, "exits by itself");
    assert_contains(&leaving.log(), "node 1 was removed from the cluster");
    let mut events = String::new();
    stream.read_to_string(&mut events).expect("the stream ends");
    assert_contains(&events, "resume elsewhere");

    assert_contains(&leaving.cli(&["serve"], 1), "start with an empty folder");
    assert_contains(
        &staying.get("/metrics").body,
        "watershed_cluster_nodes{state=\"removed\"} 1",
    );
    assert_contains(
        &staying.cli(&["cluster", "remove", "1"], 0),
        "removed node 1",
    );
    for command in ["add", "drain"] {
        assert_contains(&staying.cli(&["cluster", command, "1"], 1), "was removed");
    }
    send(staying, 1).await;
    assert_stored_once(staying, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_node_is_not_drained() {
    let fleet = Fleet::running(1).await;
    let node = &fleet.nodes[0];
    assert_contains(
        &node.cli(&["cluster", "drain", "1", "--no-wait"], 1),
        "the only active node",
    );
    assert!(!node.cli(&["cluster", "status"], 0).contains("draining"));
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn new_node_takes_over_a_lost_volume_and_the_old_folder_is_refused() {
        let mut fleet = Fleet::running(3).await;
        let old_folder = fleet.path("old");
        let [first, second, replaced] = &mut fleet.nodes[..] else {
            unreachable!()
        };
        send(first, 0).await;
        let number = replaced.number().await;
        replaced.kill();
        fs::rename(replaced.setting("data_dir"), &old_folder).expect("moved");
        replaced.start();
        replaced.probed().await;
        // Once it is ready, its neighbour may go.
        first.kill();
        send(second, 1).await;
        assert_stored_once(replaced, 2).await;
        first.start();
        until("the old member is removed", async || {
            let metrics = second.get("/metrics").body;
            metrics.contains("watershed_cluster_nodes{state=\"removed\"} 1")
        })
        .await;

        replaced.kill();
        replaced.set("data_dir", &old_folder);
        replaced.start();
        assert_eq!(replaced.exited().await.code(), Some(1));
        assert_contains(
            &replaced.log(),
            &format!("node {number} was removed from the cluster"),
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn drained_node_is_not_missed_and_its_address_can_be_used_again() {
        let mut fleet = Fleet::running(4).await;
        let [first, .., last] = &mut fleet.nodes[..] else {
            unreachable!()
        };
        send(first, 0).await;
        let number = last.number().await;
        first.cli(&["cluster", "drain", &number], 0);
        last.stop().await;
        let cluster = first.client().await.cluster();
        until("it is gone", async || {
            let nodes = cluster.describe().await.expect("a description").nodes;
            nodes.iter().any(|node| !node.reachable)
        })
        .await;
        first.settled().await;
        assert_contains(
            &first.get("/metrics").body,
            "watershed_cluster_nodes_unreachable 0",
        );

        last.start();
        last.probed().await;
        assert_contains(
            &last.get("/readyz").body,
            &format!("watershed cluster add {number}"),
        );
        last.stop().await;

        fs::remove_dir_all(last.setting("data_dir")).expect("deleted");
        last.start();
        last.probed().await;
        assert!(
            !last
                .client()
                .await
                .status()
                .await
                .expect("a status")
                .shards
                .is_empty()
        );
        assert_stored_once(last, 1).await;
        assert_contains(
            &first.get("/metrics").body,
            "watershed_cluster_nodes{state=\"removed\"} 1",
        );
    }
}
