//! The same OTLP/HTTP load for any server: its CPU per span until the response, and in total.

use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use prost::Message as _;
use serde_json::{Value, json};
use watershed_sample::{self as sample, Random};

use super::Subject;
use crate::procfs;

const REQUEST_SPANS: usize = 512;

#[derive(Args, Clone)]
pub(super) struct Flags {
    /// Requests of 512 spans.
    #[arg(long, default_value_t = 400)]
    requests: usize,
    /// Seconds to wait for the server's background work after the last response.
    #[arg(long, default_value_t = 70)]
    settle: u64,
}

pub(super) async fn run(subject: &Subject, flags: &Flags) -> anyhow::Result<Value> {
    anyhow::ensure!(
        subject.spawned.is_none(),
        "give the full URL for traces as --endpoint, and the server's --pid"
    );
    let cpu_us = || procfs::cpu_us(subject.pid).context("--pid is not a running process");
    let (client, mut random) = (reqwest::Client::new(), Random::new(sample::now_ns()));
    let (before, spans) = (cpu_us()?, flags.requests * REQUEST_SPANS);
    for _ in 0..flags.requests {
        client
            .post(&subject.target.endpoint)
            .header("content-type", "application/x-protobuf")
            .body(sample::traces(&mut random, REQUEST_SPANS).encode_to_vec())
            .send()
            .await?
            .error_for_status()?;
    }
    let responded = cpu_us()?;
    tokio::time::sleep(Duration::from_secs(flags.settle)).await;
    let per_span = |after: u64| (after - before) as f64 / spans as f64;
    Ok(json!({
        "bench": "otlp-http", "spans": spans, "peak_bytes": procfs::peak_bytes(subject.pid),
        "cpu_us_per_span": { "until_last_response": per_span(responded), "total": per_span(cpu_us()?) },
    }))
}
