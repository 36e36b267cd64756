//! Wrong clocks: of a single node, of a cluster, and in the past of a table.

mod cluster;
mod future;
mod single;

use std::ops::Range;

use serde_json::{Value, json};
use watershed_test_support::clock::Clock;
use watershed_test_support::servers::{BUCKET, Seaweed};
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, number, until};

use crate::storage::common::*;

const MINUTE: i64 = 60;
const DAY: i64 = 24 * 60 * MINUTE;
const YEAR: i64 = 365 * DAY;
const IN_DOUBT: &str = "watershed_clock_in_doubt";
const RETENTION: [(&str, &str); 2] = [
    ("WATERSHED_LAKE_RETENTION", "7d"),
    ("WATERSHED_LAKE_RETENTION_INTERVAL", "1s"),
];

/// The variables of a process with this clock, after `others`.
fn with(clock: &Clock, others: &Environment<'static>) -> Vec<(&'static str, &'static str)> {
    let own = (clock.variables()).map(|(name, path)| (name, &*path.display().to_string().leak()));
    [others, &own].concat()
}

fn in_bucket(seaweed: &Seaweed) -> Vec<(&'static str, &'static str)> {
    let warehouse = format!("s3://{BUCKET}/clock");
    vec![
        ("WATERSHED_LAKE_WAREHOUSE", warehouse.leak()),
        ("WATERSHED_LAKE_S3_ENDPOINT", seaweed.url().leak()),
        ("WATERSHED_LAKE_S3_REGION", "us-east-1"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
    ]
}

/// Sends events of the right time, each of an actor with its number.
async fn track(server: &Server, numbers: Range<u32>) {
    let now = chrono::Utc::now().to_rfc3339();
    let event = |number: u32| {
        let id = number.to_string();
        json!({"id": id, "event_type": "track", "event_name": "Tick", "timestamp": now, "actor_id": id})
    };
    let (url, body) = (
        format!("{}/v1/native", server.http),
        Value::from_iter(numbers.map(event)),
    );
    until("the events are accepted", async || {
        let headers = ["content-type: application/json"];
        curl::post(&url, &headers, body.to_string().as_bytes()).status == 200
    })
    .await;
}

async fn count(server: &Server, from: &str) -> i64 {
    let (client, sql) = (
        server.client().await,
        format!("SELECT count(*) FROM {from}"),
    );
    answered(async || client.query(&sql).await).await;
    number(&client, &sql).await
}

async fn until_count(server: &Server, from: &str, wanted: i64) {
    until(from, async || count(server, from).await == wanted).await;
}

async fn track_and_archive(server: &Server, numbers: Range<u32>) {
    track(server, numbers).await;
    until_count(server, "events WHERE _tier = 'hot'", 0).await;
}

async fn until_trusted(server: &Server) {
    until("the clock is trusted", async || {
        server.metric(IN_DOUBT) == 0.0
    })
    .await;
}

/// Runs all maintenance, and checks that the jobs which destroy data refuse for this reason.
async fn assert_held(server: &Server, reason: &str) {
    let client = server.client().await;
    let steps = answered(async || client.maintain(false).await).await;
    let held = steps.iter().filter(|step| step.failed.contains(reason));
    let held = Vec::from_iter(held.map(|step| step.job.as_str()));
    assert_eq!(held, ["retention", "expiry", "orphans"], "{steps:?}");
}

async fn maintain(server: &Server) {
    let client = server.client().await;
    let steps = answered(async || client.maintain(false).await).await;
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
}

/// Runs the command that confirms the time, on a machine with these variables.
#[track_caller]
fn confirm(code: i32, server: &Server, environment: &Environment<'_>) -> String {
    let command = ["cluster", "confirm-time", "--endpoint", &server.grpc];
    watershed(code, &command, environment)
}

/// Checks that no snapshot of a table is dated in the future.
async fn assert_dated_right(server: &Server, table: &str) {
    let lake = server.client().await.lake().table(table);
    let snapshots = lake.snapshots().await.unwrap();
    let now_ms = chrono::Utc::now().timestamp_millis();
    let is_recent = |at_ms: i64| (now_ms - 300_000..now_ms + 5_000).contains(&at_ms);
    assert!(!snapshots.is_empty());
    assert!(
        snapshots.iter().all(|one| is_recent(one.at_ms)),
        "{snapshots:?}"
    );
}
