//! Full disks, and shard files that shrink.

use std::fs;

use tonic::Code;
use watershed_tests::disk::{BATCH, SmallDisk, large};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::until;

use crate::storage::common::*;

#[tokio::test(flavor = "multi_thread")]
async fn node_killed_on_a_full_disk_starts_and_frees_space() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let data = root.path("disk/data");
    let server = start(&data, &[("WATERSHED_LAKE_CATALOG", "none")]);
    let (exporter, mut sent) = (Exporter::connect(&server.grpc).await, 0);
    let refused = loop {
        match exporter.traces(large(sent)).await {
            Ok(_) => sent += BATCH,
            Err(refused) => break refused,
        }
        assert!(sent < 10_000, "the disk never fills up");
    };
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    server.kill();
    disk.fill();

    let server = start(&data, &[NO_ARCHIVING]);
    let exporter = Exporter::connect(&server.grpc).await;
    // The refused batch was not written, and a retry of the one before is recognised.
    let is_accepted = async || exporter.traces(spans(sent - BATCH, BATCH)).await.is_ok();
    while !is_accepted().await {
        let before = shards(&server).await[0].trimmed_seq;
        until("more is trimmed", async || {
            shards(&server).await[0].trimmed_seq > before || is_accepted().await
        })
        .await;
    }
    assert_stored(&server, 0..sent).await;
    assert!(shards(&server).await[0].trimmed_seq > 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_is_recognised_after_early_trimming_and_a_restart() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let data = root.path("disk/data");
    let server = start(&data, &[NO_ARCHIVING]);
    send(&server, 0..50).await;
    disk.fill();
    until_trimmed(&server).await;
    fs::remove_file(root.path("disk/ballast")).unwrap();
    let exporter = Exporter::connect(&server.grpc).await;
    until("writes are accepted", async || {
        exporter.traces(spans(50, 10)).await.is_ok()
    })
    .await;
    stop(server);
    let server = start(&data, &[]);
    send(&server, 0..50).await;
    assert_stored(&server, 0..60).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn write_that_waits_for_space_has_an_unknown_outcome() {
    let root = Root::new();
    let disk = SmallDisk::mount(root.path("disk"));
    let server = start(
        &root.path("disk/data"),
        &[NO_ARCHIVING, ("WATERSHED_DISK_RESERVE", "0B")],
    );
    let exporter = Exporter::connect(&server.grpc).await;
    exporter.traces(large(0)).await.unwrap();
    disk.fill();
    assert_eq!(
        exporter.traces(large(BATCH)).await.unwrap_err().code(),
        Code::Unavailable
    );
    assert_eq!(
        exporter.traces(large(2 * BATCH)).await.unwrap_err().code(),
        Code::ResourceExhausted
    );
    fs::remove_file(root.path("disk/ballast")).unwrap();
    until("writes are accepted", async || {
        exporter.traces(large(BATCH)).await.is_ok()
    })
    .await;
    assert_stored(&server, 0..2 * BATCH).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shard_file_shrinks_after_trimming() {
    let root = Root::new();
    let server = start(&root.path("data"), &[NO_ARCHIVING]);
    let exporter = Exporter::connect(&server.grpc).await;
    for batch in 0..30 {
        exporter.traces(large(batch * BATCH)).await.unwrap();
    }
    assert!(shards(&server).await[0].hot_bytes > 4 << 20);
    stop(server);
    let server = start(&root.path("data"), &TRIM_AT_ONCE);
    until("the file shrinks", async || {
        shards(&server).await[0].hot_bytes < 512 << 10
    })
    .await;
    assert_stored(&server, 0..30 * BATCH).await;
}

#[test]
fn backup_to_a_read_only_folder_names_the_path_and_the_cause() {
    let root = Root::new();
    let _disk = SmallDisk::mount(root.path("disk"));
    run("mount", &["-o", "remount,ro", &root.path("disk")]);
    let (server, folder) = (start(&root.path("data"), &[]), root.path("disk/backups"));
    assert_eq!(
        watershed(1, &["backup", &folder, "--endpoint", &server.grpc], &[]),
        format!(
            "watershed: cannot write a backup to {folder}: Read-only file system (os error 30)\n"
        )
    );
}
