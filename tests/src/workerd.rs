//! `workerd`, the runtime of Cloudflare Workers, with a worker and the tail worker behind it.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

use crate::needs;

const START_DEADLINE: Duration = Duration::from_secs(60);

/// The built copy of `examples/worker`, with `workerd` and the packed TypeScript client.
#[must_use]
pub fn example_folder() -> PathBuf {
    needs::foreign("worker/examples/worker")
}

fn serve() -> Command {
    let mut command = Command::new(example_folder().join("node_modules/workerd/bin/workerd"));
    // The port that it was given comes on standard output, and then what the workers print.
    command.args(["serve", "--control-fd=1", "--socket-addr=http=127.0.0.1:0"]);
    command
}

/// Killed by its process id when dropped.
#[derive(Debug)]
pub struct Workerd {
    child: Child,
    /// `http://…` of the worker.
    pub url: String,
}

impl Workerd {
    /// Starts `foreign/workerd`; the tail worker sends to `endpoint`. Returns when the worker can be called.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn start(endpoint: &str) -> Self {
        let config = Path::new(env!("CARGO_MANIFEST_DIR")).join("foreign/workerd/config.capnp");
        Self::spawn(
            serve()
                .arg("--experimental")
                .arg(config)
                .env("ENDPOINT", endpoint),
        )
    }

    /// Starts the example of release 0.1.3 with one of its configurations. Its Durable Objects are stored in `state`.
    ///
    /// # Panics
    /// When it does not start.
    #[must_use]
    pub fn example(config: &str, state: &Path, url: &str, key: &str) -> Self {
        let mut command = serve();
        command.arg(format!("--directory-path=state={}", state.display()));
        command
            .arg(example_folder().join("../../tests/foreign/released_worker/workerd.capnp"))
            .arg(config);
        Self::spawn(command.env("WATERSHED_URL", url).env("WATERSHED_KEY", key))
    }

    fn spawn(command: &mut Command) -> Self {
        let spawned = command.stdout(Stdio::piped()).spawn();
        let mut child = spawned
            .unwrap_or_else(|error| panic!("{command:?}: {error}: run `cargo xtask prepare`"));
        let lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        let (sender, reported) = mpsc::channel();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                if let Some(port) = port(&line) {
                    drop(sender.send(port));
                }
                eprintln!("workerd: {line}");
            }
        });
        let mut workerd = Self {
            child,
            url: String::new(),
        };
        let port = reported
            .recv_timeout(START_DEADLINE)
            .expect("workerd listens");
        workerd.url = format!("http://127.0.0.1:{port}");
        workerd
    }
}

/// Of `{"event":"listen","socket":"http","port":1}`.
fn port(line: &str) -> Option<String> {
    serde_json::from_str::<Value>(line).ok()?["port"]
        .as_u64()
        .map(|port| port.to_string())
}

impl Drop for Workerd {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
