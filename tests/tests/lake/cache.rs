//! The cache of a node whose lake is in a bucket.

use std::path::PathBuf;

use watershed_test_support::servers::{BUCKET, Seaweed};
use watershed_tests::{texts, until};

use crate::lake::people::People;

const ACTORS: &str = "SELECT actor_id FROM events ORDER BY 1";
const GETS: &str = r#"watershed_lake_requests_total{kind="data",method="GET"}"#;
const HITS: &str = r#"watershed_lake_cache_hits_total{kind="data"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn cache_outlives_a_restart_but_not_a_deletion() {
    let seaweed = Seaweed::start();
    let warehouse = format!("lake.warehouse=s3://{BUCKET}/cached");
    let endpoint = format!("lake.s3.endpoint=http://{}", seaweed.address);
    let settings = [
        &warehouse,
        &endpoint,
        "lake.s3.access_key_id=test",
        "lake.s3.secret_access_key=test",
    ];
    let node = People::start(&settings);
    node.archive("acme", &["ann", "victim"]).await;
    let folder = node.dir.path().join("lake-cache/data");
    let entries = || Vec::from_iter(folder.read_dir().unwrap().map(|file| file.unwrap().path()));
    let mut node = node.restart(&settings, |_| {});
    for requests in [0.0, 1.0] {
        for _ in 0..2 {
            let actors = texts(&node.client("acme").await, ACTORS).await;
            assert_eq!(actors, ["ann", "victim"]);
            assert_eq!(node.server.metric(GETS), requests);
        }
        assert!(node.server.metric(HITS) > 0.0);
        if requests == 0.0 {
            node = node.restart(&settings, |_| std::fs::remove_dir_all(&folder).unwrap());
        }
    }

    // The replaced file stays in the bucket for a day, as it does for all other nodes.
    let with_victim: Vec<PathBuf> = entries();
    assert_eq!(with_victim.len(), 1);
    assert_eq!(node.delete("acme", "victim").await, 1);
    let node = node.restart(
        &[&settings[..], &["lake.expiry_interval=1s"]].concat(),
        |_| {},
    );
    until("the replaced file is not cached", async || {
        !with_victim[0].exists()
    })
    .await;
    assert_eq!(texts(&node.client("acme").await, ACTORS).await, ["ann"]);
}
