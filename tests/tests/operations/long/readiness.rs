//! A node is ready when another may be stopped.

use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::{assert_stored_once, send};

/// Checks the replicas at the moment when the last node becomes ready.
async fn assert_all_vote(nodes: &[Node]) {
    for node in nodes {
        node.probed().await;
    }
    let cluster = nodes[0].client().await.cluster();
    let replicas = cluster.describe().await.expect("a description").replicas;
    let voters = replicas.iter().filter(|one| one.voters.contains(&one.node));
    assert_eq!(voters.count(), 5 * nodes.len(), "{replicas:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn founders_are_ready_with_all_replicas_and_while_one_is_down() {
    let mut fleet = Fleet::new(3).await;
    fleet.nodes.iter_mut().for_each(Node::start);
    assert_all_vote(&fleet.nodes).await;
    let [first, second, third] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    first.kill();
    send(second, 0).await;
    third.stop().await;
    third.start();
    for node in [third, second] {
        node.probed().await;
        assert_contains(&node.get("/readyz").body, "node 1");
        assert_stored_once(node, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_becomes_ready_one_node_at_a_time() {
    let mut fleet = Fleet::new(3).await;
    fleet.set("lake_catalog", "none");
    fleet
        .nodes
        .iter_mut()
        .for_each(|node| node.unset("lake_warehouse"));
    fleet.start().await;
    send(&fleet.nodes[0], 0).await;
    let backup = fleet.path("backup");
    fleet.nodes[0].cli(&["backup", &backup], 0);
    for (index, node) in fleet.nodes.iter_mut().enumerate() {
        node.kill();
        node.set("data_dir", &format!("{backup}-{index}"));
    }
    fleet.nodes[0].cli(&["restore", &backup], 0);
    for count in 1..=3 {
        fleet.nodes[count - 1].start();
        assert_all_vote(&fleet.nodes[..count]).await;
    }
    fleet.nodes[0].kill();
    assert_stored_once(&fleet.nodes[2], 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_serves_but_is_unready_while_it_waits_for_its_replicas() {
    let mut fleet = Fleet::new(4).await;
    let mut new = fleet.nodes.pop().expect("a node");
    let founders = fleet.nodes.iter().map(|node| node.setting("cluster_addr"));
    fleet.set("join", &founders.collect::<Vec<_>>().join(","));
    fleet.start().await;
    // Nothing moves while a voter is silent.
    fleet.nodes[2].kill();
    new.start();
    new.ready().await;
    send(&new, 0).await;
    let ready = new.get("/readyz");
    assert_eq!(ready.status, 503);
    assert_contains(&ready.body, "still catching up with shard");
    assert_eq!(fleet.nodes[0].get("/readyz").status, 200);
    fleet.nodes[2].start();
    new.probed().await;
}
