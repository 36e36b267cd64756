//! A `watershed serve` process on free ports.

#![expect(
    clippy::print_stderr,
    reason = "a failed test shows what the server printed"
)]

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, Once, mpsc};
use std::time::Duration;

use parking_lot::Mutex;
use watershed_client::Client;

use crate::curl;

const START_DEADLINE: Duration = Duration::from_secs(60);

/// Killed by its process id when dropped.
#[derive(Debug)]
pub struct Server {
    child: Child,
    log: Arc<Mutex<Vec<String>>>,
    /// `http://…` of gRPC.
    pub grpc: String,
    /// `http://…` of HTTP.
    pub http: String,
}

impl Server {
    /// Starts a node over `dir`; returns when it is ready.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn start(dir: &Path, flags: &[&str]) -> Self {
        Self::start_with(dir, flags, &[]).expect("the server starts")
    }

    /// Starts a node with environment variables; `None` when it ended before it was ready.
    ///
    /// # Panics
    /// When there is no binary.
    #[must_use]
    pub fn start_with(dir: &Path, flags: &[&str], environment: &[(&str, &str)]) -> Option<Self> {
        let binary = crate::target().join("debug/watershed");
        // With their low default priority, queries would starve beside other tests.
        let environment = [&[("WATERSHED_QUERY_NICE", "0")], environment].concat();
        Self::start_binary(&binary, dir, flags, &environment)
    }

    /// Like [`Self::start_with`], with another binary, such as a released one.
    ///
    /// # Panics
    /// When there is no binary.
    #[must_use]
    pub fn start_binary(
        binary: &Path,
        dir: &Path,
        flags: &[&str],
        environment: &[(&str, &str)],
    ) -> Option<Self> {
        show_panics_first();
        assert!(
            binary.exists(),
            "no binary at {}: run `cargo xtask test`",
            binary.display()
        );
        let mut command = Command::new(binary);
        command.arg("serve").arg("--data-dir").arg(dir);
        for address in ["--grpc-addr", "--http-addr"]
            .iter()
            .filter(|address| !flags.contains(*address))
        {
            command.args([*address, "127.0.0.1:0"]);
        }
        command
            .args(flags)
            .envs(environment.iter().copied())
            .stderr(Stdio::piped())
            .stdout(Stdio::null());
        let mut child = command.spawn().expect("the binary runs");
        let lines = BufReader::new(child.stderr.take().expect("piped"));
        let (sender, reported) = mpsc::channel();
        let log = Arc::new(Mutex::new(Vec::new()));
        let written = Arc::clone(&log);
        std::thread::spawn(move || {
            for line in lines.lines().map_while(Result::ok) {
                if let Some(address) = line.split("OTEL_EXPORTER_OTLP_ENDPOINT=").nth(1) {
                    drop(sender.send(address.split(' ').next().unwrap_or_default().to_owned()));
                }
                eprintln!("server: {line}");
                written.lock().push(line);
            }
        });
        let mut server = Self {
            child,
            log,
            grpc: String::new(),
            http: String::new(),
        };
        server.grpc = reported.recv_timeout(START_DEADLINE).ok()?;
        server.http = reported.recv_timeout(START_DEADLINE).ok()?;
        Some(server)
    }

    /// Runs the command line against the node: what it printed, and how it ended.
    ///
    /// # Panics
    /// When there is no binary.
    #[must_use]
    pub fn cli(&self, arguments: &[&str]) -> (String, Output) {
        let mut command = Command::new(crate::target().join("debug/watershed"));
        let output = command
            .args(arguments)
            .env("WATERSHED_ENDPOINT", &self.grpc)
            .output()
            .expect("the binary runs");
        (String::from_utf8_lossy(&output.stdout).into_owned(), output)
    }

    /// A client of tenant `default`.
    ///
    /// # Panics
    /// When it cannot connect.
    pub async fn client(&self) -> Client {
        Client::connect(&self.grpc).await.expect("connects")
    }

    /// A sample of its `/metrics`, 0 when it is not there.
    ///
    /// # Panics
    /// When it is not a number.
    #[must_use]
    pub fn metric(&self, name: &str) -> f64 {
        let metrics = curl::get(&format!("{}/metrics", self.http)).body;
        let value = metrics
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.map_or(0.0, |value| value.parse().expect("a number"))
    }

    /// The address for PostgreSQL's clients.
    ///
    /// # Panics
    /// Without the setting `pg_addr`.
    #[must_use]
    pub fn postgres(&self) -> String {
        let log = self.log();
        let (_, url) = log.split_once("postgresql://").expect("pg_addr is set");
        url.split('/').next().unwrap_or_default().to_owned()
    }

    /// Its log so far.
    #[must_use]
    pub fn log(&self) -> String {
        self.log.lock().join("\n")
    }

    /// The process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// `kill -9`.
    ///
    /// # Panics
    /// When there is nothing to kill.
    pub fn kill(mut self) {
        self.child.kill().expect("it runs");
        self.child.wait().expect("it ends");
    }

    /// SIGTERM.
    ///
    /// # Panics
    /// When there is no process.
    pub fn terminate(&self) {
        self.signal("-TERM");
    }

    /// Sends a signal, such as `-STOP`.
    ///
    /// # Panics
    /// When there is no process.
    pub fn signal(&self, signal: &str) {
        let sent = Command::new("kill")
            .args([signal, &self.pid().to_string()])
            .status()
            .expect("kill runs");
        assert!(sent.success());
    }

    /// Waits for its end.
    ///
    /// # Panics
    /// When it cannot be waited for.
    pub fn ended(mut self) -> ExitStatus {
        self.child.wait().expect("it ends")
    }

    /// Whether it runs.
    ///
    /// # Panics
    /// When the process's state cannot be read.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("a process state").is_none()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Repeats a panic on standard output, which the test runner shows before the long server log.
#[expect(clippy::print_stdout, reason = "the report of a failed test")]
fn show_panics_first() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            println!("{panic}");
            default(panic);
        }));
    });
}
