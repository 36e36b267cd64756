//! The CPU time of the write path: decoding, Raft on three nodes, SQLite and archiving.
//!
//! The nodes have neither HTTP nor SQL, so an edit is quickly measured. Each generates a third of the
//! requests beforehand. A process can be only one node, so the first starts this program twice, and
//! leads those nodes through their standard input.

mod node;

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use clap::Parser;
use prost::Message as _;
use tokio::task::JoinSet;
use watershed_actors::{Node, Sender, now_us};
use watershed_memory::MemoryBudget;
use watershed_memory::request::Scope;
use watershed_sample::Random;
use watershed_schema::{NodeId, TenantId};
use watershed_sources::Context;
use watershed_sources::otlp::{Signal, transform};

use node::{DEADLINE, Listener, NODES};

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
    #[arg(long, hide = true, default_value_t = 1)]
    node: u64,
    #[arg(long, hide = true)]
    folder: Option<PathBuf>,
}

/// Another node. It ends when its standard input is closed.
struct Other(Child, Lines<BufReader<ChildStdout>>);

impl Other {
    fn write(&mut self, line: &str) -> anyhow::Result<()> {
        Ok(writeln!(
            self.0.stdin.as_ref().context("it is closed")?,
            "{line}"
        )?)
    }

    fn read(&mut self) -> anyhow::Result<String> {
        Ok(self.1.next().context("a node has ended")??)
    }

    fn ask(&mut self, line: &str) -> anyhow::Result<String> {
        self.write(line)?;
        self.read()
    }
}

impl Drop for Other {
    fn drop(&mut self) {
        drop(self.0.wait());
    }
}

/// Of all threads of a process. Linux counts it in hundredths of a second.
fn cpu_time(pid: u32) -> anyhow::Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    let ticks = fields.skip(11).take(2).map(str::parse::<u64>);
    Ok(Duration::from_millis(10 * ticks.sum::<Result<u64, _>>()?))
}

/// Returns the microseconds until the acknowledgement.
async fn send(node: Node, memory: MemoryBudget, body: Vec<u8>) -> anyhow::Result<u128> {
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
    Ok(began.elapsed().as_micros())
}

fn requests(flags: &Flags) -> anyhow::Result<Vec<Vec<u8>>> {
    let count = flags.rate as usize * flags.seconds as usize;
    let spans = count.saturating_mul(flags.batch.into());
    ensure!(spans <= SPANS_MAX, "{spans} spans, limit {SPANS_MAX}");
    let mut random = Random::new(flags.node);
    let request = |_| watershed_sample::traces(&mut random, flags.batch.into()).encode_to_vec();
    Ok(Vec::from_iter(
        (0..count.div_ceil(NODES as usize)).map(request),
    ))
}

/// Sends this node's requests at its share of the rate, and returns their latencies.
async fn send_all(node: &Node, bodies: Vec<Vec<u8>>, rate: u32) -> anyhow::Result<Vec<u128>> {
    let (memory, mut sent) = (MemoryBudget::unlimited(), JoinSet::new());
    let mut pace = tokio::time::interval(Duration::from_secs(NODES.into()) / rate);
    for body in bodies {
        pace.tick().await;
        sent.spawn(send(node.clone(), memory.clone(), body));
    }
    sent.join_all().await.into_iter().collect()
}

/// Reads the secret, the founder's address, the start, and then requests to flush. Answers each with a line.
async fn follow(flags: &Flags, folder: PathBuf) -> anyhow::Result<()> {
    let (bodies, mut lines) = (requests(flags)?, std::io::stdin().lines());
    let mut read = || anyhow::Ok(lines.next().context("the first node has ended")??);
    let answer = |line: &str| writeln!(std::io::stdout(), "{line}");
    let listener = Listener::new(NodeId(flags.node), read()?).await?;
    answer(&listener.fabric.address().to_string())?;
    listener.fabric.dial_seed(&read()?).await?;
    let node = listener.start(&folder).await?;
    answer("")?;
    read()?;
    let latencies = send_all(&node, bodies, flags.rate).await?;
    answer(&Vec::from_iter(latencies.iter().map(u128::to_string)).join(" "))?;
    while read().is_ok() {
        node.flush().await;
        answer("")?;
    }
    Ok(())
}

async fn lead(flags: &Flags, folder: &std::path::Path) -> anyhow::Result<()> {
    let (bodies, secret) = (requests(flags)?, uuid::Uuid::new_v4().to_string());
    let listener = Listener::new(NodeId(1), secret.clone()).await?;
    let (node, mut others) = (listener.start(folder).await?, Vec::new());
    for number in 2..=u64::from(NODES) {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(std::env::args_os().skip(1));
        command
            .arg(format!("--node={number}"))
            .arg("--folder")
            .arg(folder);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = child.stdout.take().context("it has no output")?;
        let mut other = Other(child, BufReader::new(output).lines());
        listener.admit(NodeId(number), other.ask(&secret)?).await?;
        other.ask(&listener.fabric.address().to_string())?;
        others.push(other);
    }
    node::settle(&node).await?;
    let lake = node::open_lake(folder).await?;

    let pids = others.iter().map(|other| other.0.id());
    let pids = Vec::from_iter(pids.chain([std::process::id()]));
    let cpu = || {
        pids.iter()
            .copied()
            .map(cpu_time)
            .sum::<anyhow::Result<Duration>>()
    };
    let before = cpu()?;
    others.iter_mut().try_for_each(|other| other.write(""))?;
    let mut latencies = send_all(&node, bodies, flags.rate).await?;
    for other in &mut others {
        for latency in other.read()?.split(' ') {
            latencies.push(latency.parse()?);
        }
    }
    let (spans, began) = (
        latencies.len() as u64 * u64::from(flags.batch),
        Instant::now(),
    );
    while lake.row_count().await? < spans {
        ensure!(began.elapsed() < DEADLINE, "the spans were not archived");
        others
            .iter_mut()
            .try_for_each(|other| other.ask("").map(drop))?;
        node.flush().await;
    }
    let cpu_us = (cpu()? - before).as_secs_f64() * 1e6 / spans as f64;
    latencies.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| latencies[latencies.len() * percent / 100]);
    Ok(writeln!(
        std::io::stdout(),
        "{spans} spans acknowledged, {} archived; {cpu_us:.1} µs of CPU per span on all nodes; p50 {p50} µs, p99 {p99} µs",
        lake.row_count().await?,
    )?)
}

fn main() -> anyhow::Result<()> {
    let (flags, runtime) = (Flags::parse(), tokio::runtime::Runtime::new()?);
    let done = match flags.folder.clone() {
        Some(folder) => runtime.block_on(follow(&flags, folder)),
        None => runtime.block_on(lead(&flags, tempfile::tempdir()?.path())),
    };
    // The data is thrown away, so the node needs no orderly stop.
    std::panic::set_hook(Box::new(|_| {}));
    runtime.shutdown_background();
    done
}
