//! The comparisons that take too long for the gate.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn hot_and_archived_points_answer_as_in_prometheus() {
    let (oracle, dir) = (Oracle::new(2, 300).await, tempfile::tempdir().unwrap());
    let server = start(&dir);
    export(&server, &oracle.steps);
    check_in(&["hot"], &oracle, &server).await;
    archive(&server).await;
    check_in(&["lake"], &oracle, &server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_write_in_any_order_answers_as_in_prometheus() {
    let (oracle, dir) = (Oracle::new(3, 150).await, tempfile::tempdir().unwrap());
    let (server, mut steps) = (start(&dir), oracle.steps.clone());
    fastrand::Rng::with_seed(3).shuffle(&mut steps);
    write_remotely(&server.http, &steps[..60]);
    archive(&server).await;
    write_remotely(&server.http, &steps[60..]);
    check_in(&["hot", "lake"], &oracle, &server).await;
    archive(&server).await;
    compact(&server);
    check_in(&["lake"], &oracle, &server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_the_release_answer_as_in_prometheus() {
    let oracle = Oracle::new(4, 150).await;
    let [dir, programs] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let binary = released::binary("6210f52", programs.path().join("released"));
    let old = Server::start_binary(&binary, dir.path(), &[], &[STAYS_HOT]).unwrap();
    export(&old, &oracle.steps[..70]);
    archive(&old).await;
    export(&old, &oracle.steps[70..90]);
    let error = old.client().await.promql("1").await.unwrap_err();
    assert!(error.to_string().contains("has no PromQL"), "{error}");
    old.kill();
    let server = start(&dir);
    export(&server, &oracle.steps[90..]);
    check_in(&["hot", "lake"], &oracle, &server).await;
    archive(&server).await;
    compact(&server);
    check_in(&["lake"], &oracle, &server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_of_three_nodes_answers_as_prometheus() {
    let (oracle, dir) = (Oracle::new(5, 80).await, tempfile::tempdir().unwrap());
    let spread = ("WATERSHED_HIGH_VOLUME_TENANTS", "default");
    let cluster = Cluster::start_with(dir.path(), 3, &[STAYS_HOT, spread]);
    cluster.settled(0).await;
    export(cluster.node(0), &oracle.steps[..50]);
    archive(cluster.node(0)).await;
    export(cluster.node(1), &oracle.steps[50..90]);
    export(cluster.node(2), &oracle.steps[90..]);
    let shards = "SELECT count(DISTINCT _shard) FROM events";
    assert_eq!(number(&cluster.node(0).client().await, shards).await, 4);
    for place in 0..3 {
        check_in(&["hot", "lake"], &oracle, cluster.node(place)).await;
    }
}
