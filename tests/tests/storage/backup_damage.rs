//! Damaged files and manifests of backups, and destinations with backups of several clusters.

use std::fs;

use serde_json::Value;
use watershed_lake::storage::{Files, S3};
use watershed_tests::server::Server;

use crate::storage::common::*;
use crate::storage::servers::{BUCKET, Seaweed};

/// A folder or a prefix in a bucket.
struct Destination {
    url: String,
    files: Files,
    settings: Vec<(&'static str, String)>,
    _seaweed: Option<Seaweed>,
}

impl Destination {
    fn folder(root: &Root) -> Self {
        Self {
            url: format!("file://{}", root.path("backups")),
            files: Files::new(S3::default()),
            settings: Vec::new(),
            _seaweed: None,
        }
    }

    fn bucket() -> Self {
        let seaweed = Seaweed::start();
        Self {
            url: format!("s3://{BUCKET}/backups"),
            files: Files::new(seaweed.s3()),
            settings: vec![
                ("WATERSHED_LAKE_S3_ENDPOINT", seaweed.url()),
                ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test".to_owned()),
                ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test".to_owned()),
            ],
            _seaweed: Some(seaweed),
        }
    }

    #[track_caller]
    fn run(&self, code: i32, command: &str, arguments: &[&str]) -> String {
        let settings = self.settings.iter().map(|(name, value)| (*name, &**value));
        watershed(
            code,
            &[&[command, &self.url], arguments].concat(),
            &Vec::from_iter(settings),
        )
    }

    #[track_caller]
    fn backup(&self, server: &Server, arguments: &[&str]) -> Value {
        let arguments = [&["--json", "--endpoint", &server.grpc], arguments].concat();
        json_of(&self.run(0, "backup", &arguments))
    }

    fn ids(&self) -> Vec<Value> {
        let listed = json_of(&self.run(0, "restore", &["--list", "--json"]));
        let backups = listed.as_array().expect("a list").iter();
        backups.map(|backup| backup["id"].clone()).collect()
    }

    async fn read(&self, path: &str) -> Vec<u8> {
        let file = self.files.io().new_input(format!("{}/{path}", self.url));
        file.expect("a path").read().await.expect("reads").into()
    }

    async fn write(&self, path: &str, content: &[u8]) {
        let file = self.files.io().new_output(format!("{}/{path}", self.url));
        let written = file.expect("a path").write(content.to_vec().into()).await;
        written.expect("writes");
    }

