//! The program under test, and a node of it on ports that the kernel chooses.

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::Process;

/// The development build, or the one that `TEST_BINARY` names.
///
/// # Panics
/// When it is absent.
pub fn binary() -> PathBuf {
    let binary = std::env::var_os("TEST_BINARY")
        .map_or_else(|| crate::target().join("debug/watershed"), PathBuf::from);
    assert!(
        binary.exists(),
        "no binary at {}: run `cargo xtask test`",
        binary.display()
    );
    binary
}

/// A `watershed serve` process.
#[derive(Debug)]
pub struct Node {
    process: Process,
    /// The URL of the gRPC port, as the process reported it.
    pub grpc: String,
    /// The URL of the HTTP port.
    pub http: String,
}

impl Node {
    /// Runs `program serve`, and waits until the node is ready.
    pub fn start(program: Command, data_dir: &Path, flags: &[&str]) -> anyhow::Result<Self> {
        let mut process = Self::spawn(program, data_dir, flags)?;
        let (grpc, http) = process.wait_for(|log| {
            let lines = log.split("OTEL_EXPORTER_OTLP_ENDPOINT=").skip(1);
            let mut urls = lines.filter_map(|rest| rest.split_once([' ', '\n']));
            Some((urls.next()?.0.to_owned(), urls.next()?.0.to_owned()))
        })?;
        Ok(Self {
            process,
            grpc,
            http,
        })
    }

    /// Like [`Self::start`], without waiting.
    pub fn spawn(mut program: Command, data_dir: &Path, flags: &[&str]) -> anyhow::Result<Process> {
        program.args(["serve", "--data-dir"]).arg(data_dir);
        for flag in ["--grpc-addr", "--http-addr"] {
            if !flags.contains(&flag) {
                program.args([flag, "127.0.0.1:0"]);
            }
        }
        Process::spawn(program.args(flags), None)
    }

    /// The address for PostgreSQL's clients.
    ///
    /// # Panics
    /// Without the setting `pg_addr`.
    pub fn postgres(&self) -> String {
        let log = self.log();
        let (_, url) = log.split_once("postgresql://").expect("pg_addr is set");
        url.split('/').next().unwrap_or_default().to_owned()
    }
}

impl Deref for Node {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}
