//! `watershed backup` and `watershed restore`.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::ports::free_port;
use watershed_tests::pyiceberg::read_lake;
use watershed_tests::server::Server;
use watershed_tests::{answered, until};

use crate::storage::common::*;
use crate::storage::servers::{BUCKET, RestCatalog, Seaweed};

const TENANTS: [&str; 2] = ["default", "acme"];

/// Starts three nodes in `NAME-0` to `NAME-2`, with their lake in `NAME-lake`.
async fn start_cluster(root: &Root, name: &str, environment: &Environment<'_>) -> Vec<Server> {
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let (join, secret, lake) = (
        addresses.join(","),
        root.path("secret"),
        root.path(&format!("{name}-lake")),
    );
    fs::write(&secret, &secret).expect("a secret that no other cluster has");
    let node = |place: usize| {
        let own = [
            ("WATERSHED_SHARDS", "2"),
            ("WATERSHED_JOIN", join.as_str()),
            ("WATERSHED_CLUSTER_ADDR", &addresses[place]),
            ("WATERSHED_ADVERTISE_ADDR", &addresses[place]),
            ("WATERSHED_CLUSTER_SECRET_FILE", &secret),
            ("WATERSHED_LAKE_DIR", &lake),
        ];
        start(
            &root.path(&format!("{name}-{place}")),
            &[&own, environment].concat(),
        )
    };
    let nodes = std::thread::scope(|scope| {
        [0, 1, 2]
            .map(|place| scope.spawn(move || node(place)))
            .map(|node| node.join().expect("it starts"))
    });
    let cluster = nodes[0].client().await.cluster();
    until("every group has three voters", async || {
        let now = answered(async || cluster.describe().await).await;
        now.next_step.is_empty() && now.replicas.iter().all(|replica| replica.voters.len() == 3)
    })
    .await;
    nodes.into()
}