    async fn flip_bit(&self, name: &Value) {
        let path = format!("files/{}", name.as_str().expect("a name"));
        let mut content = self.read(&path).await;
        content[20] ^= 1;
        self.write(&path, &content).await;
    }
}

fn id(backup: &Value) -> &str {
    backup["id"].as_str().expect("an id")
}

fn manifest_of(backup: &Value) -> String {
    format!("backups/{}.json", id(backup))
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_replaces_damaged_files_and_reports_lost_ones() {
    for in_bucket in [false, true] {
        let root = Root::new();
        let backups = if in_bucket {
            Destination::bucket()
        } else {
            Destination::folder(&root)
        };
        let [data, restored] = ["data", "restored"].map(|name| root.path(name));
        archive(&data, &[], 0..10).await;
        let server = start(&data, &[NO_ARCHIVING]);
        send(&server, 10..20).await;
        let first = backups.backup(&server, &[]);
        let manifest: Value =
            serde_json::from_slice(&backups.read(&manifest_of(&first)).await).unwrap();
        let lake = &manifest["tables"][0]["manifests"][0];
        let events = &manifest["shards"][0]["segments"][0];
        for name in [
            &lake["data_files"][0],
            &lake["file"],
            &manifest["control"],
            events,
        ] {
            backups.flip_bit(name).await;
        }
        assert_contains(
            &backups.run(1, "restore", &["--data-dir", &restored]),
            "--verify",
        );
        // The next backup has the events in another file.
        send(&server, 20..30).await;
        let second = backups.backup(&server, &["--verify"]);
        assert_eq!(
            [&second["files_damaged"], &second["files_replaced"]],
            [4, 3]
        );
        assert_contains(&second["warnings"].to_string(), id(&first));
        assert_contains(
            &backups.run(0, "restore", &["--list"]),
            "INCOMPLETE: 1 files",
        );
        backups.run(0, "restore", &["--data-dir", &restored]);
        assert_stored(&start(&restored, &[]), 0..30).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_file_in_the_lake_fails_the_backup() {
    let root = Root::new();
    let [data, restored] = ["data", "restored"].map(|name| root.path(name));
    let backups = Destination::folder(&root);
    archive(&data, &[], 0..1_000).await;
    let server = start(&data, &[]);
    let file = parquet_files(&data).pop_first().unwrap();
    let good = fs::read(&file).unwrap();
    for zeroed in [0..good.len(), 0..512, good.len() - 512..good.len() - 8] {
        let mut content = good.clone();
        content[zeroed].fill(0);
        fs::write(&file, content).unwrap();
        let output = backups.run(1, "backup", &["--endpoint", &server.grpc]);
        assert_contains(
            &output,
            &format!("{} is damaged in the lake", file.display()),
        );
    }
    fs::write(&file, good).unwrap();
    assert_eq!(backups.ids().len(), 0);
    backups.backup(&server, &[]);
    backups.run(0, "restore", &["--data-dir", &restored]);
    assert_stored(&start(&restored, &[]), 0..1_000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_spares_other_clusters_and_continues_after_a_restore() {
    let root = Root::new();
    let backups = Destination::folder(&root);
    let [data, empty, second, third, last] =
        ["data", "empty", "second", "third", "last"].map(|name| root.path(name));
    archive(&data, &[], 0..10).await;
    let server = start(&data, &[NO_ARCHIVING]);
    let restored_from = backups.backup(&server, &[]);
    send(&server, 10..20).await;
    let later = backups.backup(&server, &[]);

    let of_empty = backups.backup(&start(&empty, &[]), &["--keep", "1"]);
    assert_eq!(of_empty["backups_deleted"], 0);
    assert_contains(
        &of_empty["warnings"].to_string(),
        "2 backups of other clusters",
    );
    let output = backups.run(0, "restore", &["--data-dir", &root.path("newest")]);
    assert_contains(&output, &format!("such as {} with 20 events", id(&later)));

    backups.run(
        0,
        "restore",
        &["--data-dir", &second, "--backup", id(&restored_from)],
    );
    backups.backup(&start(&second, &[]), &[]);
    backups.run(0, "restore", &["--data-dir", &third]);
    let newest = backups.backup(&start(&third, &[]), &["--keep", "1"]);
    assert_eq!(backups.ids(), [id(&later), id(&of_empty), id(&newest)]);
    backups.run(0, "restore", &["--data-dir", &last, "--backup", id(&later)]);
    assert_stored(&start(&last, &[]), 0..20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_manifest_hides_no_backup_and_keeps_its_files() {
    for in_bucket in [false, true] {
        let root = Root::new();
        let backups = if in_bucket {
            Destination::bucket()
        } else {
            Destination::folder(&root)
        };
        let [data, restored] = ["data", "restored"].map(|name| root.path(name));
        let server = start(&data, &[NO_ARCHIVING]);
        send(&server, 0..10).await;
        let first = backups.backup(&server, &[]);
        send(&server, 10..20).await;
        let second = backups.backup(&server, &[]);
        let manifest = backups.read(&manifest_of(&second)).await;
        backups.write(&manifest_of(&second), &manifest[..100]).await;

        let listed = backups.run(0, "restore", &["--list"]);
        assert_contains(&listed, &format!("{}: 10 events", id(&first)));
        assert_contains(&listed, &format!("{}: DAMAGED", id(&second)));
        let refusal = backups.run(1, "restore", &["--data-dir", &restored]);
        assert_contains(&refusal, &format!("--backup {}", id(&first)));
        send(&server, 20..30).await;
        assert_eq!(
            backups.backup(&server, &["--keep", "2"])["backups_deleted"],
            0
        );
        let last = backups.backup(&server, &["--keep", "1"]);
        assert_contains(&last["warnings"].to_string(), &manifest_of(&second));
        assert_eq!(backups.ids(), [id(&second), id(&last)]);

        backups.write(&manifest_of(&second), &manifest).await;
        backups.run(
            0,
            "restore",
            &["--data-dir", &restored, "--backup", id(&second)],
        );
        assert_stored(&start(&restored, &[]), 0..20).await;
    }
}
