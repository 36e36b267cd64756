//! One node: a process, a network namespace and a disk, and what can be done to them.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use watershed_test_support::clock::Clock;

use crate::damage::Damage;
use crate::shell::run;

use super::Settings;
use super::disk::Disk;
use super::process::{Exit, Launch, Process};

/// The location of a node.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) place: usize,
    pub(super) name: String,
    pub(super) address: Ipv4Addr,
}

/// A node, whether it runs or not.
#[derive(Debug)]
pub struct Node {
    at: Place,
    disk: Disk,
    process: Process,
    clock: Option<Clock>,
}

/// A locally administered hardware address.
const UNUSED_MAC: &str = "02:00:00:00:00:01";

impl Node {
    pub(super) fn create(
        at: Place,
        settings: &Settings,
        mut environment: Vec<(String, String)>,
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let name = format!("node-{}", at.place);
        let disk = Disk::create(dir, &name)?;
        let clock = settings.moves_clocks.then(Clock::new).transpose()?;
        let variables = clock.iter().flat_map(Clock::variables);
        environment
            .extend(variables.map(|(name, path)| (name.to_owned(), path.display().to_string())));
        let launch = Launch {
            place: at.place,
            namespace: at.name.clone(),
            server: settings.server.clone(),
            data_dir: disk.at.clone(),
            environment,
            fail_points: settings.fail_points.clone(),
            log: dir.join(format!("{name}.log")),
        };
        Ok(Self {
            at,
            disk,
            process: Process::new(launch),
            clock,
        })
    }

    /// Name of its namespace.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.at.name
    }

    /// Its address.
    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        self.at.address
    }

    /// Address of gRPC.
    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("http://{}:4317", self.at.address)
    }

    /// Its number in the cluster, once it has one.
    #[must_use]
    pub fn number(&self) -> Option<u64> {
        let text = std::fs::read(self.disk.at.join("node.json")).ok()?;
        serde_json::from_slice::<serde_json::Value>(&text).ok()?["node"].as_u64()
    }

    /// Starts it, unless it runs; from now on it is started again when it dies.
    ///
    /// # Errors
    /// When nothing can be run.
    pub fn start(&self) -> anyhow::Result<()> {
        self.process.start()
    }

    /// Looks after it: to be called again and again.
    ///
    /// # Errors
    /// When it cannot be started again.
    pub fn look_after(&self) -> anyhow::Result<()> {
        self.process.look_after()
    }

    /// `kill -9`; it stays down until it is started.
    ///
    /// # Errors
    /// When it cannot be killed.
    pub fn kill(&self) -> anyhow::Result<()> {
        self.process.kill()
    }

    /// SIGTERM, and `kill -9` when it has not ended within `patience`. Whether it ended well; true when it does not run.
    ///
    /// # Errors
    /// When it cannot be killed.
    pub async fn terminate(&self, patience: Duration) -> anyhow::Result<bool> {
        self.process.terminate(patience).await
    }

    /// Changes a setting from the next start on; `name` is its variable without the prefix.
    pub fn set(&self, name: &str, value: &str) {
        self.process
            .set(format!("WATERSHED_{name}"), value.to_owned());
    }

    /// Whether it was started and has not been retired.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.process.is_member()
    }

    /// Stops restarting it; returns the number of its current run, for [`Self::exited`].
    #[must_use]
    pub fn retire(&self) -> u32 {
        self.process.retire()
    }

    /// Whether it exits successfully within `patience`; it is killed otherwise.
    ///
    /// # Errors
    /// When it cannot be killed.
    pub async fn exited(&self, life: u32, patience: Duration) -> anyhow::Result<bool> {
        self.process.exited(life, patience).await
    }

    /// Sends a signal, if it runs.
    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// Nothing that it sends to `other` arrives any more.
    ///
    /// No firewall is needed: a neighbour entry maps the other's address to a network card that does not exist.
    ///
    /// # Errors
    /// When it is not allowed.
    pub fn cut_way_to(&self, other: Ipv4Addr) -> anyhow::Result<()> {
        self.neighbour(&format!(
            "replace {other} lladdr {UNUSED_MAC} nud permanent"
        ))
    }

    /// It arrives again.
    ///
    /// # Errors
    /// When it is not allowed.
    pub fn mend_way_to(&self, other: Ipv4Addr) -> anyhow::Result<()> {
        self.neighbour(&format!("replace {other} lladdr {UNUSED_MAC} nud failed"))
    }

    fn neighbour(&self, change: &str) -> anyhow::Result<()> {
        run(&format!("ip -n {} neigh {change} dev eth0", self.at.name))
    }

    /// `kill -9`, and what it had not synced is gone.
    ///
    /// # Errors
    /// When the disk is a folder.
    pub fn cut_power(&self) -> anyhow::Result<()> {
        // A process that went on would see its reads fail, which is damage and not a power cut.
        self.signal("STOP");
        self.disk.shut_down()?;
        self.process.kill_and(|| self.disk.remount())
    }

    /// Takes what is free of its disk.
    ///
    /// # Errors
    /// When the disk is a folder.
    pub fn fill_disk(&self) -> anyhow::Result<()> {
        self.disk.fill()
    }

    /// Gives it back.
    pub fn free_disk(&self) {
        self.disk.free();
    }

    /// `kill -9`, and an empty disk.
    ///
    /// # Errors
    /// When the old one cannot be taken away.
    pub fn lose_disk(&self) -> anyhow::Result<()> {
        self.process.kill_and(|| self.disk.replace())
    }

    /// Sets its wall clock ahead of the right time, or behind it. That outlasts a restart.
    pub(crate) fn move_clock(&self, offset_s: i64) -> anyhow::Result<()> {
        let clock = self.clock.as_ref().context("its clock cannot be moved")?;
        clock.set_offset_seconds(offset_s)
    }

    /// Damages files, and returns a description for each.
    pub(crate) fn damage(&self, damage: &Damage) -> anyhow::Result<Vec<String>> {
        Ok(damage.apply(&self.disk.at)?)
    }

    /// The output of all its processes.
    pub(crate) fn log(&self) -> String {
        self.process.log()
    }

    /// Lets it run, and starts it; fail points that were drawn are for the time before.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn heal(&self) -> anyhow::Result<()> {
        self.free_disk();
        self.process.heal()
    }

    /// Its unexpected exits.
    #[must_use]
    pub fn exits(&self) -> Vec<Exit> {
        self.process.exits()
    }

    /// Takes effect permanently.
    pub(super) fn end(&self) {
        drop(self.kill());
        self.disk.unmount();
    }
}
