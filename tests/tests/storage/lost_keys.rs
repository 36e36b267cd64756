//! A node that had API keys stays closed when they are lost.

use std::fs;

use watershed_tests::curl;
use watershed_tests::server::Server;

use crate::storage::common::*;

const ADMIN: &str = "the-admin-key-of-a-test";
const WITH_ADMIN: (&str, &str) = ("WATERSHED_ADMIN_KEY", ADMIN);

fn create_key(server: &Server) {
    let arguments = ["keys", "create", "--tenant", "acme", "--scope", "query"];
    watershed(0, &arguments, &[("WATERSHED_ENDPOINT", &server.grpc)]);
}

fn status_without_key(server: &Server) -> u16 {
    let (url, json) = (
        format!("{}/v1/sql", server.http),
        "Content-Type: application/json",
    );
    curl::post(&url, &[json], br#"{"sql":"SELECT count(*) FROM events"}"#).status
}

#[test]
fn adopted_folder_and_its_backups_stay_closed() {
    let root = Root::new();
    let [data, backups, restored] = ["data", "backups", "restored"].map(|name| root.path(name));
    let server = start(&data, &[]);
    create_key(&server);
    stop(server);
    remove_database(&root.path("data/shards/control.db"));
    assert_refused(&data, &[ADOPT], "start with an admin key");
    let server = start(&data, &[ADOPT, ("WATERSHED_AUTH", "off")]);
    assert_eq!(status_without_key(&server), 200);
    backup(&server, &[&backups], &[]);
    drop(server);
    assert_eq!(status_without_key(&start(&data, &[])), 401);
    watershed(0, &["restore", &backups, "--data-dir", &restored], &[]);
    assert_eq!(status_without_key(&start(&restored, &[])), 401);
}

#[test]
fn control_log_from_before_the_first_key_does_not_open_the_node() {
    let root = Root::new();
    let [data, logs, older] = ["data", "data/shards", "older"].map(|name| root.path(name));
    let no_lake = [("WATERSHED_LAKE_CATALOG", "none")];
    stop(start(&data, &no_lake));
    run("cp", &["-r", &logs, &older]);
    let server = start(&data, &no_lake);
    create_key(&server);
    stop(server);
    fs::remove_dir_all(&logs).unwrap();
    fs::rename(&older, &logs).unwrap();
    assert_eq!(status_without_key(&start(&data, &no_lake)), 401);
}

#[test]
fn lake_that_outlives_its_folder_stays_closed() {
    let root = Root::new();
    let [lost, kept, adopted, lake, backups] =
        ["lost", "kept", "adopted", "lake", "backups"].map(|name| root.path(name));
    let lake = ("WATERSHED_LAKE_DIR", lake.as_str());
    let server = start(&lost, &[lake]);
    backup(&server, &[&backups], &[]);
    create_key(&server);
    stop(server);
    fs::remove_dir_all(&lost).unwrap();

    watershed(
        0,
        &["restore", &backups, "--data-dir", &kept, "--keep-lake"],
        &[lake],
    );
    let server = start(&kept, &[lake]);
    assert_eq!(status_without_key(&server), 401);
    stop(server);
    let refusal = watershed(1, &["serve", "--data-dir", &adopted], &[lake, ADOPT]);
    assert_contains(&refusal, "start with an admin key");
    stop(start(&adopted, &[lake, ADOPT, WITH_ADMIN]));
    assert_eq!(status_without_key(&start(&adopted, &[lake])), 401);
}

#[test]
fn lake_without_keys_is_adopted_without_one() {
    let root = Root::new();
    let lake = root.path("lake");
    let lake = ("WATERSHED_LAKE_DIR", lake.as_str());
    let server = start(&root.path("lost"), &[lake]);
    // The refusal is an audit event of the same name.
    let invalid = ["keys", "create", "--tenant", "_audit", "--scope", "query"];
    assert!(!server.cli(&invalid).1.status.success());
    stop(server);
    assert_eq!(parquet_files(lake.1).len(), 1);
    let server = start(&root.path("adopted"), &[lake, ADOPT]);
    assert_eq!(status_without_key(&server), 200);
}
