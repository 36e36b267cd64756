//! Clients misbehave at random while one node ingests at half of its maximum rate.
//!
//! A run measures the maximum rate, then the latency at half of it, then the same with misbehaving
//! clients, and sends SIGTERM while they are still at work. After a restart it looks for every
//! acknowledged event. The node gets the budget that it would derive from the memory limit, and the
//! run ends as soon as its resident memory reaches the limit.

pub mod clients;
mod grammar;
mod load;
pub mod postgres;
mod readers;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use serde::Serialize;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use watershed_test_support::node::Node;

use crate::shell::print_note;

use clients::{Tally, Target};
use load::{Load, Measured};

/// The default of the setting `drain_timeout`.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
const LATENCY_FACTOR_MAX: f64 = 3.0;

/// Runs the misbehaving clients. On the senders' threads, their own work would count as latency.
static CLIENT_RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    runtime.expect("the process can start a thread")
});

/// The parameters of a run.
#[derive(Clone, Debug, clap::Args)]
pub struct Misuse {
    /// The same seed gives each client the same sequence of actions.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Time with misbehaving clients. The undisturbed measurements add a third of it.
    #[arg(long, default_value = "45s", value_parser = humantime::parse_duration)]
    pub duration: Duration,
    /// Number of misbehaving clients. Each opens up to 200 connections.
    #[arg(long, default_value_t = 8)]
    pub clients: u64,
    /// Spans in the large trace that they read.
    #[arg(long, default_value_t = 60_000)]
    pub trace_spans: u64,
    /// Memory limit of the node in MiB.
    #[arg(long, default_value_t = 2048)]
    pub memory_mib: u64,
}

/// The results of a run.
#[derive(Debug, Serialize)]
pub struct Report {
    /// Ingest as fast as possible.
    pub maximum: Measured,
    /// Ingest at half of that rate.
    pub undisturbed: Measured,
    /// The same with misbehaving clients.
    pub disturbed: Measured,
    /// The number of times that each action was started.
    pub actions: std::collections::BTreeMap<String, u64>,
    /// The peak of the node's resident memory.
    pub peak_memory_mib: u64,
    /// The time from SIGTERM to the end of the process.
    pub shutdown_seconds: f64,
    /// Acknowledged events, all of which were found after the restart.
    pub acknowledged: u64,
}

impl Report {
    /// Whether the misbehaving clients left the ingest latency within its bound.
    #[must_use]
    pub fn is_latency_bounded(&self) -> bool {
        self.disturbed.p99_ms <= LATENCY_FACTOR_MAX * self.undisturbed.p99_ms
    }
}

impl Misuse {
    /// Runs the scenario with the program `server`, keeping its data in `dir`.
    ///
    /// # Errors
    /// When the node dies, reaches its memory limit, does not shut down in time, or loses events.
    pub async fn run(&self, server: PathBuf, dir: &Path) -> anyhow::Result<Report> {
        let budget = format!("--set=memory_budget={}MiB", self.memory_mib / 2);
        let start = |flags: &[&str]| Node::start(Command::new(&server), &dir.join("data"), flags);
        let mut node = start(&[&budget, "--set=pg_addr=127.0.0.1:0"])?;
        let target = Target {
            grpc: node.grpc.clone(),
            http: node.http.clone(),
            postgres: node.postgres(),
        };
        clients::store_large_trace(&target, self.trace_spans).await?;
        let load = Load::new(&node.grpc);
        let maximum = load.run(None, self.duration / 12).await;
        anyhow::ensure!(
            maximum.events_per_second > 0.0,
            "the node accepts no events"
        );
        let half = Some(maximum.events_per_second / 2.0);
        let undisturbed = load.run(half, self.duration / 4).await;
        print_note(&format!("undisturbed: {undisturbed:?}"));

        let (mut clients, tally) = (JoinSet::new(), Arc::new(Tally::default()));
        let mut random = fastrand::Rng::with_seed(self.seed);
        for _ in 0..self.clients {
            clients.spawn_on(
                clients::misbehave(target.clone(), random.fork(), Arc::clone(&tally)),
                CLIENT_RUNTIME.handle(),
            );
        }
        let disturbed = tokio::select! {
            measured = load.run(half, self.duration) => measured,
            error = watch(&node, self.memory_mib) => return Err(error),
        };
        let peak_memory_mib = node.peak_memory_mib()?;
        print_note(&format!(
            "disturbed: {disturbed:?}, peak {peak_memory_mib} MiB"
        ));
        // Clients keep their connections but open no more: another process may get the ports.
        tally
            .is_over
            .store(true, std::sync::atomic::Ordering::Relaxed);
        let shutdown = node.stop(DRAIN_TIMEOUT).await;
        clients.shutdown().await;
        let shutdown_seconds = shutdown?.as_secs_f64();

        let node = start(&["--set=query_deadline=10m"])?;
        let acknowledged = load.verify(&node.grpc).await?;
        let actions = tally.actions.lock().clone();
        Ok(Report {
            maximum,
            undisturbed,
            disturbed,
            actions,
            peak_memory_mib,
            shutdown_seconds,
            acknowledged,
        })
    }
}

/// Returns when the process ends or reaches `limit_mib`.
async fn watch(node: &Node, limit_mib: u64) -> anyhow::Error {
    loop {
        match node.peak_memory_mib() {
            Ok(peak) if peak < limit_mib => tokio::time::sleep(Duration::from_millis(20)).await,
            Ok(peak) => return anyhow::anyhow!("the node uses {peak} MiB, limit {limit_mib}"),
            Err(error) => return error,
        }
    }
}
