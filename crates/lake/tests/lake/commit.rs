//! Exactly once against the real SQLite catalog and real files.

use watershed_lake::{CommitRequest, FileFilter, Lake, LakeError};
use watershed_schema::{Epoch, Seq, ShardId};
use watershed_test_support::lake as support;

use support::{lake, rows, rows_in};

async fn request(lake: &Lake, from: u64, count: u64, epoch: u64) -> CommitRequest {
    support::request(
        lake,
        &rows(ShardId(0), (from, from + count), "../log"),
        Epoch(epoch),
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn same_commit_id_adds_nothing() {
    let dir = tempfile::tempdir().expect("works");
    let lake = lake(dir.path()).await;
    let request = request(&lake, 1, 5, 1).await;
    let first = lake.commit(&request).await.expect("works");
    assert_eq!(lake.commit(&request).await.expect("works"), first);
    assert_eq!(rows_in(&lake).await, 5);
    assert_eq!(lake.watermark().await.expect("works")[&ShardId(0)], Seq(6));
}

#[tokio::test(flavor = "multi_thread")]
async fn racing_committers_add_a_range_once() {
    let dir = tempfile::tempdir().expect("works");
    let lake = lake(dir.path()).await;
    let (a, b) = (request(&lake, 1, 5, 1).await, request(&lake, 1, 5, 2).await);
    let (a, b) = tokio::join!(lake.commit(&a), lake.commit(&b));
    assert_eq!(
        [&a, &b].iter().filter(|done| done.is_ok()).count(),
        1,
        "{a:?} {b:?}"
    );
    assert_eq!(rows_in(&lake).await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn gaps_and_old_epochs_are_refused() {
    let dir = tempfile::tempdir().expect("works");
    let lake = lake(dir.path()).await;
    lake.commit(&request(&lake, 1, 5, 2).await)
        .await
        .expect("works");
    let gap = lake.commit(&request(&lake, 7, 1, 2).await).await;
    assert!(
        matches!(gap, Err(LakeError::NotContiguous { .. })),
        "{gap:?}"
    );
    let old = lake.commit(&request(&lake, 6, 1, 1).await).await;
    assert!(matches!(old, Err(LakeError::Fenced { .. })), "{old:?}");
    assert_eq!(rows_in(&lake).await, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_prune_by_hour_and_paths_stay_inside() {
    let dir = tempfile::tempdir().expect("works");
    let lake = lake(dir.path()).await;
    lake.commit(&request(&lake, 1, 5, 1).await)
        .await
        .expect("works");
    let pinned = lake.pin().await.expect("works");
    let late = FileFilter {
        from_us: Some(10_800_000_000),
        ..FileFilter::default()
    };
    assert_eq!(pinned.files(&late).await.expect("works"), []);
    let all = pinned.files(&FileFilter::default()).await.expect("works");
    assert!(
        all[0]
            .path
            .ends_with("/data/hour=1970-01-01-02/event_type=%2E%2E%2Flog/0-1-6-1.parquet"),
        "{}",
        all[0].path
    );
    let listed = pinned.contents("hour=1970-01-01").await.expect("works");
    assert_eq!(
        listed[0].partition,
        "hour=1970-01-01-02/event_type=%2E%2E%2Flog"
    );
}

/// The manifest is lost, so a filter fails exactly if it reads it.
#[tokio::test(flavor = "multi_thread")]
async fn rules_skip_a_manifest_of_old_events_only_long_after_its_commit() {
    let dir = tempfile::tempdir().expect("works");
    let writer = lake(dir.path()).await;
    let late = request(&writer, 1, 5, 1).await;
    writer.commit(&late).await.expect("works");
    for file in watershed_test_support::walk(dir.path()) {
        let name = file.file_name().expect("a file").to_string_lossy();
        if name.ends_with(".avro") && !name.starts_with("snap-") {
            std::fs::remove_file(&file).expect("works");
        }
    }
    let pinned = lake(dir.path()).await.pin().await.expect("works");
    let reads = async |minutes: i64| {
        let window = FileFilter {
            seen_from_us: Some(chrono::Utc::now().timestamp_micros() + minutes * 60_000_000),
            ..FileFilter::default()
        };
        pinned.files(&window).await.is_err()
    };
    assert_eq!(
        [reads(-5).await, reads(30).await, reads(61).await],
        [true, true, false]
    );
}
