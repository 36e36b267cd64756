//! A node, and a shell in which `watershed` connects to it.

use std::process::{Command, Stdio};

use tempfile::TempDir;
use watershed_tests::server::Server;
use watershed_tests::{curl, target};

pub(crate) struct Shell {
    pub(crate) server: Server,
    pub(crate) dir: TempDir,
}

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Shell {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        Self {
            server: Server::start(&dir.path().join("data"), &[]),
            dir,
        }
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let inherited = std::env::var_os("PATH").unwrap_or_default();
        let mut command = Command::new(program);
        command
            .env(
                "PATH",
                format!("{}/debug:{}", target().display(), inherited.display()),
            )
            .env("WATERSHED_ENDPOINT", &self.server.grpc)
            .env("XDG_STATE_HOME", self.dir.path())
            .current_dir(&self.dir)
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, line: &str) -> Run {
        let output = self
            .command("bash")
            .args(["-eo", "pipefail", "-c", line])
            .output()
            .expect("bash runs");
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Run {
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> Run {
        let run = self.run(line);
        assert_eq!(run.code, Some(0), "{line}: {run:?}");
        run
    }

    /// Stores native events.
    pub(crate) fn store(&self, json: impl ToString) {
        let url = format!("{}/v1/native", self.server.http);
        let response = curl::post(
            &url,
            &["Content-Type: application/json"],
            json.to_string().as_bytes(),
        );
        assert_eq!(response.status, 200, "{}", response.body);
    }
}
