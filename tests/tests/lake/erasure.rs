//! After `lake delete`, neither time travel, a backup nor, in time, any file of the lake has the rows.

use std::path::Path;

use serde_json::{Value, json};
use tonic::Code;
use watershed_client::services::lake_service_client::LakeServiceClient;
use watershed_client::{Client, Error};
use watershed_schema::proto::DeleteRowsRequest;
use watershed_test_support::data_files;
use watershed_tests::{number, pyiceberg, texts, until};

use crate::lake::people::People;

/// It sorts last, so it is a column bound.
const VICTIM: &str = "zz-victim-4f9c";
const COUNT: &str = "SELECT count(*) FROM events";

fn files_with_victim(folder: &Path) -> Value {
    pyiceberg::run("find_in_files.py", [folder.as_os_str(), VICTIM.as_ref()])
}

async fn newest_snapshot(client: &Client, table: &str) -> (i64, String) {
    let snapshots = client.lake().table(table).snapshots().await.expect("lists");
    let time = chrono::DateTime::from_timestamp_millis(snapshots[0].at_ms).expect("a time");
    (snapshots[0].id, time.to_rfc3339())
}

async fn is_refused(client: &Client, moment: &str) {
    let sql = format!("SELECT actor_id FROM events_at({moment})");
    let error = client.query(&sql).await.expect_err(&sql).to_string();
    assert!(
        error.contains("rows of this tenant were deleted"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn time_travel_ends_at_the_tenants_deletion() {
    let node = People::start(&["lake.own_tables=own"]);
    node.archive("globex", &[VICTIM]).await;
    let globex = node.client("globex").await;
    let (first, _) = newest_snapshot(&globex, "").await;
    for (tenant, table) in [("acme", ""), ("own", "events_own")] {
        let client = node.client(tenant).await;
        node.archive(tenant, &["ann", VICTIM]).await;
        let (id, time) = newest_snapshot(&client, table).await;
        // A shared snapshot reads an own table as of its time, so it must follow `id`.
        node.archive("globex", &["bob"]).await;
        let (shared_id, _) = newest_snapshot(&client, "").await;
        assert_eq!(node.delete(tenant, "absent").await, 0);
        let before = format!("SELECT count(*) FROM events_at({id})");
        assert_eq!(number(&client, &before).await, 2, "nothing was deleted");
        assert_eq!(node.delete(tenant, VICTIM).await, 1);
        for moment in [id.to_string(), shared_id.to_string(), format!("'{time}'")] {
            is_refused(&client, &moment).await;
        }
        let (id, _) = newest_snapshot(&client, table).await;
        let after = format!("SELECT actor_id FROM events_at({id})");
        assert_eq!(texts(&client, &after).await, ["ann"]);
    }
    let others = format!("SELECT actor_id FROM events_at({first})");
    assert_eq!(texts(&globex, &others).await, [VICTIM]);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_file_of_a_quiet_lake_keeps_deleted_rows() {
    let settings = ["lake.own_tables=own", "lake.snapshots_kept=1000"];
    let node = People::start(&settings);
    for tenant in ["acme", "acme", "own", "own"] {
        node.archive(tenant, &["ann", VICTIM]).await;
    }
    // The remains of a cancelled merge, of a deposed leader and of a killed node.
    let staged = data_files(node.dir.path()).remove(0);
    let merged = "compacted-01990000-0000-7000-8000-000000000000-0.parquet";
    let name = staged.file_name().unwrap().to_str().unwrap();
    let deposed = name.replace(".parquet", "0.parquet");
    let [settled, earlier] =
        ["settled-v2", "settled"].map(|kind| merged.replace("compacted", kind));
    for orphan in [merged, &format!("{merged}#1"), &deposed, &settled, &earlier] {
        std::fs::copy(&staged, staged.with_file_name(orphan)).unwrap();
    }
    node.compact().await;
    // Entries that only the deleting node removes by itself.
    let cache = node.dir.path().join("lake-cache");
    let entries = || cache.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let entries = || entries().filter(|path| !path.ends_with("states"));
    let cached = Vec::from_iter(entries().map(|path| (std::fs::read(&path).unwrap(), path)));
    assert!(!cached.is_empty());
    assert_ne!(files_with_victim(&node.lake()), json!([]));

    for tenant in ["acme", "own"] {
        assert_eq!(node.delete(tenant, VICTIM).await, 2);
    }
    let backup = tempfile::tempdir().unwrap();
    let (_, output) = node
        .server
        .cli(&["backup", backup.path().to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(files_with_victim(backup.path()), json!([]));

    // A file that may be on its way into a snapshot.
    let pending = staged.with_file_name("0-900-901-1.parquet");
    std::fs::write(&pending, "").unwrap();
    let hour_ago = std::time::SystemTime::now() - std::time::Duration::from_secs(3_600);
    let file = std::fs::File::open(&pending).unwrap();
    file.set_modified(hour_ago).unwrap();
    let sooner = ["lake.snapshot_retention=1s", "lake.expiry_interval=1s"];
    let node = node.restart(&[settings, sooner].concat(), |_| {});
    until("no file has the rows", async || {
        files_with_victim(&node.lake()) == json!([])
    })
    .await;
    assert!(pending.exists());
    let _node = node.restart(&[settings, sooner].concat(), |_| {
        for (content, path) in &cached {
            std::fs::write(path, content).unwrap();
        }
    });
    until("the filters of replaced files are gone", async || {
        cached.iter().all(|(_, path)| !path.exists())
    })
    .await;
    assert_eq!(entries().count(), 2, "those of the current files stay");
}

#[tokio::test(flavor = "multi_thread")]
async fn states_on_disk_serve_the_next_start_until_a_deletion() {
    let sql = "SELECT actor_id FROM events GROUP BY 1 ORDER BY 1";
    let hits = r#"watershed_lake_cache_hits_total{kind="states"}"#;
    let node = People::start(&[]);
    node.archive("acme", &["ann", VICTIM]).await;
    assert_eq!(
        texts(&node.client("acme").await, sql).await,
        ["ann", VICTIM]
    );
    let node = node.restart(&[], |_| {});
    assert_eq!(
        texts(&node.client("acme").await, sql).await,
        ["ann", VICTIM]
    );
    assert!(node.server.metric(hits) > 0.0);
    let states = node.dir.path().join("lake-cache/states");
    let has_victim = || {
        let files = states.read_dir().unwrap().flatten();
        let mut contents = files.filter_map(|file| std::fs::read(file.path()).ok());
        contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(VICTIM))
    };
    assert!(has_victim());
    assert_eq!(node.delete("acme", VICTIM).await, 1);
    let node = node.restart(&["lake.expiry_interval=1s"], |_| {});
    assert_eq!(texts(&node.client("acme").await, sql).await, ["ann"]);
    until("no state has the rows", async || !has_victim()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_counts_both_tiers_and_deletes_nothing() {
    let node = People::start(&[]);
    node.archive("acme", &["ann", VICTIM, VICTIM]).await;
    node.archive("globex", &[VICTIM]).await;
    let node = node.restart(&["flush_interval=1h"], |_| {});
    node.send("acme", &["ann", VICTIM]);
    let dry_run = ["lake", "delete", "--tenant", "acme", "--dry-run"];
    let (printed, _) = node
        .server
        .cli(&[&dry_run[..], &["--actor", VICTIM]].concat());
    assert_eq!(
        printed,
        "3 rows would be deleted: 2 in the lake, 1 in the hot tier, 0 in dead letters\n"
    );
    assert!(node.server.cli(&dry_run).0.starts_with("5 rows would"));
    assert_eq!(number(&node.client("acme").await, COUNT).await, 5);
    assert_eq!(node.delete("acme", VICTIM).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_actor_deletes_nothing() {
    let node = People::start(&[]);
    node.send("default", &["ann", "bob"]);
    let client = node.server.client().await;
    let refused = client.delete_rows(Some("")).await;
    assert!(
        matches!(refused, Err(Error::Status(status)) if status.code() == Code::InvalidArgument)
    );
    for (actor, all_rows) in [("", false), ("ann", true)] {
        let actor = actor.to_owned();
        let mut service = LakeServiceClient::new(client.transport());
        let refused = service.delete_rows(DeleteRowsRequest {
            actor,
            all_rows,
            ..DeleteRowsRequest::default()
        });
        assert_eq!(refused.await.unwrap_err().code(), Code::InvalidArgument);
    }
    assert_eq!(number(&client, COUNT).await, 2);

    // As the command line and the client of earlier releases delete a tenant.
    let channel = tonic::transport::Endpoint::from_shared(node.server.grpc.clone()).unwrap();
    let mut earlier = LakeServiceClient::new(channel.connect().await.unwrap());
    earlier
        .delete_rows(DeleteRowsRequest::default())
        .await
        .unwrap();
    assert_eq!(number(&client, COUNT).await, 0);
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn deletion_covers_rows_that_another_engine_removed() {
        let node = People::start(&[]);
        node.archive("acme", &["ann", VICTIM]).await;
        let client = node.client("acme").await;
        let (id, _) = newest_snapshot(&client, "").await;
        node.other_engine("delete_all_but_ann");
        assert_eq!(node.delete("acme", VICTIM).await, 0);
        is_refused(&client, &id.to_string()).await;
        let node = node.restart(&["lake.snapshot_retention=0s"], |_| {});
        node.server.client().await.maintain(false).await.unwrap();
        assert_eq!(files_with_victim(&node.lake()), json!([]));
    }
}
