//! Server CPU of searches and aggregates. `bench/compare.py` runs the same in other engines.

use std::time::{Duration, Instant};

use anyhow::Context as _;
use arrow::array::RecordBatch;
use arrow::util::display::array_value_to_string;
use clap::Args;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use serde_json::{Value, json};
use watershed_client::Client;
use watershed_sample::{self as sample, Random};

use super::{Subject, analytics, lake};
use crate::otlp::{self, Method};
use crate::procfs;

#[derive(Args, Clone)]
pub(super) struct Flags {
    /// Events to store first, unless the node has some.
    #[arg(long, default_value_t = 3_000_000)]
    events: u64,
    /// Days that the product events cover.
    #[arg(long, default_value_t = analytics::DAYS, value_parser = clap::value_parser!(u64).range(1..=3_650))]
    days: u64,
    /// Use spans and the queries of dashboards instead of product events.
    #[arg(long)]
    spans: bool,
    /// Leave the events in the hot tier.
    #[arg(long)]
    hot: bool,
    /// Run only the queries whose name contains this.
    #[arg(long, default_value = "")]
    only: String,
}

impl Flags {
    pub(super) fn settings(&self) -> Vec<String> {
        let tier: &[&str] = if self.hot {
            &[
                "flush_interval=1h",
                "archive_rows=100000000",
                "archive_bytes=8GiB",
            ]
        } else {
            &["flush_interval=5s"]
        };
        let all = analytics::SETTINGS.iter().chain(tier);
        all.map(|setting| (*setting).to_owned()).collect()
    }
}

/// A query is repeated for this long, because the kernel reports CPU time in steps of 10 ms.
const MEASURED: Duration = Duration::from_secs(1);
const REQUEST_SPANS: usize = 1_000;

/// Names and statements. The sum of the column `n` and the number of rows identify a result.
const OF_EVENTS: [(&str, &str); 9] = [
    (
        "newest",
        "SELECT *, _seq AS n FROM events ORDER BY timestamp DESC LIMIT 100",
    ),
    (
        "newest_by_name",
        "SELECT *, _seq AS n FROM events WHERE event_name = 'Signup' ORDER BY timestamp DESC LIMIT 100",
    ),
    (
        "newest_by_text",
        "SELECT *, _seq AS n FROM events WHERE properties LIKE '%free%' ORDER BY timestamp DESC LIMIT 100",
    ),
    (
        "newest_by_actor",
        "SELECT *, _seq AS n FROM events WHERE actor_id = 'user-000042' ORDER BY timestamp DESC LIMIT 100",
    ),
    // Page bounds exclude most pages for the smallest ids, but not for this one.
    (
        "newest_by_middle_actor",
        "SELECT *, _seq AS n FROM events WHERE actor_id = 'user-150000' ORDER BY timestamp DESC LIMIT 100",
    ),
    (
        "count_by_day",
        "SELECT date_trunc('day', timestamp), count(*) AS n FROM events GROUP BY 1",
    ),
    (
        "name_by_day",
        "SELECT date_trunc('day', timestamp), count(*) AS n FROM events WHERE event_name = 'Signup' GROUP BY 1",
    ),
    (
        "funnel",
        "SELECT sum(steps) AS n FROM (SELECT window_funnel('1d', timestamp, _shard, _seq, event_name = 'Signup', \
        event_name = 'Activation', event_name = 'Purchase') AS steps FROM events \
        WHERE event_name IN ('Signup', 'Activation', 'Purchase') GROUP BY actor_id)",
    ),
    (
        "json_and_distinct",
        "SELECT json_get(properties, 'plan'), count(DISTINCT actor_id) AS n FROM events GROUP BY 1",
    ),
];
const OF_SPANS: [(&str, &str); 5] = [
    (
        "newest_errors",
        "SELECT *, 1 AS n FROM events WHERE outcome = 'error' ORDER BY timestamp DESC LIMIT 100",
    ),
    (
        "rate_and_errors",
        "SELECT service_name, date_trunc('minute', timestamp), count(*), \
        sum(CASE WHEN outcome = 'error' THEN 1 ELSE 0 END) AS n FROM events GROUP BY 1, 2",
    ),
    (
        "percentiles",
        "SELECT service_name, date_trunc('minute', timestamp), count(*) AS n, \
        approx_percentile_cont(duration_ms, 0.99) FROM events GROUP BY 1, 2",
    ),
    (
        "distinct_actors",
        "SELECT count(DISTINCT actor_id) AS n FROM events",
    ),
    (
        "by_attribute",
        "SELECT json_get(attributes, 'http.route'), count(*) AS n FROM events GROUP BY 1",
    ),
];

