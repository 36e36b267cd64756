//! A `watershed cdc postgres` process.

use std::process::{Child, Command, ExitStatus};

use tempfile::NamedTempFile;

/// Killed by its process id when dropped.
#[derive(Debug)]
pub struct Pump(Child, NamedTempFile);

impl Pump {
    /// Starts a pump from `url` to the node at `http`.
    ///
    /// # Panics
    /// When there is no binary.
    #[must_use]
    pub fn start(url: &str, slot: &str, http: &str, flags: &[&str]) -> Self {
        let mut command = Command::new(crate::binary());
        // The URL may hold a password: it does not belong on a command line.
        command
            .env("WATERSHED_POSTGRES_URL", url)
            .args(["cdc", "postgres", "--slot", slot, "--to", http])
            .args(flags);
        let output = NamedTempFile::new().expect("a file");
        let writer = || output.as_file().try_clone().expect("a file");
        let running = command.stdout(writer()).stderr(writer()).spawn();
        Self(
            running.expect("the binary runs: run `cargo xtask test`"),
            output,
        )
    }

    /// Its output so far.
    ///
    /// # Panics
    /// When that is no text.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.1.path()).expect("UTF-8")
    }

    /// `kill -9`.
    ///
    /// # Panics
    /// When there is nothing to kill.
    pub fn kill(mut self) {
        self.0.kill().expect("it runs");
        self.0.wait().expect("it ends");
    }

    /// Sends a signal, such as `STOP`.
    ///
    /// # Panics
    /// When there is no process.
    pub fn signal(&self, name: &str) {
        watershed_test_support::process::signal(self.0.id(), name).expect("the pump runs");
    }

    /// SIGTERM, then [`Self::ended`].
    #[must_use]
    pub fn terminate(self) -> (ExitStatus, String) {
        self.signal("TERM");
        self.ended()
    }

    /// Waits for its end and returns its output.
    ///
    /// # Panics
    /// When it cannot be waited for.
    #[must_use]
    pub fn ended(mut self) -> (ExitStatus, String) {
        (self.0.wait().expect("it ends"), self.log())
    }
}

impl Drop for Pump {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