/// Sends spans for all tenants at a steady rate, and counts those that were acknowledged.
async fn load(exporter: Exporter, acknowledged: Arc<AtomicU64>) {
    let mut pace = tokio::time::interval(Duration::from_millis(50));
    for first in (0..20_000).step_by(8) {
        pace.tick().await;
        for tenant in TENANTS {
            exporter
                .clone()
                .with_tenant(tenant)
                .until_taken(spans(first, 8))
                .await;
        }
        acknowledged.store(first + 8, Ordering::SeqCst);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_killed_under_load_is_restored_exactly_once() {
    let root = Root::new();
    let settings = [
        ("WATERSHED_HIGH_VOLUME_TENANTS", "default"),
        ("WATERSHED_LAKE_OWN_TABLES", "acme"),
    ];
    let (nodes, backups) = (
        start_cluster(&root, "old", &settings).await,
        root.path("backups"),
    );
    let acknowledged = Arc::new(AtomicU64::new(0));
    let sender = tokio::spawn(load(
        Exporter::connect(&nodes[0].grpc).await,
        Arc::clone(&acknowledged),
    ));
    until("all shards have archived events", async || {
        shards(&nodes[0])
            .await
            .iter()
            .all(|shard| shard.archived_seq > 1)
    })
    .await;
    backup(&nodes[1], &[&backups], &[]);
    let before = acknowledged.load(Ordering::SeqCst);
    let created = backup(&nodes[2], &[&backups], &[]);
    assert!(
        !sender.is_finished() && created["files_copied"].as_u64() < created["files"].as_u64(),
        "{created}"
    );
    drop(nodes);
    sender.abort();
    fs::remove_dir_all(root.path("old-lake")).unwrap();

    watershed(
        0,
        &["restore", &backups, "--data-dir", &root.path("new-0")],
        &[("WATERSHED_LAKE_DIR", &root.path("new-lake"))],
    );
    let mut nodes = start_cluster(&root, "new", &[NO_ARCHIVING]).await;
    // The other two must have received everything, including the routing of the spread tenant.
    nodes.remove(0).kill();
    let mut events = 0;
    for tenant in TENANTS {
        let found = stored(&nodes[0], tenant).await;
        assert_eq!(found.range(..before).count() as u64, before, "{tenant}");
        events += found.len();
    }
    assert_eq!(created["events"], events);
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_are_incremental_and_can_be_chosen_and_pruned() {
    let root = Root::new();
    let [data, backups, older, newer] =
        ["data", "backups", "older", "newer"].map(|name| root.path(name));
    archive(&data, &[("WATERSHED_LAKE_PARTITION", "day")], 0..10).await;
    archive(&data, &[], 10..20).await;
    let server = start(&data, &[NO_ARCHIVING]);
    send(&server, 20..30).await;
    let first = backup(&server, &[&backups], &[]);
    assert_eq!(backup(&server, &[&backups], &[])["bytes_copied"], 0);
    send(&server, 30..40).await;
    assert_eq!(backup(&server, &[&backups], &[])["files_copied"], 1);
    assert_private(&backups);

    watershed(
        0,
        &[
            "restore",
            &backups,
            "--data-dir",
            &older,
            "--backup",
            first["id"].as_str().unwrap(),
        ],
        &[],
    );
    assert_stored(&start(&older, &[]), 0..30).await;
    let last = backup(&server, &[&backups, "--keep", "1"], &[]);
    assert_eq!(last["files"], walk(root.path("backups/files")).len());
    assert_eq!(
        watershed(0, &["restore", &backups, "--list"], &[])
            .lines()
            .count(),
        1
    );
    server.kill();
    fs::remove_dir_all(&data).unwrap();

    watershed(0, &["restore", &backups, "--data-dir", &newer], &[]);
    doctor(0, &newer, &[]);
    // The first forty are retries.
    archive(&newer, &[], 0..50).await;
    assert_stored(&start(&newer, &[]), 0..50).await;
    assert_eq!(read_lake(Path::new(&newer))["iceberg"]["rows"], 50);
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_keeps_dead_letters_and_a_half_finished_commit_once() {
    let root = Root::new();
    let [data, backups, restored] = ["data", "backups", "restored"].map(|name| root.path(name));
    let own = ("WATERSHED_LAKE_OWN_TABLES", "default");
    archive(
        &data,
        &[
            ("FAILPOINTS", "lake::refused=return"),
            ("WATERSHED_ARCHIVE_ATTEMPTS", "1"),
        ],
        0..10,
    )
    .await;
    archive(&data, &[own], 10..20).await;
    let server = start(&data, &[own, ("FAILPOINTS", "lake::between_tables=return")]);
    send(&server, 20..30).await;
    until_readyz(&server, "fail point").await;
    backup(&server, &[&backups], &[]);
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    let server = start(&restored, &[]);
    assert_stored(&server, 10..30).await;
    assert!(
        server
            .cli(&["lake", "dead-letters", "replay"])
            .1
            .status
            .success()
    );
    until_archived(&server).await;
    assert_stored(&server, 0..30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_refuses_damaged_backups_and_occupied_folders() {
    let root = Root::new();
    let [data, backups, restored] = ["data", "backups", "restored"].map(|name| root.path(name));
    let restore =
        |code, data_dir: &str| watershed(code, &["restore", &backups, "--data-dir", data_dir], &[]);
    assert_contains(&restore(1, &restored), "has no backup");
    archive(&data, &[], 0..10).await;
    let server = start(&data, &[]);
    backup(&server, &[&backups], &[]);
    assert_contains(&restore(1, &data), "is not empty");
    let file = parquet_files(&backups).pop_first().unwrap();
    let mut content = fs::read(&file).unwrap();
    content[100] ^= 1;
    fs::write(&file, content).unwrap();
    assert_contains(&restore(1, &restored), "checksum is wrong");
    fs::remove_file(&file).unwrap();
    assert_contains(&restore(1, &restored), "is missing");
    assert_eq!(backup(&server, &[&backups], &[])["files_copied"], 1);
    restore(0, &restored);
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_backup_is_restored_into_a_rest_catalog() {
    let (root, seaweed) = (Root::new(), Seaweed::start());
    let catalog = RestCatalog::start(&seaweed);
    let [local, remote, kept] = ["local", "remote", "kept"].map(|name| root.path(name));
    let (endpoint, uri) = (seaweed.url(), format!("http://{}", catalog.address));
    let (backups, warehouse) = (
        format!("s3://{BUCKET}/backups"),
        format!("s3://{BUCKET}/rest"),
    );
    let rest = [
        ("WATERSHED_LAKE_S3_ENDPOINT", endpoint.as_str()),
        ("WATERSHED_LAKE_S3_REGION", "us-east-1"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
        ("WATERSHED_LAKE_CATALOG", "rest"),
        ("WATERSHED_LAKE_URI", &uri),
        ("WATERSHED_LAKE_WAREHOUSE", &warehouse),
        NO_ARCHIVING,
    ];
    assert_contains(&doctor(0, &remote, &rest), "the table will be created");
    archive(&local, &[], 0..10).await;
    backup(&start(&local, &[]), &[&backups], &rest);
    watershed(0, &["restore", &backups, "--data-dir", &remote], &rest);
    let server = start(&remote, &rest);
    send(&server, 10..20).await;
    backup(&server, &[&backups], &rest);
    assert_eq!(
        backup(&server, &[&backups, "--keep", "1"], &rest)["files_copied"],
        0
    );
    send(&server, 20..30).await;
    stop(server);
    assert_contains(&doctor(0, &remote, &rest), "all files are in place");

    assert_contains(
        &watershed(1, &["restore", &backups, "--data-dir", &kept], &rest),
        "lake is not empty",
    );
    watershed(
        0,
        &["restore", &backups, "--data-dir", &kept, "--keep-lake"],
        &rest,
    );
    assert_contains(&doctor(1, &remote, &rest), "belongs to another owner");
    archive(&kept, &rest, 30..40).await;
    let server = start(&kept, &rest);
    until_archived(&server).await;
    assert_stored(&server, 0..40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_outlives_the_folder_with_its_catalog() {
    let (root, seaweed) = (Root::new(), Seaweed::start());
    let [lost, kept, new, backups] = ["lost", "kept", "new", "backups"].map(|name| root.path(name));
    let (endpoint, warehouse) = (seaweed.url(), format!("s3://{BUCKET}/lake"));
    let bucket = [
        ("WATERSHED_LAKE_S3_ENDPOINT", endpoint.as_str()),
        ("WATERSHED_LAKE_S3_REGION", "us-east-1"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
        ("WATERSHED_LAKE_WAREHOUSE", &warehouse),
    ];
    archive(&lost, &bucket, 0..10).await;
    backup(&start(&lost, &bucket), &[&backups], &bucket);
    archive(&lost, &bucket, 10..20).await;
    watershed(
        0,
        &["restore", &backups, "--data-dir", &kept, "--keep-lake"],
        &bucket,
    );
    archive(&kept, &bucket, 20..30).await;
    assert_stored(&start(&new, &[&bucket[..], &[ADOPT]].concat()), 0..30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kept_lake_with_a_newer_dead_letter_is_refused() {
    let root = Root::new();
    let [lost, new, lake, backups] = ["lost", "new", "lake", "backups"].map(|name| root.path(name));
    let shared = ("WATERSHED_LAKE_DIR", lake.as_str());
    let server = start(&lost, &[shared, NO_ARCHIVING]);
    send(&server, 0..10).await;
    backup(&server, &[&backups], &[]);
    drop(server);
    let refusing = [
        shared,
        ("FAILPOINTS", "lake::refused=return"),
        ("WATERSHED_ARCHIVE_ATTEMPTS", "1"),
    ];
    until_archived(&start(&lost, &refusing)).await;
    let output = watershed(
        1,
        &["restore", &backups, "--data-dir", &new, "--keep-lake"],
        &[shared],
    );
    assert_contains(&output, "is not in the backup but has events of it");
}
