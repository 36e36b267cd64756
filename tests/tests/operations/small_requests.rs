//! Requests of one event, to all nodes of a cluster.

use futures::future::join_all;
use watershed_tests::otlp::{Exporter, spans};

use crate::operations::fleet::{Fleet, Node};
use crate::operations::load::{BATCH, assert_stored_once};

const ROUNDS: u64 = 10;

fn total(nodes: &[Node], metric: &str) -> u64 {
    let of_node = |node: &Node| {
        let text = node.get("/metrics").body;
        let lines = text.lines().filter(|line| line.starts_with(metric));
        let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        values.sum::<u64>()
    };
    nodes.iter().map(of_node).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn single_events_share_forwards_and_commits_and_fail_alone() {
    let mut fleet = Fleet::new(3).await;
    fleet.set("commit_wait", "500ms");
    for node in &mut fleet.nodes {
        node.unset("high_volume_tenants");
    }
    fleet.start().await;
    let nodes = &fleet.nodes;
    let send = async |(sender, node): (u64, &Node)| {
        let exporter = Exporter::connect(&node.grpc()).await;
        for round in 0..ROUNDS {
            exporter.until_taken(spans(round * BATCH + sender, 1)).await;
            if round == sender % ROUNDS {
                exporter.until_taken(spans(sender, 1)).await;
                let mut bad = spans(sender, 1);
                bad.resource_spans[0].scope_spans[0].spans[0].trace_id = vec![1; 3];
                let refused = exporter.traces(bad).await.unwrap_err();
                assert_eq!(refused.code(), tonic::Code::InvalidArgument);
            }
        }
    };
    join_all((0..BATCH).zip(nodes.iter().cycle()).map(send)).await;
    assert_stored_once(&nodes[0], ROUNDS).await;
    let [new, repeated, forwards, entries] = [
        "events_accepted",
        "events_duplicate",
        "forwards",
        "append_entries",
    ]
    .map(|name| total(nodes, &format!("watershed_{name}_total")));
    eprintln!("{forwards} forwards, {entries} entries");
    // An election makes a node repeat its appends.
    assert!(new + repeated == (ROUNDS + 1) * BATCH && repeated >= BATCH);
    assert!((1..ROUNDS * BATCH / 4).contains(&forwards));
    assert!((1..ROUNDS * BATCH / 4).contains(&entries));
}
