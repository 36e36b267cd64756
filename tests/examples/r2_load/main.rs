//! Loads three nodes with default settings behind the rules of R2, and prints their requests and the
//! monthly price as JSON. The nodes log to standard error, and take further `WATERSHED_*` variables.
//!
//! Of 200 tenants one sends half of the events, and is queried every two seconds.

mod requests;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use futures::{StreamExt as _, stream};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};
use watershed_test_support::r2::{BUCKET, R2, Usage};
use watershed_tests::ports::free_port;
use watershed_tests::server::Server;
use watershed_tests::until;

use requests::Requests;

const USAGE: &str = "usage: r2_load BINARY r2|cluster EVENTS_PER_S MINUTES WARM_UP_MINUTES";
const TENANTS: u32 = 200;
const REQUESTS_PER_S: u32 = 30;
const IN_FLIGHT_MAX: usize = 64;
const QUERY_INTERVAL: Duration = Duration::from_secs(2);
const QUERY: &str = "SELECT count(*) FROM events WHERE event_type = 'log' AND timestamp > now() - INTERVAL '5 minutes'";
const MONTH: Duration = Duration::from_secs(30 * 24 * 3_600);

#[derive(Default, Serialize)]
struct Outcomes {
    succeeded: u32,
    failed: u32,
    first_error: Option<String>,
    longest_ms: u128,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [binary, catalog, rate, length, warm_up] = &arguments[..] else {
        bail!(USAGE)
    };
    let minutes = |text: &str| {
        anyhow::Ok(Duration::try_from_secs_f64(
            text.parse::<f64>().context(USAGE)? * 60.0,
        )?)
    };
    let (length, warm_up) = (minutes(length)?, minutes(warm_up)?);
    let rate: u32 = rate.parse().context(USAGE)?;
    ensure!(rate > 0 && warm_up < length, USAGE);
    let events = (rate / REQUESTS_PER_S).clamp(10, 1_000);
    let requests = Requests::new(events as usize);

    let (r2, dir) = (R2::start().await, tempfile::tempdir()?);
    let warehouse = format!("s3://{BUCKET}/cluster");
    let variables = match catalog.as_str() {
        "r2" => r2.profile(),
        "cluster" => [r2.keys(), vec![("WATERSHED_LAKE_WAREHOUSE", &warehouse)]].concat(),
        _ => bail!(USAGE),
    };
    let nodes = start(Path::new(binary), dir.path(), &variables)?;
    let http = reqwest::Client::builder()
        .no_proxy()
        .timeout(Duration::from_secs(60))
        .build()?;
    for node in &nodes {
        let url = format!("{}/readyz", node.http);
        until("the node is ready", async || {
            send(http.get(&url)).await.is_ok()
        })
        .await;
    }
    let post = |path: &str, tenant: u32| {
        let node = &nodes[fastrand::usize(..nodes.len())];
        http.post(format!("{}/v1/{path}", node.http))
            .header("x-scope-orgid", format!("tenant-{tenant}"))
    };

    let started = Instant::now();
    let writes = repeat(Duration::from_secs(1) * events / rate, length, || {
        let tenant = if fastrand::bool() {
            0
        } else {
            fastrand::u32(1..TENANTS)
        };
        let request = requests.draw();
        post(request.path, tenant)
            .header("content-type", request.content_type)
            .body(request.body)
    });
    let queries = repeat(QUERY_INTERVAL, length, || {
        post("sql", 0).json(&json!({ "sql": QUERY }))
    });
    let usage_at = async |time| {
        sleep_until(started + time).await;
        r2.take_usage()
    };
    let (writes, queries, before, after) =
        tokio::join!(writes, queries, usage_at(warm_up), usage_at(length));
    let acknowledged = f64::from(writes.succeeded) * f64::from(events);
    let report = json!({
        "arguments": arguments[1..],
        "events_per_s": (acknowledged / started.elapsed().as_secs_f64()).round(),
        "events": acknowledged,
        "archived_events": archived(binary, &nodes[0])?,
        "writes": writes,
        "queries": queries,
        "refused_by_r2": { "start_and_warm_up": before.refused, "after_warm_up": after.refused },
        "requests_after_warm_up": prices(&after, length - warm_up),
    });
    println!("{report:#}");
    Ok(())
}