pub(super) async fn run(subject: &Subject, flags: &Flags) -> anyhow::Result<Value> {
    let client = subject.target.connect().await?;
    let count = async || checksum(&client.query("SELECT count(*) AS n FROM events").await?);
    let mut fill_cpu_us = None;
    if count().await? == 0 {
        let before = cpu_us(subject)?;
        fill(subject, &client, flags).await?;
        fill_cpu_us = Some((cpu_us(subject)? - before) / flags.events as f64);
    }
    let peak_bytes = procfs::peak_bytes(subject.pid);
    let queries = if flags.spans {
        &OF_SPANS[..]
    } else {
        &OF_EVENTS[..]
    };
    let mut results = json!({});
    for (name, sql) in queries
        .iter()
        .filter(|(name, _)| name.contains(&flags.only))
    {
        results[name] = measure(subject, &client, sql).await.context(*name)?;
    }
    Ok(json!({
        "bench": "search", "events": count().await?, "tier": if flags.hot { "hot" } else { "lake" },
        "fill": { "cpu_us_per_event": fill_cpu_us, "peak_bytes": peak_bytes }, "queries": results,
    }))
}

async fn fill(subject: &Subject, client: &Client, flags: &Flags) -> anyhow::Result<()> {
    if flags.spans {
        let (sender, mut random) = (otlp::connect(&subject.target).await?, Random::new(1));
        for _ in (0..flags.events).step_by(REQUEST_SPANS) {
            let request = sample::traces(&mut random, REQUEST_SPANS);
            sender
                .send::<_, ExportTraceServiceResponse>(Method::Traces, request)
                .await?;
        }
    } else {
        analytics::fill(client, flags.events, flags.events / 10, flags.days).await?;
    }
    if !flags.hot {
        lake::archived(subject).await?;
    }
    Ok(())
}

fn cpu_us(subject: &Subject) -> anyhow::Result<f64> {
    Ok(procfs::cpu_us(subject.pid).context("--pid is not a running process")? as f64)
}

async fn measure(subject: &Subject, client: &Client, sql: &str) -> anyhow::Result<Value> {
    procfs::forget_peak(subject.pid)?;
    let cold = cpu_us(subject)?;
    let result = client.query(sql).await?;
    let (began, before, mut runs) = (Instant::now(), cpu_us(subject)?, 0.0);
    while began.elapsed() < MEASURED {
        client.query(sql).await?;
        runs += 1.0;
    }
    Ok(json!({
        "sql": sql,
        "first_cpu_ms": (before - cold) / 1e3,
        "cpu_ms": (cpu_us(subject)? - before) / 1e3 / runs,
        "wall_ms": began.elapsed().as_secs_f64() * 1e3 / runs,
        "peak_bytes": procfs::peak_bytes(subject.pid),
        "rows": result.iter().map(RecordBatch::num_rows).sum::<usize>(),
        "checksum": checksum(&result)?,
    }))
}

fn checksum(result: &[RecordBatch]) -> anyhow::Result<u64> {
    let mut sum = 0;
    for batch in result {
        for row in 0..batch.num_rows() {
            sum += array_value_to_string(&batch["n"], row)?.parse::<u64>()?;
        }
    }
    Ok(sum)
}
