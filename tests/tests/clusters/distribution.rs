//! Queries run on all nodes, and survive those that die or freeze.

use std::time::Duration;

use serde_json::{Value, json};
use watershed_client::Client;
use watershed_tests::authority::Authority;
use watershed_tests::cluster::{Cluster, DISTRIBUTED, client};
use watershed_tests::{answered, number, until};

const ATTEMPTS: &str = "watershed_queries_distributed_total";
const FAILED: &str = "watershed_queries_distributed_failed_total";
const PERSONS: &str = "SELECT count(DISTINCT person_id) FROM events";
/// Each actor has 40 events.
const PAIRS: &str =
    "SELECT count(*) FROM events a JOIN events b USING (actor_id) WHERE md5(a.id || b.id) <> ''";
const ACTORS: i64 = 60;
const SETTINGS: &[(&str, &str)] = &[
    DISTRIBUTED,
    ("WATERSHED_LAKE_COMPACTION", "false"),
    ("WATERSHED_QUERY_DEADLINE", "3m"),
];

/// Archives twelve files.
async fn fill(cluster: &Cluster) -> Client {
    cluster.settled(0).await;
    let client = client(cluster, 0, "default").await;
    let event = |n: i64| {
        json!({
            "id": n.to_string(), "event_type": "track", "event_name": "a", "actor_id": format!("user-{}", n / 40),
            "timestamp": format!("2025-{:02}-01T12:00:00Z", 1 + n % 12),
        })
    };
    let body = Value::from_iter((0..ACTORS * 40).map(event))
        .to_string()
        .into_bytes();
    answered(async || client.send("/v1/native", body.clone()).await)
        .await
        .check()
        .expect("all are accepted");
    // A deletion archives everything first.
    answered(async || client.delete_rows(Some("no such actor")).await).await;
    client
}

/// Without a retry by the client.
async fn pairs(client: &Client) -> Result<i64, watershed_client::Error> {
    let batches = client.query(PAIRS).await?;
    Ok(
        arrow::array::as_primitive_array::<arrow::datatypes::Int64Type>(batches[0].column(0))
            .value(0),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_certificates_share_a_scan_and_forget_erased_rows() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with_tls(dir.path(), 3, &Authority::default());
    let client = fill(&cluster).await;
    assert_eq!(number(&client, PERSONS).await, ACTORS);
    let bytes = [0, 1, 2].map(|place| {
        cluster
            .node(place)
            .metric("watershed_query_assigned_bytes_total")
    });
    let even = bytes.iter().sum::<f64>() / 3.0;
    assert!(bytes.iter().all(|bytes| *bytes < 1.3 * even), "{bytes:?}");

    answered(async || client.delete_rows(Some("user-7")).await).await;
    for node in cluster.nodes.iter().flatten() {
        assert_eq!(number(&node.client().await, PERSONS).await, ACTORS - 1);
        assert!(node.metric(ATTEMPTS) >= 1.0);
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn killed_and_frozen_workers_cost_a_retry() {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = Cluster::start_with(dir.path(), 3, SETTINGS);
        let client = fill(&cluster).await;
        let (mut random, mut recovered) =
            (fastrand::Rng::with_seed(watershed_tests::seed(1)), [0, 0]);
        for round in 0..40 {
            let (victim, is_killed) = (random.usize(1..3), round % 2 == 0);
            let [attempts, failed] = [ATTEMPTS, FAILED].map(|name| cluster.node(0).metric(name));
            let fault = async {
                until("the query runs", async || {
                    cluster.node(0).metric(ATTEMPTS) > attempts
                })
                .await;
                tokio::time::sleep(Duration::from_millis(random.u64(..150))).await;
                cluster
                    .node(victim)
                    .signal(if is_killed { "-KILL" } else { "-STOP" });
            };
            let (result, ()) = tokio::join!(pairs(&client), fault);
            match result {
                Ok(count) => {
                    assert_eq!(count, ACTORS * 40 * 40);
                    recovered[round % 2] += u32::from(cluster.node(0).metric(FAILED) > failed);
                }
                // The next attempt needs the leaders of the shard and of the catalog.
                Err(error) => assert!(error.is_retryable(), "{error}"),
            }
            if is_killed {
                cluster.kill(victim);
                cluster.start_again();
            } else {
                cluster.node(victim).signal("-CONT");
            }
            let joined = || cluster.node(victim).metric("watershed_peer_partials_total");
            let before = joined();
            until("it works again", async || {
                number(&client, PERSONS).await == ACTORS && joined() > before
            })
            .await;
            if recovered.iter().all(|count| *count >= 4) {
                let memory = r#"watershed_memory_used_bytes{purpose="queries"}"#;
                return until("all memory is free", async || cluster.metric(memory) == 0.0).await;
            }
        }
        panic!("queries survived {recovered:?} kills and freezes");
    }
}
