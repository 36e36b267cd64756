//! The queries of rules run on all nodes, and on the others when one stops responding.

use std::collections::BTreeSet;

use serde_json::json;
use watershed_tests::cluster::Cluster;
use watershed_tests::{curl, until};

use crate::alerts::node::{group, leak, parsed, send, transitions};

const RULES: usize = 12;
const FOR_LEADER: &str = "watershed_rule_queries_for_leader_total";

#[tokio::test]
async fn rules_are_evaluated_on_all_nodes_and_outlast_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.settled(0).await;
    let rules = Vec::from_iter((0..RULES).map(|n| leak(&format!("Leak{n}"), json!({}))));
    let file = group("tanks", &rules).replace("\"1s\"", "\"3s\"");
    let url = format!("{}/v1/rules", cluster.node(0).http);
    parsed(&curl::post(
        &url,
        &["Content-Type: application/json"],
        file.as_bytes(),
    ));
    let helps = |cluster: &Cluster, place: usize| cluster.node(place).metric(FOR_LEADER) > 0.0;
    until("two nodes answer for the leader", async || {
        (0..3).filter(|place| helps(&cluster, *place)).count() >= 2
    })
    .await;

    let helper = (0..3).find(|place| helps(&cluster, *place)).unwrap();
    let client = cluster.node((helper + 1) % 3).client().await;
    for tank in ["a", "b"] {
        send(&client, &[json!({ "id": tank, "event_type": "track", "event_name": "Valve", "resource_id": tank })]).await;
        until("all rules fire", async || {
            let all = transitions(&client).await.into_iter();
            let firing =
                all.filter(|one| one.state == "firing" && one.labels["resource_id"] == tank);
            BTreeSet::from_iter(firing.map(|one| one.rule)).len() == RULES
        })
        .await;
        if tank == "a" {
            cluster.kill(helper);
        }
    }
}
