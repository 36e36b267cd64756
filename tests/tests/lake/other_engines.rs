//! PyIceberg changes the table of a running node: the change works, or is reported with its remedy.

use std::process::Command;

use futures::StreamExt as _;
use serde_json::json;
use watershed_client::{Filter, Start};
use watershed_tests::{curl, texts, until};

use crate::lake::people::{People, other_engine};

const ACTORS: [&str; 3] = ["ann", "bob", "cy"];

async fn started() -> People {
    let node = People::start(&[]);
    node.archive("acme", &ACTORS).await;
    node
}

/// Archives, deletes and compacts after a change, and reads all columns back at each step.
async fn works(node: &People) {
    let client = node.client("acme").await;
    let check = async |expected: &[&str]| {
        let sql =
            "SELECT actor_id || actor_name || session_id FROM events WHERE _shard >= 0 ORDER BY 1";
        let whole = Vec::from_iter(expected.iter().map(|id| format!("{id}name-{id}session")));
        assert_eq!(texts(&client, sql).await, whole);
        let sql =
            "SELECT actor_name FROM events WHERE actor_id = 'ann' ORDER BY timestamp DESC LIMIT 5";
        assert_eq!(texts(&client, sql).await, ["name-ann"]);
    };
    check(&ACTORS).await;
    node.archive("acme", &["bob", "dan"]).await;
    check(&["ann", "bob", "bob", "cy", "dan"]).await;
    assert_eq!(node.delete("acme", "bob").await, 2);
    check(&["ann", "cy", "dan"]).await;
    node.compact().await;
    check(&["ann", "cy", "dan"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn added_columns_keep_their_values() {
    let node = started().await;
    assert_eq!(node.other_engine("metrics_mode"), "truncate(64)");
    node.other_engine("add_columns");
    works(&node).await;
    assert_eq!(node.other_engine("rows_with_own_values"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn stream_reads_renamed_columns_from_the_lake() {
    let node = started().await;
    node.other_engine("rename_columns");
    // A restored node has these events only in its lake.
    let (backup, dir) = (node.dir.path().join("backup"), tempfile::tempdir().unwrap());
    let backup = backup.to_str().unwrap();
    let data_dir = dir.path().to_str().unwrap();
    for command in [
        &["backup", backup][..],
        &["restore", backup, "--data-dir", data_dir],
    ] {
        let (_, output) = node.server.cli(command);
        assert!(output.status.success(), "{output:?}");
    }
    let restored = watershed_tests::server::Server::start(dir.path(), &[]);
    let client = restored.client().await.with_tenant("acme").unwrap();
    let mut stream = client.subscribe(Filter::default(), Start::Earliest);
    let mut names = Vec::new();
    while names.len() < ACTORS.len() {
        let item = stream.next().await.unwrap().unwrap();
        names.extend(
            item.events
                .iter()
                .map(|(_, event)| event.actor_name.clone().unwrap()),
        );
    }
    assert_eq!(names, ["name-ann", "name-bob", "name-cy"]);
}

/// Waits for the message in `/readyz`, and finds it in `lake maintain` and `doctor`.
async fn is_reported(node: &People, message: &str) {
    until("/readyz has the message", async || {
        let answer = curl::get(&format!("{}/readyz", node.server.http));
        answer.status == 200 && answer.body.contains(message)
    })
    .await;
    let (printed, output) = node.server.cli(&["lake", "maintain"]);
    assert!(
        printed.contains(message) && !output.status.success(),
        "{printed}"
    );
    let mut doctor = Command::new(watershed_tests::binary());
    doctor.args(["doctor", "--data-dir"]).arg(node.dir.path());
    doctor.args(["--grpc-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"]);
    let output = doctor.env("WATERSHED_ENDPOINT", &node.server.grpc).output();
    let printed = String::from_utf8(output.expect("runs").stdout).expect("text");
    assert!(printed.contains(message), "{printed}");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn renamed_columns_are_found_by_field_id() {
        let node = started().await;
        node.other_engine("rename_columns");
        works(&node).await;
        assert_eq!(
            node.other_engine("renamed_values"),
            json!({"person": ["name-ann", "name-cy", "name-dan"], "session_id": ["ann", "cy", "dan"], "actor_name": []})
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn file_without_field_ids_is_read_by_the_name_mapping() {
        let node = started().await;
        node.other_engine("add_file_without_ids");
        works(&node).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn dropped_column_returns_with_its_values() {
        let node = started().await;
        node.other_engine("drop_column");
        works(&node).await;
        assert_eq!(node.other_engine("restored_values"), 3);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn required_column_is_reported_and_maintenance_does_not_hang() {
        let node = started().await;
        node.other_engine("require_column");
        let message = "column must is required but events may lack it: make it optional";
        is_reported(&node, message).await;
        node.send("acme", &["dan"]);
        let node = node.restart(&[], |_| {});
        until("archiving fails", async || {
            node.server.metric("watershed_archive_failures_total") > 0.0
        })
        .await;
        is_reported(&node, message).await;
        let refused = node.client("acme").await.delete_rows(Some("dan")).await;
        assert!(refused.unwrap_err().to_string().contains(message));
        node.other_engine("make_optional");
        assert_eq!(node.delete("acme", "dan").await, 1);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn other_partitions_are_reported_and_reset_by_a_restart() {
        let node = started().await;
        node.other_engine("partition_by_tenant");
        node.other_engine("rewrite");
        is_reported(&node, "change the partition spec back, or restart a node").await;
        let node = node.restart(&[], |_| {});
        node.archive("acme", &["bob"]).await;
        assert_eq!(node.delete("acme", "bob").await, 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn tag_that_keeps_deleted_rows_and_version_3_are_reported() {
        let node = started().await;
        node.other_engine("tag");
        assert_eq!(node.delete("acme", "bob").await, 1);
        is_reported(&node, "the tag or branch audit: remove it").await;
        let node = node.restart(&[], |lake| drop(other_engine(lake, "version_3")));
        is_reported(
            &node,
            "the format version is v3, not 2: run `watershed backup`",
        )
        .await;
    }
}
