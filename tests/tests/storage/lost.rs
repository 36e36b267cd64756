//! Lakes, catalogs, data files and shard files that are lost, replaced or damaged.

use std::fs;
use std::path::Path;

use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::until;

use crate::storage::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn archiving_waits_while_the_lake_is_away() {
    let root = Root::new();
    let [data, lake, away, other] = ["data", "lake", "away", "other"].map(|name| root.path(name));
    archive(&other, &[], 500..600).await;
    let environment = [("WATERSHED_LAKE_DIR", lake.as_str())];
    let server = start(&data, &environment);
    send(&server, 0..10).await;
    until_archived(&server).await;

    fs::rename(&lake, &away).unwrap();
    send(&server, 10..20).await;
    until_readyz(&server, "is missing").await;
    assert!(server.metric("watershed_archive_failing_seconds") > 0.0);
    assert!(!Path::new(&lake).exists());
    // It comes back with other inodes, as after a new mount.
    run("cp", &["-r", &away, &root.path("back")]);
    fs::remove_dir_all(&away).unwrap();
    fs::rename(root.path("back"), &lake).unwrap();
    until_archived(&server).await;
    server.kill();

    fs::rename(&lake, &away).unwrap();
    fs::create_dir(&lake).unwrap();
    assert_contains(&doctor(1, &data, &environment), "is missing");
    let server = start(&data, &environment);
    send(&server, 20..30).await;
    until_readyz(&server, "is missing").await;
    fs::rename(format!("{other}/lake"), &lake).expect("the mount point is still empty");
    let before = contents(&lake);
    until_readyz(&server, "was replaced").await;
    assert_eq!(contents(&lake), before);
    fs::rename(&lake, format!("{other}/lake")).unwrap();
    fs::rename(&away, &lake).unwrap();
    until_archived(&server).await;
    assert_stored(&server, 0..30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn older_lake_is_not_written_to_until_it_is_adopted() {
    let root = Root::new();
    let [data, lake, older] = ["data", "data/lake", "older"].map(|name| root.path(name));
    archive(&data, &[], 0..10).await;
    run("cp", &["-r", &lake, &older]);
    archive(&data, &[], 10..20).await;
    fs::remove_dir_all(&lake).unwrap();
    fs::rename(&older, &lake).unwrap();
    assert_contains(&doctor(1, &data, &[]), "older one");
    let server = start(&data, &TRIM_AT_ONCE);
    send(&server, 20..30).await;
    until_readyz(&server, "older one").await;
    stop(server);
    assert_eq!(parquet_files(&lake).len(), 1);
    let server = start(&data, &[ADOPT, TRIM_AT_ONCE[0], TRIM_AT_ONCE[1]]);
    until_trimmed(&server).await;
    assert_stored(&server, 0..30).await;
    stop(server);

    fs::remove_dir_all(&lake).unwrap();
    archive(&data, &[ADOPT], 30..40).await;
    assert_stored(&start(&data, &[]), 30..40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_catalog_is_refused_and_can_be_rebuilt() {
    let root = Root::new();
    let data = root.path("data");
    archive(&data, &[("WATERSHED_LAKE_OWN_TABLES", "default")], 0..10).await;
    remove_database(&root.path("data/lake/catalog.db"));
    assert_refused(&data, &[], "catalog.db is missing");
    archive(&data, &[ADOPT], 10..20).await;
    assert_stored(&start(&data, &[]), 0..20).await;
    assert_eq!(parquet_files(&data).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_parquet_file_is_reported_and_its_events_stay_hot() {
    let root = Root::new();
    let data = root.path("data");
    archive(&data, &[], 0..10).await;
    let file = parquet_files(&data).pop_first().unwrap();
    fs::rename(&file, root.path("away")).unwrap();
    assert_contains(&doctor(1, &data, &[]), file.to_str().unwrap());
    let server = start(&data, &TRIM_AT_ONCE);
    until_readyz(&server, "events stay in the hot tier").await;
    assert_eq!(shards(&server).await[0].trimmed_seq, 1);
    assert_eq!(server.metric("watershed_lake_missing_files"), 1.0);
    fs::rename(root.path("away"), &file).unwrap();
    until_trimmed(&server).await;
    assert_stored(&server, 0..10).await;

    // The loss of an old file does not keep newer events in the hot tier.
    fs::write(&file, "truncated").unwrap();
    send(&server, 10..20).await;
    until_trimmed(&server).await;
    stop(server);
    assert_stored(&start(&data, &[ADOPT]), 10..20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_shard_file_continues_after_the_lake() {
    let root = Root::new();
    let data = root.path("data");
    archive(&data, &[], 0..100).await;
    fs::remove_file(root.path("data/shards/shard-0.db")).unwrap();
    let server = start(&data, &[]);
    send(&server, 100..150).await;
    assert_stored(&server, 0..150).await;
    until_readyz(&server, "shard-0.db was lost").await;
    until_archived(&server).await;
    server.kill();
    assert_stored(&start(&data, &[]), 0..150).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_logs_are_refused_and_overwritten_ones_rebuilt() {
    let root = Root::new();
    let [data, logs, older] = ["data", "data/shards", "older"].map(|name| root.path(name));
    archive(&data, &[], 0..10).await;
    run("cp", &["-r", &logs, &older]);
    archive(&data, &[], 10..20).await;
    fs::remove_dir_all(&logs).unwrap();
    assert_refused(&data, &[], "control.db is missing");
    fs::rename(&older, &logs).unwrap();
    assert_refused(&data, &[], "the lake is ahead");
    archive(&data, &[ADOPT], 20..30).await;
    assert_stored(&start(&data, &[]), 0..30).await;

    let shard = root.path("data/shards/shard-0.db");
    remove_database(&shard);
    fs::write(&shard, [7; 4096]).unwrap();
    assert_contains(&doctor(1, &data, &[]), "shard-0.db is damaged");
    let server = start(&data, &[]);
    until_readyz(&server, "gave up 0 events").await;
    assert_stored(&server, 0..30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_stops_when_its_files_disappear() {
    for lost in ["data", "data/shards/shard-0.db-wal"] {
        let root = Root::new();
        let mut server = start(&root.path("data"), &[NO_ARCHIVING]);
        let exporter = Exporter::connect(&server.grpc).await;
        exporter.traces(spans(0, 10)).await.unwrap();
        fs::rename(root.path(lost), root.path("away")).unwrap();
        exporter
            .traces(spans(10, 10))
            .await
            .expect_err("nothing is acknowledged");
        until("the node stops", async || !server.is_running()).await;
        assert_eq!(server.ended().code(), Some(1));
        assert!(!Path::new(&root.path(lost)).exists());
    }
}
