//! Tables that release 0.1.4 has dated in the future, and to which it cannot commit any more.

use std::path::Path;

use watershed_test_support::servers::RestCatalog;
use watershed_tests::released;

use super::*;

const OWN: &str = "events_default";
const EXPIRE: [(&str, &str); 2] = [
    ("WATERSHED_LAKE_SNAPSHOT_RETENTION", "0s"),
    ("WATERSHED_LAKE_SNAPSHOTS_KEPT", "1"),
];

async fn snapshots(server: &Server, table: &str) -> Vec<i64> {
    let lake = server.client().await.lake().table(table);
    Vec::from_iter(lake.snapshots().await.unwrap().iter().map(|one| one.id))
}

/// Archives 10 and 10 events with a clock that is ahead, and then sets it right. Returns the node,
/// and the shared table's snapshot with the first ten.
async fn stuck(root: &Root, settings: &Environment<'static>, offset: i64) -> (Server, i64, Clock) {
    let (release, clock) = (
        released::binary("0866123", root.path("release")),
        Clock::new().unwrap(),
    );
    clock.set_offset_seconds(offset).unwrap();
    let (data, flags) = (
        root.path("data"),
        ["--shards", "1", "--flush-interval", "1s"],
    );
    let server = Server::start_binary(&release, Path::new(&data), &flags, &with(&clock, settings));
    let server = server.unwrap();
    track(&server, 0..10).await;
    until_archived(&server).await;
    let first = snapshots(&server, "").await[0];
    track(&server, 10..20).await;
    until_archived(&server).await;
    clock.set_offset_seconds(0).unwrap();
    (server, first, clock)
}

/// Runs every kind of commit on such tables.
async fn continues(lake: &Environment<'static>, offset: i64) {
    let root = Root::new();
    let (data, settings) = (
        root.path("data"),
        [lake, &[("WATERSHED_LAKE_OWN_TABLES", "default")]].concat(),
    );
    let (server, first, _clock) = stuck(&root, &settings, offset).await;
    track(&server, 20..30).await;
    until_readyz(&server, "Invalid snapshot timestamp").await;
    server.kill();

    let by_day = [&settings[..], &[("WATERSHED_LAKE_PARTITION", "day")]].concat();
    let server = start(&data, &by_day);
    until_archived(&server).await;
    let at_30 = format!("events_at('{}')", chrono::Utc::now().to_rfc3339());
    track_and_archive(&server, 30..40).await;
    assert_eq!(count(&server, &at_30).await, 30);
    assert_eq!(count(&server, &format!("events_at({first})")).await, 10);
    for table in ["", OWN] {
        assert_dated_right(&server, table).await;
    }
    let client = server.client().await;
    let steps = client.maintain(false).await.unwrap();
    let merged = steps.iter().find(|step| step.job == "compaction").unwrap();
    assert!(merged.files_removed > 1, "{steps:?}");
    assert!(
        steps
            .iter()
            .all(|step| step.failed.is_empty() && step.snapshots_removed == 0)
    );
    let steps = client.delete_rows(Some("7")).await.unwrap();
    assert_eq!(steps[0].rows_removed, 1, "{steps:?}");
    let refused = client.query(&format!("SELECT * FROM {at_30}")).await;
    assert_contains(&refused.unwrap_err().to_string(), "were deleted");
    let mut replaced = snapshots(&server, "").await.split_off(1);
    replaced.extend(snapshots(&server, OWN).await.split_off(1));
    assert!(replaced.contains(&first));
    stop(server);

    let server = start(&data, &[&by_day[..], &EXPIRE, &[ADOPT]].concat());
    maintain(&server).await;
    for table in ["", OWN] {
        let left = snapshots(&server, table).await;
        assert!(left.iter().all(|id| !replaced.contains(id)), "{table}");
    }
    assert_eq!(count(&server, "events").await, 39);
    stop(server);

    let restored = root.path("restored");
    watershed(
        0,
        &["restore", "--from-lake", "--data-dir", &restored],
        &by_day,
    );
    let server = start(&restored, &by_day);
    track_and_archive(&server, 40..50).await;
    assert_eq!(count(&server, "events").await, 49);
}

#[tokio::test(flavor = "multi_thread")]
async fn table_of_a_catalog_file_continues() {
    let lake = Root::new();
    continues(&[("WATERSHED_LAKE_DIR", lake.path("lake").leak())], YEAR).await;
}

// A bucket refuses the requests of a clock that is much further off.
#[tokio::test(flavor = "multi_thread")]
async fn table_of_the_clusters_catalog_continues() {
    let seaweed = Seaweed::start();
    let catalog = vec![("WATERSHED_LAKE_CATALOG", "cluster")];
    continues(&[in_bucket(&seaweed), catalog].concat(), 14 * MINUTE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn table_of_a_catalog_server_continues() {
    let seaweed = Seaweed::start();
    let server = RestCatalog::start(&seaweed);
    let uri = &*format!("http://{}", server.address).leak();
    let catalog = vec![
        ("WATERSHED_LAKE_CATALOG", "rest"),
        ("WATERSHED_LAKE_URI", uri),
    ];
    continues(&[in_bucket(&seaweed), catalog].concat(), 14 * MINUTE).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quiet_table_loses_the_files_of_deleted_rows() {
    let root = Root::new();
    let (server, _, clock) = stuck(&root, &[], YEAR).await;
    let (data, client) = (root.path("data"), server.client().await);
    let before = parquet_files(&data);
    clock.set_offset_seconds(YEAR).unwrap();
    client.delete_rows(None).await.unwrap();
    server.kill();
    assert_eq!(parquet_files(&data), before);
    let often = [("WATERSHED_LAKE_EXPIRY_INTERVAL", "1s")];
    let _server = start(&data, &[&EXPIRE[..], &often].concat());
    until("no file has the rows", async || {
        parquet_files(&data).is_empty()
    })
    .await;
}
