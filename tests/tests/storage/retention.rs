//! Retention without a lake.

use futures::TryStreamExt as _;
use watershed_client::{Filter, Start};
use watershed_tests::disk::{BATCH, SmallDisk, large};
use watershed_tests::otlp::Exporter;
use watershed_tests::server::Server;
use watershed_tests::{texts, until};

use crate::storage::common::*;

const NO_LAKE: (&str, &str) = ("WATERSHED_LAKE_CATALOG", "none");

async fn first_item(server: &Server, start: Start) -> watershed_client::Item {
    let mut items = server.client().await.subscribe(Filter::default(), start);
    items.try_next().await.expect("no error").expect("an item")
}

#[tokio::test(flavor = "multi_thread")]
async fn old_events_expire_for_queries_streams_backups_and_a_later_lake() {
    let root = Root::new();
    let (data, backups) = (root.path("data"), root.path("backups"));
    let server = start(&data, &[NO_LAKE]);
    send(&server, 0..10).await;
    let token = first_item(&server, Start::Earliest).await.resume_token;
    send(&server, 10..20).await;
    server.kill();
    let server = start(&data, &[NO_LAKE, ("WATERSHED_HOT_MAX_AGE", "1ms")]);
    until_trimmed(&server).await;
    assert_stored(&server, 0..0).await;
    server.kill();

    // The spans' own timestamps do not count.
    let server = start(&data, &[NO_LAKE, ("WATERSHED_HOT_MAX_AGE", "1h")]);
    send(&server, 20..30).await;
    send(&server, 10..20).await;
    let resumed = first_item(&server, Start::Token(token)).await;
    assert_eq!(resumed.lost.map(|lost| lost.seqs), Some(11..21));
    for start in [Start::Earliest, Start::TimestampUs(0)] {
        assert_eq!(first_item(&server, start).await.events[0].0, 21);
    }
    assert_eq!(backup(&server, &[&backups], &[])["events"], 10);
    assert_stored(&server, 20..30).await;
    server.kill();

    let restored = root.path("restored");
    watershed(
        0,
        &["restore", &backups, "--data-dir", &restored],
        &[NO_LAKE],
    );
    assert_stored(&start(&restored, &[NO_LAKE]), 20..30).await;
    for folder in [data, restored] {
        let server = start(&folder, &[]);
        assert_stored(&server, 20..30).await;
        until_archived(&server).await;
        assert_stored(&server, 20..30).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn size_limit_deletes_the_oldest_events_of_any_shard() {
    let root = Root::new();
    let settings = [
        NO_LAKE,
        ("WATERSHED_SHARDS", "4"),
        ("WATERSHED_HOT_MAX_SIZE", "600KiB"),
    ];
    let server = start(&root.path("data"), &settings);
    let tenants = ["a", "b", "c", "d", "e", "f"];
    for tenant in tenants {
        let exporter = Exporter::connect(&server.grpc).await.with_tenant(tenant);
        exporter.until_taken(large(0)).await;
    }
    // Each shard applies its part of a round by itself.
    for tenant in &tenants[..3] {
        until("the batch expires", async || {
            stored(&server, tenant).await.is_empty()
        })
        .await;
    }
    for tenant in &tenants[3..] {
        assert!(!stored(&server, tenant).await.is_empty(), "{tenant}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_and_ineffective_retention_is_reported() {
    let root = Root::new();
    let data = root.path("data");
    let report = doctor(0, &data, &[NO_LAKE, ("WATERSHED_LAKE_RETENTION", "1s")]);
    assert_contains(&report, "no lake and no retention");
    assert_contains(&report, "lake.retention has no effect without a lake");
    let age = ("WATERSHED_HOT_MAX_AGE", "1d");
    assert!(!doctor(0, &data, &[NO_LAKE, age]).contains("retention"));
    assert_contains(&doctor(0, &data, &[age]), "no effect with a lake");
    let file = root.path("watershed.toml");
    std::fs::write(&file, "[lake.tenant_retention]\nacme = \"1d\"\n").unwrap();
    let refused = watershed(2, &["config", "--config", &file], &[NO_LAKE, age]);
    assert_contains(&refused, "lake.tenant_retention: needs a lake");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn size_limit_frees_a_full_disk_and_reads_never_fail() {
        let root = Root::new();
        let disk = SmallDisk::mount(root.path("disk"));
        let data = root.path("disk/data");
        let server = start(&data, &[NO_LAKE]);
        let (exporter, mut sent) = (Exporter::connect(&server.grpc).await, 0);
        while exporter.traces(large(sent)).await.is_ok() {
            sent += BATCH;
        }
        server.kill();
        disk.fill();

        let slow_pages = ("FAILPOINTS", "hot_tier::page=return(200)");
        let server = start(
            &data,
            &[NO_LAKE, ("WATERSHED_HOT_MAX_SIZE", "4MiB"), slow_pages],
        );
        let (exporter, client) = (Exporter::connect(&server.grpc).await, server.client().await);
        // More than the disk holds.
        let end = sent + 6_000;
        let writing = async {
            for first in (sent..end).step_by(20) {
                if (first - sent).is_multiple_of(1_000) {
                    backup(&server, &[&root.path("backups"), "--keep", "1"], &[]);
                }
                until("it is accepted", async || {
                    exporter.traces(large(first)).await.is_ok()
                })
                .await;
            }
        };
        let reading = async {
            loop {
                texts(&client, "SELECT span_id FROM events").await;
            }
        };
        tokio::select! {
            () = writing => {}
            () = reading => {}
        }
        until("the file shrinks", async || {
            shards(&server).await[0].hot_bytes < 7 << 20
        })
        .await;
        until("the limit holds", async || {
            stored(&server, "default").await.len() <= 600
        })
        .await;
        let left = stored(&server, "default").await;
        assert!(left.len() >= 400, "{}", left.len());
        assert_eq!(left, (end - left.len() as u64..end).collect());
    }
}
