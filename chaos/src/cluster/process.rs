//! A node's process. It is restarted when it dies, as in Kubernetes, unless a fault keeps it down.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use watershed_test_support::process::Process as Child;

use super::FailPoints;
use crate::shell::print_note;

/// The command that starts a node.
#[derive(Debug)]
pub(super) struct Launch {
    pub(super) place: usize,
    /// Its network namespace.
    pub(super) namespace: String,
    pub(super) server: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) environment: Vec<(String, String)>,
    pub(super) fail_points: FailPoints,
    pub(super) log: PathBuf,
}

#[derive(Debug)]
pub(super) struct Process {
    launch: Launch,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    child: Option<Child>,
    /// It is to run: it is started again when it ends.
    is_wanted: bool,
    /// It was sent SIGTERM, so its exit is expected.
    is_stopping: bool,
    is_healed: bool,
    /// It was started and has not been retired.
    is_member: bool,
    /// Variables that override those of the launch.
    overrides: Vec<(String, String)>,
    life: u32,
    /// Of this life.
    fail_points: String,
    start_again: Option<Instant>,
    exits: Vec<Exit>,
}

/// An unexpected exit.
#[derive(Clone, Debug, Serialize)]
pub struct Exit {
    /// The node.
    pub place: usize,
    /// Which of its lives.
    pub life: u32,
    /// The exit status.
    pub status: String,
    /// Fail points of that life.
    pub fail_points: String,
}

const START_AGAIN: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(20);

impl Process {
    pub(super) fn new(launch: Launch) -> Self {
        Self {
            launch,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn start(&self) -> anyhow::Result<()> {
        let mut state = self.state();
        (state.is_wanted, state.is_member) = (true, true);
        if state.child.is_none() {
            self.spawn(&mut state)
        } else {
            Ok(())
        }
    }

    /// Not `ip netns exec`: that would keep mounts of the others' disks.
    fn spawn(&self, state: &mut State) -> anyhow::Result<()> {
        let Launch {
            place,
            namespace,
            server,
            data_dir,
            environment,
            fail_points,
            log,
        } = &self.launch;
        let points = fail_points.of(*place, state.life, state.is_healed);
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{namespace}"))
            .arg(server)
            .arg("serve")
            .arg("--data-dir")
            .arg(data_dir);
        command
            .envs(environment.iter().chain(&state.overrides).cloned())
            .env("NO_COLOR", "1");
        if !points.is_empty() {
            command.env("FAILPOINTS", &points);
        }
        state.child = Some(Child::spawn(&mut command, Some(log))?);
        state.life += 1;
        (state.fail_points, state.is_stopping, state.start_again) = (points, false, None);
        Ok(())
    }

    /// To be called again and again.
    pub(super) fn look_after(&self) -> anyhow::Result<()> {
        let mut state = self.state();
        if !state.is_wanted {
            return Ok(());
        }
        let ended = state.child.as_mut().and_then(Child::status);
        if let Some(status) = ended {
            state.child = None;
            if !state.is_stopping {
                self.note(&mut state, &status.to_string());
            }
        }
        let is_due = state.start_again.is_none_or(|at| Instant::now() >= at);
        if state.child.is_none() && is_due {
            self.spawn(&mut state)
        } else {
            Ok(())
        }
    }

    fn note(&self, state: &mut State, status: &str) {
        let (place, life, fail_points) =
            (self.launch.place, state.life - 1, state.fail_points.clone());
        print_note(&format!(
            "node {place}: ended by itself: {status} (fail points: {fail_points:?})"
        ));
        state.exits.push(Exit {
            place,
            life,
            status: status.to_owned(),
            fail_points,
        });
        state.start_again = Some(Instant::now() + START_AGAIN);
    }

    /// `kill -9`; it stays down until it is started.
    pub(super) fn kill(&self) -> anyhow::Result<()> {
        self.kill_and(|| Ok(()))
    }

    /// Does something while it is down for sure: another fault may want to start it.
    pub(super) fn kill_and(&self, done: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        let mut state = self.state();
        state.is_wanted = false;
        state.child = None;
        done()
    }

    /// SIGTERM, and `kill -9` when it has not ended within `patience`. Whether it ended well; true when it does not run.
    pub(super) async fn terminate(&self, patience: Duration) -> anyhow::Result<bool> {
        let life = {
            let mut state = self.state();
            (state.is_wanted, state.is_stopping) = (false, true);
            state.life
        };
        self.signal("TERM");
        self.exited(life, patience).await
    }

    pub(super) fn set(&self, name: String, value: String) {
        self.state().overrides.push((name, value));
    }

    pub(super) fn is_member(&self) -> bool {
        self.state().is_member
    }

    pub(super) fn retire(&self) -> u32 {
        let mut state = self.state();
        (state.is_wanted, state.is_member) = (false, false);
        state.life
    }

    pub(super) async fn exited(&self, life: u32, patience: Duration) -> anyhow::Result<bool> {
        let end = Instant::now() + patience;
        while Instant::now() < end {
            if let Some(was_well) = self.ended(life) {
                return Ok(was_well);
            }
            tokio::time::sleep(TICK).await;
        }
        self.kill()?;
        Ok(false)
    }

    /// Whether a run exited successfully; `None` while it lasts. Another fault may have ended or restarted it.
    fn ended(&self, life: u32) -> Option<bool> {
        let mut state = self.state();
        if state.life != life {
            return Some(true);
        }
        let Some(child) = &mut state.child else {
            return Some(true);
        };
        let status = child.status()?;
        state.child = None;
        Some(status.success())
    }

    pub(super) fn signal(&self, name: &str) {
        if let Some(child) = &self.state().child {
            drop(child.signal(name));
        }
    }

    pub(super) fn heal(&self) -> anyhow::Result<()> {
        self.state().is_healed = true;
        self.signal("CONT");
        self.start()
    }

    pub(super) fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.launch.log).unwrap_or_default()).into_owned()
    }

    pub(super) fn exits(&self) -> Vec<Exit> {
        self.state().exits.clone()
    }
}