fn start(binary: &Path, dir: &Path, variables: &[(&str, &str)]) -> Result<Vec<Server>> {
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let (join, secret) = (addresses.join(","), format!("{}/secret", dir.display()));
    std::fs::write(&secret, "a secret of a benchmark")?;
    let node = |place: usize| {
        let own = [
            ("WATERSHED_CLUSTER_ADDR", addresses[place].as_str()),
            ("WATERSHED_ADVERTISE_ADDR", &addresses[place]),
            ("WATERSHED_JOIN", &join),
            ("WATERSHED_CLUSTER_SECRET_FILE", &secret),
        ];
        Server::start_binary(
            binary,
            &dir.join(format!("node-{place}")),
            &[],
            &[variables, &own].concat(),
        )
    };
    std::thread::scope(|scope| {
        let starts = [0, 1, 2].map(|place| scope.spawn(move || node(place)));
        starts
            .into_iter()
            .map(|start| start.join().ok().flatten().context("a node does not start"))
            .collect()
    })
}

/// Sends a request at each interval. Nodes that fall behind get fewer, and the run still ends in time.
async fn repeat(
    interval: Duration,
    length: Duration,
    request: impl Fn() -> reqwest::RequestBuilder,
) -> Outcomes {
    let (started, mut outcomes) = (Instant::now(), Outcomes::default());
    let results = stream::iter(0..)
        .then(|number| sleep_until(started + interval * number))
        .take_until(sleep_until(started + length))
        .map(|()| send(request()))
        .buffer_unordered(IN_FLIGHT_MAX);
    let mut results = Box::pin(results);
    while let Some(result) = results.next().await {
        match result {
            Ok(took) => {
                outcomes.succeeded += 1;
                outcomes.longest_ms = outcomes.longest_ms.max(took.as_millis());
            }
            Err(error) => {
                outcomes.failed += 1;
                outcomes.first_error.get_or_insert(format!("{error:#}"));
            }
        }
    }
    outcomes
}

async fn send(request: reqwest::RequestBuilder) -> Result<Duration> {
    let started = Instant::now();
    let response = request.send().await?;
    let (status, body) = (response.status(), response.text().await?);
    ensure!(status.is_success(), "{status}: {body}");
    Ok(started.elapsed())
}

/// The rows in the lake, or the error: a long run must not lose its report.
fn archived(binary: &str, node: &Server) -> Result<Value> {
    let output = std::process::Command::new(binary)
        .args(["lake", "stats", "--json", "--endpoint", &node.grpc])
        .output()?;
    Ok(match serde_json::from_slice::<Value>(&output.stdout) {
        Ok(stats) => stats["total"]["rows"].clone(),
        Err(_) => String::from_utf8_lossy(&output.stderr).into(),
    })
}

/// The counts by class and kind, and their list price for a month at the same rate.
fn prices(usage: &Usage, length: Duration) -> Value {
    let mut sums = BTreeMap::<String, (u32, f64)>::new();
    for ((class, kind), count) in &usage.requests {
        let millions = f64::from(*count) * MONTH.div_duration_f64(length) / 1e6;
        for name in [
            format!("{class:?}: {kind}"),
            format!("{class:?}"),
            "total".to_owned(),
        ] {
            let sum = sums.entry(name).or_default();
            *sum = (
                sum.0 + count,
                sum.1 + millions * class.dollars_per_million(),
            );
        }
    }
    Value::from_iter(sums.into_iter().map(|(name, (count, dollars))| {
        (
            name,
            json!({ "count": count, "dollars_per_month": (dollars * 100.0).round() / 100.0 }),
        )
    }))
}
