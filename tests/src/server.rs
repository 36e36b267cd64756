//! A node with its clients.

use std::ops::Deref;
use std::path::Path;
use std::process::{Command, ExitStatus, Output};
use std::sync::Once;

use watershed_client::Client;
use watershed_test_support::node::Node;

use crate::{binary, curl};

/// Killed by its process id when dropped.
#[derive(Debug)]
pub struct Server(Node);

impl Deref for Server {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0
    }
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
        Self::start_binary(&binary(), dir, flags, environment)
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
        let mut command = Command::new(binary);
        command.envs(environment.iter().copied());
        let started = Node::start(command, dir, flags).map(Self);
        started.inspect_err(|error| eprintln!("{error:#}")).ok()
    }

    /// Runs the command line against the node: what it printed, and how it ended.
    ///
    /// # Panics
    /// When there is no binary.
    #[must_use]
    pub fn cli(&self, arguments: &[&str]) -> (String, Output) {
        let mut command = Command::new(binary());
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

    /// `kill -9`.
    pub fn kill(mut self) {
        self.0.kill();
    }

    /// SIGTERM.
    pub fn terminate(&self) {
        self.signal("-TERM");
    }

    /// Sends a signal, such as `-STOP`.
    ///
    /// # Panics
    /// When there is no process.
    pub fn signal(&self, signal: &str) {
        self.0.signal(signal.trim_start_matches('-')).expect("sent");
    }

    /// Waits for its end.
    pub fn ended(mut self) -> ExitStatus {
        self.0.wait()
    }

    /// Whether it runs.
    pub fn is_running(&mut self) -> bool {
        self.0.status().is_none()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        eprintln!("--- {}\n{}", self.http, self.log());
    }
}

/// Repeats a panic on standard output, which the test runner shows before the long server log.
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
