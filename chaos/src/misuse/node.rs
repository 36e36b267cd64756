//! A single node on loopback ports that the kernel chooses, with its log in a file.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::shell::signal;

const POLL: Duration = Duration::from_millis(20);
const START_DEADLINE: Duration = Duration::from_secs(120);

/// A `watershed serve` process, which is killed when this is dropped.
#[derive(Debug)]
pub struct Node {
    child: Child,
    log: PathBuf,
    /// The URL of the gRPC port, as the process reported it.
    pub grpc: String,
    /// The URL of the HTTP port.
    pub http: String,
}

impl Node {
    /// Runs `program serve` with `KEY=VALUE` settings and waits until it is ready.
    ///
    /// # Errors
    /// When it ends or does not become ready.
    pub async fn start(program: Command, dir: &Path, settings: &[String]) -> anyhow::Result<Self> {
        let (mut node, since) = (Self::spawn(program, dir, settings)?, Instant::now());
        loop {
            let log = node.log();
            let lines = log.split("OTEL_EXPORTER_OTLP_ENDPOINT=").skip(1);
            let mut urls =
                lines.filter_map(|rest| Some(rest.split_once([' ', '\n'])?.0.to_owned()));
            if let (Some(grpc), Some(http)) = (urls.next(), urls.next()) {
                (node.grpc, node.http) = (grpc, http);
                return Ok(node);
            }
            ensure!(
                node.child.try_wait()?.is_none() && since.elapsed() < START_DEADLINE,
                "the node did not start: {log}"
            );
            tokio::time::sleep(POLL).await;
        }
    }

    /// Like [`Self::start`], without waiting. The URLs stay empty.
    ///
    /// # Errors
    /// When the program cannot be run.
    pub fn spawn(mut program: Command, dir: &Path, settings: &[String]) -> anyhow::Result<Self> {
        let (file, log) = tempfile::Builder::new()
            .prefix("node")
            .suffix(".log")
            .tempfile_in(dir)?
            .keep()?;
        program
            .args([
                "serve",
                "--grpc-addr",
                "127.0.0.1:0",
                "--http-addr",
                "127.0.0.1:0",
                "--data-dir",
            ])
            .arg(dir.join("data"));
        program.args(settings.iter().flat_map(|setting| ["--set", setting]));
        let child = program.stdout(Stdio::null()).stderr(file).spawn()?;
        Ok(Self {
            child,
            log,
            grpc: String::new(),
            http: String::new(),
        })
    }

    /// The log so far.
    #[must_use]
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// The address for PostgreSQL's clients, if the node has reported one.
    pub(super) fn postgres(&self) -> Option<String> {
        let log = self.log();
        Some(
            log.split_once("postgresql://")?
                .1
                .split_once('/')?
                .0
                .to_owned(),
        )
    }

    /// The peak of the resident memory.
    ///
    /// # Errors
    /// When the process has ended.
    pub fn peak_memory_mib(&self) -> anyhow::Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        Ok(peak
            .with_context(|| format!("the node has ended: {}", self.log()))?
            .trim()
            .parse::<u64>()?
            / 1024)
    }

    /// Returns when the process ends or reaches `limit_mib`.
    pub(super) async fn watch(&self, limit_mib: u64) -> anyhow::Error {
        loop {
            match self.peak_memory_mib() {
                Ok(peak) if peak < limit_mib => tokio::time::sleep(POLL).await,
                Ok(peak) => return anyhow::anyhow!("the node uses {peak} MiB, limit {limit_mib}"),
                Err(error) => return error,
            }
        }
    }

    /// Sends SIGTERM and returns the time until the process has ended.
    ///
    /// # Errors
    /// When it takes longer than `deadline`, or the exit status is not 0.
    pub async fn terminate(&mut self, deadline: Duration) -> anyhow::Result<Duration> {
        signal(self.child.id(), "TERM")?;
        let since = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait()? {
                ensure!(
                    status.success(),
                    "the node ended with {status}: {}",
                    self.log()
                );
                return Ok(since.elapsed());
            }
            ensure!(
                since.elapsed() < deadline,
                "the node still runs {deadline:?} after SIGTERM"
            );
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
