//! A child process with its output in a file. Every server of the tests is started through it.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tempfile::{NamedTempFile, TempPath};
use tokio::net::TcpSocket;

pub(crate) const POLL: Duration = Duration::from_millis(10);
/// The machine is busy with other tests.
pub(crate) const START_MAX: Duration = Duration::from_secs(120);

/// Sends a signal, such as `STOP`, to a process, or with a negative id to a process group.
pub fn signal(id: impl Into<i64>, name: &str) -> anyhow::Result<()> {
    // The shell has `kill` built in. A minimal system lacks the program.
    let kill = format!("kill -s {name} -- {}", id.into());
    let output = Command::new("sh").args(["-c", &kill]).output()?;
    ensure!(output.status.success(), "{kill}: {output:?}");
    Ok(())
}

/// Killed by its process id when dropped.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
    _temporary: Option<TempPath>,
}

impl Process {
    /// Appends the output to `log`, or to a file that is removed with the value.
    pub fn spawn(command: &mut Command, log: Option<&Path>) -> anyhow::Result<Self> {
        let (log, temporary) = if let Some(log) = log {
            (log.to_owned(), None)
        } else {
            let file = NamedTempFile::new()?.into_temp_path();
            (file.to_path_buf(), Some(file))
        };
        let file = File::options().create(true).append(true).open(&log)?;
        command
            .stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        let program = command.get_program().display().to_string();
        Ok(Self {
            child: command.spawn().context(program)?,
            log,
            _temporary: temporary,
        })
    }

    /// The output so far.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Waits for the start: until `seen`, which gets the log, returns something.
    pub fn wait_for<T>(&mut self, mut seen: impl FnMut(&str) -> Option<T>) -> anyhow::Result<T> {
        let end = Instant::now() + START_MAX;
        loop {
            let (status, log) = (self.status(), self.log());
            if let Some(found) = seen(&log) {
                return Ok(found);
            }
            ensure!(
                status.is_none() && Instant::now() < end,
                "the server did not start ({status:?}): {log}"
            );
            std::thread::sleep(POLL);
        }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, such as `STOP`.
    pub fn signal(&self, name: &str) -> anyhow::Result<()> {
        signal(self.pid(), name)
    }

    /// `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("our own child")
    }

    pub fn wait(&mut self) -> ExitStatus {
        self.child.wait().expect("our own child")
    }

    /// `kill -9`, unless it has ended.
    pub fn kill(&mut self) {
        self.child.kill().ok();
        self.wait();
    }

    /// Sends SIGTERM, and returns the time until the process has ended with success.
    pub async fn stop(&mut self, deadline: Duration) -> anyhow::Result<Duration> {
        self.signal("TERM")?;
        let since = Instant::now();
        loop {
            if let Some(status) = self.status() {
                ensure!(status.success(), "it ended with {status}: {}", self.log());
                return Ok(since.elapsed());
            }
            ensure!(
                since.elapsed() < deadline,
                "it still runs {deadline:?} after SIGTERM"
            );
            tokio::time::sleep(POLL).await;
        }
    }

    /// The peak of the resident memory.
    pub fn peak_memory_mib(&self) -> anyhow::Result<u64> {
        let status = fs::read_to_string(crate::needs::proc(&format!("{}/status", self.pid())))?;
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"))
            .with_context(|| format!("the process has ended: {}", self.log()))?;
        Ok(peak.trim().parse::<u64>()? / 1024)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// A port of 127.0.0.1 for a server that must be given one.
#[derive(Debug)]
pub struct Port {
    pub address: SocketAddr,
    /// Bound but not listening: it keeps the kernel from giving the port away.
    _socket: TcpSocket,
}

impl Port {
    pub fn reserve() -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        socket.set_reuseaddr(true).expect("an option");
        Self {
            address: socket.local_addr().expect("bound"),
            _socket: socket,
        }
    }
}
