//! The CPU time of the write path: decoding, Raft on three nodes, SQLite and archiving.
//!
//! The nodes run in this process and have neither HTTP nor SQL, so an edit is quickly measured.
//! Requests are generated beforehand, and go to the nodes in turn.

mod cluster;

use std::io::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser;
use prost::Message as _;
use tokio::task::JoinSet;
use watershed_actors::{Node, Sender, now_us};
use watershed_memory::MemoryBudget;
use watershed_memory::request::Scope;
use watershed_sample::Random;
use watershed_schema::TenantId;
use watershed_sources::Context;
use watershed_sources::otlp::{Signal, transform};

use cluster::Cluster;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// All requests are in memory, with about 1 KB for each span.
const SPANS_MAX: usize = 2_000_000;
/// A node decodes a request up to this size without changing the thread.
const BRIEF_BYTES_MAX: usize = 16 << 10;

#[derive(Parser)]
struct Flags {
    /// Spans in each request.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    batch: u16,
    /// Requests per second.
    #[arg(long, default_value_t = 1_150, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// The length of the run.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
}

struct Report {
    acknowledged: u64,
    archived: u64,
    cpu: Duration,
    /// Sorted.
    latencies: Vec<Duration>,
}

/// Of all threads. Linux counts it in hundredths of a second.
fn cpu_time() -> anyhow::Result<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    let ticks = fields.skip(11).take(2).map(str::parse::<u64>);
    Ok(Duration::from_millis(10 * ticks.sum::<Result<u64, _>>()?))
}

/// Returns the number of stored spans, and the time until their acknowledgement.
async fn send(node: Node, memory: MemoryBudget, body: Vec<u8>) -> anyhow::Result<(u64, Duration)> {
    let (began, tenant, bytes) = (Instant::now(), TenantId::default(), body.len());
    let permit = node.budget().admit(bytes).context("lower the rate")?;
    let context = Context::new(tenant.clone(), now_us(), uuid::Uuid::now_v7().to_string());
    let decode = move || match transform(Signal::Traces, &body, &context) {
        Ok(rows) => (Ok(()), Vec::from_iter(rows.batch)),
        Err(error) => (Err(error), Vec::new()),
    };
    let sender = Sender {
        tenant,
        is_public: false,
    };
    let scope = Scope::of_ingest(&memory, bytes, 0);
    let done = node.ingest(sender, scope, bytes <= BRIEF_BYTES_MAX, decode, permit);
    let done = done.await?;
    done.output?;
    done.error.map_or(Ok(()), Err)?;
    Ok((done.appended.events, began.elapsed()))
}

async fn run(flags: &Flags) -> anyhow::Result<Report> {
    let count = flags.rate as usize * flags.seconds as usize;
    let spans = count.saturating_mul(flags.batch.into());
    ensure!(spans <= SPANS_MAX, "{spans} spans, limit {SPANS_MAX}");
    let mut random = Random::new(1);
    let request = |_| watershed_sample::traces(&mut random, flags.batch.into()).encode_to_vec();
    let bodies = Vec::from_iter((0..count).map(request));

    let folder = tempfile::tempdir()?;
    let cluster = Cluster::start(folder.path()).await?;
    let (memory, mut sent) = (MemoryBudget::unlimited(), JoinSet::new());
    let mut pace = tokio::time::interval(Duration::from_secs(1) / flags.rate);
    let before = cpu_time()?;
    for (body, node) in bodies.into_iter().zip(cluster.nodes.iter().cycle()) {
        pace.tick().await;
        sent.spawn(send(node.clone(), memory.clone(), body));
    }
    let (mut acknowledged, mut latencies) = (0, Vec::new());
    for answer in sent.join_all().await {
        let (events, latency) = answer?;
        acknowledged += events;
        latencies.push(latency);
    }
    let archived = cluster.archive(acknowledged).await?;
    let cpu = cpu_time()? - before;
    cluster.stop().await;
    latencies.sort();
    Ok(Report {
        acknowledged,
        archived,
        cpu,
        latencies,
    })
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let report = run(&Flags::parse()).await?;
    let latency = |percent: usize| report.latencies[report.latencies.len() * percent / 100];
    Ok(writeln!(
        std::io::stdout(),
        "{} spans acknowledged, {} archived; {:.1} µs of CPU per span on all nodes; p50 {:.1?}, p99 {:.1?}",
        report.acknowledged,
        report.archived,
        report.cpu.as_secs_f64() * 1e6 / report.acknowledged as f64,
        latency(50),
        latency(99),
    )?)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_span_is_acknowledged_and_archived() -> anyhow::Result<()> {
    let report = run(&Flags::parse_from([
        "",
        "--batch=3",
        "--rate=20",
        "--seconds=1",
    ]))
    .await?;
    assert_eq!([report.acknowledged, report.archived], [60, 60]);
    assert!(!report.cpu.is_zero());
    Ok(())
}
