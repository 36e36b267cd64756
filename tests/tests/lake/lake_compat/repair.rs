//! A table that release 0ec39cf wrote with wrong column bounds.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, released, until};

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn bounds_of_the_released_version_are_repaired_once() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let sample = released::file("data-format-1-bounds.tar.zst");
        let dir = tempfile::tempdir().unwrap();
        let unpacked = Command::new("tar")
            .arg("-xf")
            .arg(sample)
            .arg("-C")
            .arg(dir.path())
            .status();
        assert!(unpacked.unwrap().success());
        let expected: Value =
            serde_json::from_slice(&std::fs::read(dir.path().join("expected.json")).unwrap())
                .unwrap();
        let (data, mut snapshots) = (dir.path().join("data"), Vec::new());
        for _ in 0..2 {
            let node = Server::start(&data, &["--shards", "2"]);
            let tenant = format!(
                "x-scope-orgid: {}",
                expected["long_tenant"].as_str().unwrap()
            );
            let count = br#"{"sql": "SELECT count(*) AS n FROM events", "format": "csv"}"#;
            assert_eq!(
                curl::post(&format!("{}/v1/sql", node.http), &[&tenant], count).body,
                "n\n70\n"
            );
            let client = node.client().await;
            let replacements = async || {
                let all = client.lake().snapshots().await.unwrap();
                all.into_iter()
                    .filter(|snapshot| snapshot.operation == "replace")
                    .collect::<Vec<_>>()
            };
            // The first one is the compaction that wrote the wrong bounds.
            until("the repair is committed", async || {
                replacements().await.len() > 1
            })
            .await;
            snapshots.push(replacements().await.len());
        }
        assert_eq!(snapshots, [2, 2]);
        let filters = json!([
            ["actor_id", expected["actor"]],
            ["http_url", expected["url"]],
            ["ns", expected["long_tenant"]]
        ]);
        let output = Command::new(needs::foreign("readers/bin/python"))
            .arg(root.join("foreign/check_statistics.py"))
            .args([
                "count",
                &json!({"folder": data.join("lake"), "filters": filters}).to_string(),
            ])
            .output()
            .unwrap();
        let counts = String::from_utf8_lossy(&output.stdout);
        assert_eq!(
            counts.trim(),
            "[[50, 50], [50, 50], [70, 70]]",
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
