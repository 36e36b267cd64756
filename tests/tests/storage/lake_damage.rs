//! A damaged data file: how it is found and reported, and its ways out.

use std::fs;
use std::path::Path;

use watershed_tests::server::Server;
use watershed_tests::{curl, until};

use crate::storage::common::*;

const GAUGE: &str = "watershed_lake_damaged_files";

fn flip_bit(file: &Path) {
    let mut bytes = fs::read(file).expect("reads");
    bytes[100] ^= 1;
    fs::write(file, bytes).expect("writes");
}

fn query(server: &Server) -> curl::Answer {
    let sql = br#"{"sql": "SELECT * FROM events"}"#;
    let headers = ["content-type: application/json"];
    curl::post(&format!("{}/v1/sql", server.http), &headers, sql)
}

#[tokio::test(flavor = "multi_thread")]
async fn scrub_finds_a_flipped_bit_and_a_backup_replaces_the_file_under_a_running_node() {
    let root = Root::new();
    let [data, backups] = ["data", "backups"].map(|name| root.path(name));
    let server = start(&data, &TRIM_AT_ONCE);
    send(&server, 0..100).await;
    until_trimmed(&server).await;
    backup(&server, &[&backups], &[]);
    let file = parquet_files(&data).pop_first().unwrap();
    let (name, intact) = (file.to_str().unwrap(), fs::read(&file).unwrap());
    flip_bit(&file);
    stop(server);

    let server = start(&data, &[]);
    until_readyz(&server, &format!("{name} is damaged")).await;
    assert_eq!(server.metric(GAUGE), 1.0);
    let failed = query(&server);
    assert_eq!(failed.status, 503);
    assert_contains(&failed.body, name);

    let restore = ["restore", &backups, "--files", "--data-dir", &data];
    assert_contains(
        &watershed(0, &restore, &[]),
        &format!("replaced file://{name}"),
    );
    assert!(fs::read(&file).unwrap() == intact);
    assert_stored(&server, 0..100).await;
    until("the report ends", async || server.metric(GAUGE) == 0.0).await;

    send(&server, 100..110).await;
    until_archived(&server).await;
    let later = parquet_files(&data).into_iter().find(|one| *one != file);
    flip_bit(&later.unwrap());
    fs::remove_file(&file).unwrap();
    assert_contains(
        &watershed(1, &restore, &[]),
        "no backup there has a good copy",
    );
    assert!(fs::read(&file).unwrap() == intact);
}

#[tokio::test(flavor = "multi_thread")]
async fn adoption_takes_a_damaged_file_from_the_hot_tier_but_no_deleted_event() {
    let root = Root::new();
    let data = root.path("data");
    archive(&data, &[], 0..100).await;
    flip_bit(&parquet_files(&data).pop_first().unwrap());
    assert_contains(&doctor(1, &data, &[]), "gives up 100 events, less those");
    let server = start(&data, &[ADOPT]);
    assert_contains(
        &server.log(),
        "takes 100 events from the hot tier, and gives up 0",
    );
    assert_stored(&server, 0..100).await;

    let before = parquet_files(&data);
    let delete = [
        "lake",
        "delete",
        "--tenant",
        "default",
        "--yes",
        "--since=2025-01-01T00:00:00Z",
        "--search",
        "attributes.n:7",
    ];
    watershed(
        0,
        &[&delete[..], &["--endpoint", &server.grpc]].concat(),
        &[],
    );
    assert_stored(&server, (0..100).filter(|n| *n != 7)).await;
    // The log still has the deleted event.
    assert_eq!(shards(&server).await[0].trimmed_seq, 1);
    server.kill();
    parquet_files(&data)
        .difference(&before)
        .for_each(|file| flip_bit(file));
    let server = start(&data, &[ADOPT]);
    assert_contains(
        &server.log(),
        "takes 0 events from the hot tier, and gives up 99",
    );
    assert_stored(&server, 0..0).await;
}
