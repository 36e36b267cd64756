//! Data folders that are moved or copied, and the owner of a lake.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::pyiceberg::read_lake;
use watershed_tests::server::Server;
use watershed_tests::{needs, number, until};

use crate::storage::common::*;

/// Written by release 0ec39cf in [`SAMPLE_ORIGIN`], and ended by `kill -9`.
const SAMPLE: &str = "data-format-1.tar.zst";
const SAMPLE_ORIGIN: &str = "/var/tmp/watershed-format-1";
const SAMPLE_ROWS: u64 = 87;

async fn open_sample(folder: &str) {
    unpack(SAMPLE, folder);
    let data = format!("{folder}/data");
    assert_refused(&data, &[], "was made with 2");
    let environment = [("WATERSHED_SHARDS", "2"), NO_ARCHIVING];
    doctor(0, &data, &environment);
    let server = start(&data, &environment);
    let mut found = BTreeSet::new();
    for tenant in ["default", "acme", "globex"] {
        for sql in [
            "SELECT event_type, count(*) AS n, count(DISTINCT id) AS ids FROM events GROUP BY 1",
            "SELECT _tier, count(*) AS n FROM events GROUP BY 1",
        ] {
            let (rows, _) = server.cli(&["query", "--tenant", tenant, "--format", "ndjson", sql]);
            found.extend(rows.lines().map(|row| format!("{tenant} {row}")));
        }
    }
    let expected = fs::read_to_string(format!("{folder}/expected.txt")).expect("reads");
    assert_eq!(found, expected.lines().map(str::to_owned).collect());
    stop(server);
    assert_private(&data);
    assert_eq!(
        read_lake(Path::new(&data))["iceberg"]["places"],
        SAMPLE_ROWS
    );
    let duckdb = Command::new(needs::foreign("readers/bin/python"))
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/foreign/count_duckdb.py"
        ))
        .arg(format!("{data}/lake/catalog.db"))
        .output()
        .expect("DuckDB is installed");
    assert_eq!(
        String::from_utf8_lossy(&duckdb.stdout).trim(),
        SAMPLE_ROWS.to_string(),
        "{duckdb:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn released_sample_opens_in_another_location() {
    let root = Root::new();
    let folder = root.path("watershed/events/an other");
    fs::create_dir_all(&folder).unwrap();
    open_sample(&folder).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_sample_opens_in_its_original_location() {
    let (parent, name) = SAMPLE_ORIGIN.rsplit_once('/').unwrap();
    let _removed_when_dropped = tempfile::Builder::new()
        .prefix(name)
        .rand_bytes(0)
        .tempdir_in(parent)
        .unwrap_or_else(|error| panic!("this test must create {SAMPLE_ORIGIN}: {error}"));
    open_sample(SAMPLE_ORIGIN).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_never_touches_the_original() {
    let root = Root::new();
    let (original, copy) = (root.path("original"), root.path("copy"));
    archive(&original, &[], 0..10).await;
    run("cp", &["-r", &original, &copy]);
    archive(&original, &[], 10..20).await;
    run(
        "find",
        &[&original, "-exec", "touch", "-d", "3 days ago", "{}", "+"],
    );
    let before = contents(&original);

    let server = start(
        &copy,
        &[
            ("WATERSHED_LAKE_SNAPSHOT_RETENTION", "1s"),
            ("WATERSHED_LAKE_SNAPSHOTS_KEPT", "1"),
        ],
    );
    send(&server, 100..110).await;
    until_archived(&server).await;
    let steps = server.client().await.maintain(false).await.unwrap();
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
    assert_eq!(contents(&original), before);
    assert_stored(&start(&original, &[]), 0..20).await;
    fs::remove_dir_all(&original).unwrap();
    assert_stored(&server, (0..10).chain(100..110)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn move_keeps_staged_files_own_tables_and_history_even_if_interrupted() {
    let root = Root::new();
    let [first, second, third] = ["a", "b", "c"].map(|name| root.path(name));
    let own = ("WATERSHED_LAKE_OWN_TABLES", "default");
    archive(&first, &[], 0..10).await;
    archive(&first, &[own], 10..20).await;
    let mut server = start(
        &first,
        &[own, ("FAILPOINTS", "archive::after_staged=panic")],
    );
    send(&server, 20..30).await;
    until("the node dies with staged files", async || {
        !server.is_running()
    })
    .await;

    fs::rename(&first, &second).unwrap();
    assert_contains(&doctor(0, &second, &[]), "the lake was moved");
    let crash = [("FAILPOINTS", "lake::after_relocation=panic")];
    assert!(Server::start_with(Path::new(&second), &["--shards", "1"], &crash).is_none());
    fs::rename(&second, &third).unwrap();
    let server = start(&format!("{third}/../c/"), &[]);
    until_archived(&server).await;
    assert_stored(&server, 0..30).await;
    assert!(!Path::new(&first).exists() && !Path::new(&second).exists());
    let client = server.client().await;
    let oldest = client.lake().snapshots().await.unwrap().pop().unwrap().id;
    assert_eq!(
        number(
            &client,
            &format!("SELECT count(span_id) FROM events_at({oldest})")
        )
        .await,
        10
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn warehouse_that_is_set_too_late_is_reported() {
    let root = Root::new();
    let [early, late] = ["early", "late"].map(|name| root.path(name));
    let location = format!("file://{}/", root.path("warehouse"));
    let setting = [("WATERSHED_LAKE_WAREHOUSE", location.as_str())];
    archive(&late, &[], 0..10).await;
    let warning = format!("still archived to {late}/lake/warehouse/watershed/events,");
    assert_contains(&doctor(0, &late, &setting), &warning);
    archive(&early, &setting, 0..10).await;
    assert!(!doctor(0, &early, &setting).contains("still archived"));
}

#[tokio::test(flavor = "multi_thread")]
async fn second_owner_of_an_external_lake_is_refused() {
    for (setting, scheme) in [
        ("WATERSHED_LAKE_DIR", ""),
        ("WATERSHED_LAKE_WAREHOUSE", "file://"),
    ] {
        let root = Root::new();
        let [original, copy, retired, lake] =
            ["original", "copy", "retired", "lake"].map(|name| root.path(name));
        let location = format!("{scheme}{lake}");
        let shared = [(setting, location.as_str())];
        archive(&original, &shared, 0..10).await;
        run("cp", &["-r", &original, &copy]);
        let before = contents(&lake);
        assert_refused(&copy, &shared, "is a copy of");
        assert_refused(&root.path("new"), &shared, "adopt_lake");
        assert_eq!(contents(&lake), before);

        fs::rename(&original, &retired).unwrap();
        assert_stored(&start(&copy, &shared), 0..10).await;
        assert_refused(&retired, &shared, "belongs to another owner");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_on_another_machine_is_refused_while_the_original_runs() {
    let root = Root::new();
    let [original, copy, lake] = ["original", "copy", "lake"].map(|name| root.path(name));
    let shared = [("WATERSHED_LAKE_DIR", lake.as_str())];
    archive(&original, &shared, 0..10).await;
    run("cp", &["-r", &original, &copy]);
    // On another machine, nothing is at the original's path.
    let record = root.path("copy/folder.json");
    let text = fs::read_to_string(&record).unwrap();
    // Without the white space at its end, which is its checksum.
    let text = text.trim_end().replace(&original, &root.path("nowhere"));
    fs::write(&record, text).unwrap();

    let server = start(&original, &shared);
    assert_refused(&copy, &shared, "which is running");
    stop(server);
    assert_stored(&start(&copy, &shared), 0..10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_copy_acknowledges_nothing_while_its_lake_is_away() {
    let root = Root::new();
    let [data, older, lake, away] = ["data", "older", "lake", "away"].map(|name| root.path(name));
    let shared = [("WATERSHED_LAKE_DIR", lake.as_str())];
    archive(&data, &shared, 0..10).await;
    run("cp", &["-r", &data, &older]);
    archive(&data, &shared, 10..20).await;
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&lake, &away).unwrap();

    drop(start(&older, &shared));
    let server = start(&older, &shared);
    let exporter = Exporter::connect(&server.grpc).await;
    let refused = exporter.traces(spans(20, 5)).await.unwrap_err();
    assert_contains(refused.message(), "was moved or copied");
    fs::rename(&away, &lake).unwrap();
    until_readyz(&server, "the lake is ahead").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_folder_adopts_the_lake_of_a_lost_one() {
    let root = Root::new();
    let [lost, new, lake] = ["lost", "new", "lake"].map(|name| root.path(name));
    let shared = ("WATERSHED_LAKE_DIR", lake.as_str());
    for first in [0, 10, 20] {
        archive(&lost, &[shared], first..first + 10).await;
    }
    let server = start(&new, &[shared, ADOPT]);
    send(&server, 30..40).await;
    until_archived(&server).await;
    assert_stored(&server, 0..40).await;
}

#[test]
fn doctor_creates_nothing_and_reports_the_lock() {
    let root = Root::new();
    let data = root.path("data");
    doctor(0, &data, &[]);
    assert!(!Path::new(&data).exists());
    let _server = start(&data, &[]);
    for (code, command) in [(0, "doctor"), (1, "serve")] {
        assert_contains(
            &watershed(code, &[command, "--data-dir", &data], &[]),
            "another process uses it",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_readable_by_their_owner_only() {
    let root = Root::new();
    archive(&root.path("data"), &[], 0..10).await;
    assert_private(&root.path("data"));
}
