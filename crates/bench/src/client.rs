//! `watershed bench client`: CPU time of the Rust client's background sender for small events.

use std::time::Instant;

use anyhow::Context as _;
use clap::Args;
use serde_json::{Value, json};

use crate::{Subject, procfs};

#[derive(Args)]
pub(crate) struct Flags {
    /// Number of events.
    #[arg(long, default_value_t = 3_000_000)]
    events: u64,
}

pub(crate) async fn run(subject: &Subject, flags: &Flags) -> anyhow::Result<Value> {
    let client = subject.target.connect().await?;
    let cpu_us = || procfs::cpu_us(std::process::id()).context("cannot read the CPU time");
    let properties = json!({ "plan": "pro", "seats": 3 });
    let (started, cpu_before) = (Instant::now(), cpu_us()?);
    for number in 0..flags.events {
        client
            .event("BenchSignup")
            .actor(number)
            .properties(&properties)
            .enqueue()
            .await?;
    }
    client.flush().await?;
    let (seconds, cpu_seconds) = (
        started.elapsed().as_secs_f64(),
        (cpu_us()? - cpu_before) as f64 / 1e6,
    );
    let sql = "SELECT count(*) FROM events WHERE event_name = 'BenchSignup'";
    let stored: Vec<u64> = client.query_as(sql, ()).await?;
    Ok(json!({
        "bench": "client",
        "events": flags.events,
        "stored": stored.first(),
        "events_per_second": flags.events as f64 / seconds,
        "events_per_client_cpu_second": flags.events as f64 / cpu_seconds,
    }))
}
