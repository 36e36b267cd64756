//! The number of shards of a joining node, and the report of a refused start.

use std::fs;

use serde_json::Value;

use crate::operations::fleet::{Fleet, assert_contains};

#[tokio::test(flavor = "multi_thread")]
async fn joining_node_takes_the_clusters_shards_unless_it_names_others() {
    let mut fleet = Fleet::new(2).await;
    let [founder, joining] = &mut fleet.nodes[..] else {
        unreachable!()
    };
    founder.set("join", &founder.setting("cluster_addr"));
    founder.set("shards", "2");
    founder.start();
    founder.ready().await;
    joining.set("shards", "16");
    let refused = joining.cli(&["serve"], 1);
    assert_contains(&refused, "the cluster has 2, the settings say 16");
    let cluster = founder.client().await.cluster();
    assert_eq!(cluster.describe().await.unwrap().nodes.len(), 1);

    // Earlier releases record the number before they join.
    let count = format!("{}/shards.count", joining.setting("data_dir"));
    fs::write(&count, "16").unwrap();
    joining.unset("shards");
    for _ in 0..2 {
        joining.start();
        joining.ready().await;
        joining.kill();
        assert_eq!(fs::read_to_string(&count).unwrap(), "2");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_start_is_a_line_of_the_json_log() {
    let mut fleet = Fleet::new(1).await;
    let node = &mut fleet.nodes[0];
    node.set("log_format", "json");
    for (setting, code, reason) in [
        ("sharts=1", 2, "did you mean shards?"),
        ("data_dir=/dev/null/data", 1, "data_dir /dev/null/data"),
    ] {
        let line: Value =
            serde_json::from_str(&node.cli(&["serve", "--set", setting], code)).unwrap();
        assert_eq!(line["level"], "ERROR");
        assert_contains(line["fields"]["message"].as_str().unwrap(), reason);
    }
}
