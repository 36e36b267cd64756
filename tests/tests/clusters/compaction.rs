//! All nodes merge files, and one that dies or hangs meanwhile costs no row.

use serde_json::{Value, json};
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::{answered, curl, texts, until};

use crate::clusters::long::lake_cluster::{archived, failed, nodes};

const DAYS: u64 = 12;
const ROWS: &str = "SELECT id || actor_id FROM events ORDER BY 1";
const MERGED: &str = "watershed_compaction_bytes_merged_total";
const SETTINGS: &[(&str, &str)] = &[
    ("WATERSHED_LAKE_COMPACTION", "false"),
    ("WATERSHED_LAKE_PARTITION", "day"),
    ("WATERSHED_LAKE_PARTITION_MAX", "day"),
];

/// Adds two files to each day, and returns all rows.
async fn fragment(cluster: &Cluster) -> Vec<String> {
    for run in 0..2 {
        let event = |n: u64| {
            json!({
                "id": format!("{run}-{n}"), "event_type": "track", "event_name": "a", "actor_id": format!("user-{n}"),
                "timestamp": format!("2025-03-{:02}T12:00:00Z", 1 + n % DAYS),
            })
        };
        let body = Value::from_iter((0..DAYS * 20).map(event)).to_string();
        let (url, json) = (
            format!("{}/v1/native", cluster.node(0).http),
            ["Content-Type: application/json"],
        );
        until("they are stored", async || {
            curl::post(&url, &json, body.as_bytes()).status == 200
        })
        .await;
        archived(cluster).await;
    }
    rows(cluster, 0).await
}

async fn rows(cluster: &Cluster, place: usize) -> Vec<String> {
    let client = client(cluster, place, "default").await;
    until("it answers", async || client.query(ROWS).await.is_ok()).await;
    texts(&client, ROWS).await
}

/// Compacts until each day has one file.
async fn maintain(cluster: &Cluster, place: usize) {
    let client = client(cluster, place, "default").await;
    until("maintenance succeeds", async || {
        failed(&answered(async || client.maintain(false).await).await).is_empty()
    })
    .await;
    let (_, output) = cluster.node(place).cli(&["lake", "stats", "--json"]);
    let stats: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(stats["total"]["files"], DAYS);
}

#[tokio::test(flavor = "multi_thread")]
async fn merges_are_spread_evenly() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with(dir.path(), 3, SETTINGS);
    cluster.settled(0).await;
    let before = fragment(&cluster).await;
    maintain(&cluster, 0).await;
    let merged = [0, 1, 2].map(|place| cluster.node(place).metric(MERGED));
    let even = merged.iter().sum::<f64>() / 3.0;
    assert!(merged.iter().all(|bytes| *bytes < 1.3 * even), "{merged:?}");
    assert_eq!(rows(&cluster, 1).await, before);
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn worker_that_dies_or_hangs_in_a_merge_loses_and_repeats_nothing() {
        // Each merge passes this point several times, so the fault comes after the first file or within it.
        for (fault, is_alive) in [
            ("lake::merge=5*off->panic", false),
            ("lake::merge=5*off->pause", true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let settings = [SETTINGS, &[("WATERSHED_LAKE_MAINTENANCE_DEADLINE", "30s")]].concat();
            let mut cluster = Cluster::start_with(dir.path(), 3, &settings);
            cluster.settled(0).await;
            let (worker, _) = nodes(&cluster).await[2];
            cluster.end(worker);
            cluster.configure(worker, "FAILPOINTS", fault);
            cluster.start_again();
            cluster.settled(worker).await;
            let before = fragment(&cluster).await;

            let (committer, _) = nodes(&cluster).await[0];
            maintain(&cluster, committer).await;
            let failures = "watershed_compaction_worker_failures_total";
            assert!(cluster.node(committer).metric(failures) >= 1.0);
            assert_eq!(
                cluster.nodes[worker].as_mut().unwrap().is_running(),
                is_alive
            );
            assert_eq!(rows(&cluster, committer).await, before);
        }
    }
}
