//! Nodes with `profile = "r2"` behind the documented rules of R2 and its catalog.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use watershed_lake::storage::{Files, Keys, S3};
use watershed_test_support::assert_contains;
use watershed_test_support::r2::{BUCKET, Class, R2, READ_ONLY_TOKEN};
use watershed_test_support::servers::s3_at;
use watershed_test_support::servers::seaweed::WRITER;
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{answered, number, released, until};

pub(crate) const COUNT: &str = "SELECT count(*) FROM events";
const ARCHIVED: &str = "SELECT count(*) FROM events WHERE _tier != 'hot'";
const QUICK: (&str, &str) = ("WATERSHED_FLUSH_INTERVAL", "1s");
const BLOCKED: &str = "FailedToSetProperties: write.metadata.metrics.default";

pub(crate) async fn send(node: &Server, first: u64) {
    let exporter = Exporter::connect(&node.grpc).await;
    exporter.until_taken(spans(first, 10)).await;
}

pub(crate) async fn archived(node: &Server, rows: i64) {
    let client = node.client().await;
    until("the rows are archived", async || {
        number(&client, ARCHIVED).await >= rows
    })
    .await;
    assert_eq!(number(&client, COUNT).await, rows);
}

/// Returns the report of `doctor`, which must end with `code`.
pub(crate) fn doctor(dir: &Path, variables: &[(&str, &str)], code: i32) -> String {
    let output = Command::new(watershed_tests::binary())
        .arg("doctor")
        .env("WATERSHED_DATA_DIR", dir)
        .env("WATERSHED_GRPC_ADDR", "127.0.0.1:0")
        .env("WATERSHED_HTTP_ADDR", "127.0.0.1:0")
        .envs(variables.iter().copied())
        .output()
        .expect("the binary runs");
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn read_once(r2: &R2, rows: u64) -> serde_json::Value {
    let seen = r2.pyiceberg();
    assert_eq!([&seen["rows"], &seen["ids"], &seen["places"]], [rows; 3]);
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn new_table_is_filled_and_doctor_names_the_refusals() {
    let (r2, dir) = (R2::start().await, tempfile::tempdir().unwrap());
    let reader = [
        r2.profile(),
        vec![("WATERSHED_LAKE_TOKEN", READ_ONLY_TOKEN)],
    ]
    .concat();
    assert_contains(&doctor(dir.path(), &reader, 1), "the token may only read");
    assert_contains(&doctor(dir.path(), &r2.profile(), 0), BLOCKED);
    r2.take_usage();

    let node = Server::start_with(dir.path(), &[], &[r2.profile(), vec![QUICK]].concat()).unwrap();
    send(&node, 0).await;
    archived(&node, 10).await;
    assert_eq!(node.log().matches(BLOCKED).count(), 1);
    r2.usage().assert_within_rules(1);

    // Where the hint is allowed, `doctor` neither objects nor sets it.
    r2.set_lenient(true);
    let report = doctor(dir.path(), &r2.profile(), 0);
    assert!(
        !report.contains("hint") && !report.contains("commit"),
        "{report}"
    );
    let seen = read_once(&r2, 10);
    assert!(seen["properties"]["write.metadata.metrics.default"].is_null());
    assert_eq!(
        seen["properties"]["read.parquet.vectorization.enabled"],
        "false"
    );
    assert_eq!(seen["sorted"][2], "metric_series");
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_takes_parts_and_concurrent_writes_of_a_key() {
    let r2 = R2::start().await;
    let io = Files::new(S3 {
        keys: Keys::of(WRITER.0, WRITER.1),
        request_timeout: Duration::from_secs(60),
        ..s3_at(r2.bucket.address)
    })
    .io();
    let write = async |name: &str, bytes: usize| {
        let file = io.new_output(format!("s3://{BUCKET}/{name}")).unwrap();
        file.write(vec![0; bytes].into()).await.unwrap();
    };
    write("large", 17 << 20).await;
    futures::future::join_all([1, 2, 3].map(|bytes| write("_owner.json", bytes))).await;
    assert_eq!(
        Vec::from_iter(r2.usage().refused.into_keys()),
        ["429 PUT owner"]
    );
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn tables_of_each_release_are_continued() {
        for commit in ["0ec39cf", "6210f52", "6d4bc65", "7679caa", "0866123"] {
            let (r2, dir) = (R2::start().await, tempfile::tempdir().unwrap());
            let binary = released::binary(commit, dir.path().join("released"));
            let data = dir.path().join("data");
            let variables = [r2.profile(), r2.keys(), vec![QUICK]].concat();
            // This release cannot create a table under the rules.
            r2.set_lenient(commit == "6d4bc65");
            let old = Server::start_binary(&binary, &data, &[], &variables).unwrap();
            send(&old, 0).await;
            archived(&old, 10).await;
            send(&old, 10).await;
            old.kill();
            // From 0.1.3 on, a release has tried the blocked hint too.
            r2.take_usage();

            r2.set_lenient(false);
            let node = Server::start_with(&data, &[], &variables).unwrap();
            send(&node, 20).await;
            archived(&node, 30).await;
            let (_, maintained) = node.cli(&["lake", "maintain"]);
            assert!(maintained.status.success(), "{commit}: {maintained:?}");
            read_once(&r2, 30);
            r2.usage().assert_within_rules(1);
        }
    }

    /// Flushes are due every second, for longer than the window of the limits.
    #[tokio::test(flavor = "multi_thread")]
    async fn busy_cluster_stays_within_the_limits_through_a_failover() {
        let (r2, dir) = (R2::start().await, tempfile::tempdir().unwrap());
        let more = vec![QUICK, ("WATERSHED_LAKE_OWN_TABLES", "a,b")];
        let mut cluster = Cluster::start_with(dir.path(), 3, &[r2.profile(), more].concat());
        let (tenants, mut rows) = (["default", "a", "b"], 0);
        // One of them is the committer.
        for place in 0..3 {
            cluster.settled(place).await;
            let end = Instant::now() + Duration::from_secs(if place == 0 { 60 } else { 20 });
            while Instant::now() < end {
                for tenant in tenants {
                    let exporter = Exporter::connect(&cluster.node(place).grpc).await;
                    exporter
                        .with_tenant(tenant)
                        .until_taken(spans(rows, 1))
                        .await;
                }
                rows += 1;
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            cluster.kill(place);
            cluster.start_again();
        }
        for tenant in tenants {
            let client = client(&cluster, 0, tenant).await;
            answered(async || client.query(COUNT).await).await;
            until("the rows are archived", async || {
                number(&client, ARCHIVED).await == rows.cast_signed()
            })
            .await;
        }
        let (seen, usage) = (read_once(&r2, rows), r2.usage());
        for table in ["events_a", "events_b"] {
            assert_eq!(seen["spans"][table].as_array().unwrap().len() as u64, rows);
        }
        usage.assert_within_rules(6);
        let commits = usage.requests[&(Class::CatalogWrite, "commit".to_owned())];
        assert!(commits > 20, "{usage:#?}");
    }
}
