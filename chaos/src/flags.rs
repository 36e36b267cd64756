//! The command-line flags and the run that they describe.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use watershed_chaos::cluster::{FailPoints, Settings};
use watershed_chaos::day::{Day, FOUNDERS};
use watershed_chaos::fault::Kind;
use watershed_chaos::misuse::Misuse;
use watershed_chaos::prove::Tools;
use watershed_chaos::run::Scenario;
use watershed_chaos::schedule::{Bounds, plan};
use watershed_chaos::workload::Load;

/// Breaks a cluster of real nodes while it is in use, and checks that every acknowledged event is read exactly once.
///
/// Exit code 0 only if so; 1 when not, 2 when it could not be tried. Needs root; everything runs in namespaces that vanish
/// with it.
#[derive(Parser)]
#[command(name = "watershed-chaos")]
pub(crate) struct Flags {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Names the run: the same seed plans the same faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Duration of the load.
    #[arg(long, default_value = "60s", value_parser = humantime::parse_duration)]
    duration: Duration,
    /// Kinds of faults: kill, stop, partition, oneway, wipe, full, power, restart, committer, clock, damage.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "kill,stop,partition,oneway,restart"
    )]
    faults: Vec<Kind>,
    /// Added to the limits of silence (3 s for a frozen or cut-off node, else 4 s), for slow machines.
    #[arg(long, global = true, default_value = "0s", value_parser = humantime::parse_duration)]
    silence_slack: Duration,
    /// Number of nodes.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Events a second, all senders together.
    #[arg(long, default_value_t = 600)]
    rate: u64,
    /// A setting of all nodes, which replaces that of the run.
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = variable)]
    variables: Vec<(String, String)>,
    /// Events after which no more are sent.
    #[arg(long, default_value_t = 200_000)]
    events_max: u64,
    /// Tenants with tables of their own in the lake, of `default`, `acme` and `globex`; each node leaves another of them out.
    #[arg(long, value_delimiter = ',')]
    own_tables: Vec<String>,
    /// Delete an actor without events every few seconds, so that logs are trimmed and replicas catch up by snapshots.
    #[arg(long)]
    deletions: bool,
    /// Let shards remember only 100 ids, as if they were busy: retries and starts then rely on the hashes of requests.
    #[arg(long)]
    few_ids: bool,
    /// Grow to 16 shards and spread tenants during the load.
    #[arg(long)]
    reroute: bool,
    /// Let subscribers stay away until the logs are trimmed, and run a live query for each tenant.
    #[arg(long, requires = "deletions")]
    absences: bool,
    /// Add a subscriber for each of 64 values of an attribute, in each tenant.
    #[arg(long)]
    crowd: bool,
    /// Keep the lake in an S3 server that is slow and fails, and spread the events over months.
    #[arg(long)]
    bucket: bool,
    /// The program `watershed`; for `committer` and `prove` it must be built with fail points.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        default_value = "target/debug/watershed"
    )]
    server: PathBuf,
    /// A Python with PyIceberg, which reads the lake at the end; absent means that only our own SQL does.
    #[arg(long, global = true, value_name = "FILE")]
    python: Option<PathBuf>,
    /// Where the result goes, as JSON.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Folder for disks, lake and logs, which stays; absent means one that does not.
    #[arg(long, global = true, value_name = "DIR")]
    pub(crate) keep: Option<PathBuf>,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Run an operator's routine under load: restarts, growth, removal, a lost disk, a power cut, a missing lake, TLS.
    Day {
        /// Wait seconds instead of minutes between the operations, with fewer shards and tenants.
        #[arg(long)]
        short: bool,
    },
    /// Let clients misbehave while one node ingests, and check events, latency, memory and shutdown.
    Misuse(Misuse),
    /// Break each guarantee on purpose, and see that the checker finds it.
    Prove {
        /// Only those whose fail point has this in its name.
        #[arg(long, default_value = "")]
        only: String,
    },
}

/// Longest for everything around the load.
const AROUND: Duration = Duration::from_secs(600);
const PROVE_MAX: Duration = Duration::from_secs(3_600);
const SHARDS: u32 = 4;
const TENANTS: [&str; 3] = ["default", "acme", "globex"];

/// The name of a setting's variable without its prefix, and the value.
fn variable(text: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = text.split_once('=').context("must be KEY=VALUE")?;
    Ok((key.replace('.', "_").to_uppercase(), value.to_owned()))
}

impl Flags {
    /// Everything is ended then, whatever it does.
    pub(crate) fn deadline(&self) -> Duration {
        if let Some(Command::Misuse(misuse)) = &self.command {
            2 * misuse.duration + AROUND
        } else if self.command.is_some() {
            PROVE_MAX
        } else if self.faults.contains(&Kind::Damage) {
            // The plan waits for each repair.
            6 * self.duration + AROUND
        } else {
            self.duration + AROUND
        }
    }

    pub(crate) fn tools(&self) -> anyhow::Result<Tools> {
        let server = self
            .server
            .canonicalize()
            .with_context(|| format!("--server {}", self.server.display()))?;
        Ok(Tools {
            server,
            python: self.python.clone(),
        })
    }

    fn check(&self) -> anyhow::Result<()> {
        let nodes = self.nodes;
        anyhow::ensure!((1..=9).contains(&nodes), "--nodes {nodes}: must be 1 to 9");
        let stranger = self
            .own_tables
            .iter()
            .find(|tenant| !TENANTS.contains(&tenant.as_str()));
        anyhow::ensure!(
            stranger.is_none(),
            "--own-tables {}: must be of {}",
            stranger.map_or("", String::as_str),
            TENANTS.join(", ")
        );
        anyhow::ensure!(
            !self.faults.contains(&Kind::Damage)
                || nodes == 3 && !self.faults.contains(&Kind::Wipe),
            "--faults damage: needs 3 nodes and no wipe, so that a majority of the disks is intact"
        );
        Ok(())
    }

    /// Damage needs events that only the logs have.
    fn flush_interval(&self, is_light: bool) -> Duration {
        let is_long = is_light || self.faults.contains(&Kind::Damage);
        Duration::from_secs(if is_long { 6 } else { 2 })
    }

    pub(crate) fn scenario(&self) -> anyhow::Result<Scenario> {
        let Self {
            seed,
            duration,
            nodes,
            rate,
            events_max,
            ..
        } = *self;
        self.check()?;
        let bounds = Bounds {
            duration_ms: u64::try_from(duration.as_millis()).context("--duration")?,
            kinds: self.faults.clone(),
            nodes,
            shards: SHARDS,
        };
        let drawn_from = self.faults.contains(&Kind::Committer).then_some(seed);
        let Tools { server, python } = self.tools()?;
        let day = match self.command {
            Some(Command::Day { short }) => Some(Day {
                pause: Duration::from_secs(if short { 0 } else { 10 }),
                lake_away: Duration::from_secs(if short { 8 } else { 180 }),
            }),
            _ => None,
        };
        anyhow::ensure!(
            day.is_none() || nodes == FOUNDERS,
            "--nodes {nodes}: `day` starts with {FOUNDERS}"
        );
        // The short day is meant for debug builds on two cores.
        let is_light = matches!(self.command, Some(Command::Day { short: true }));
        Ok(Scenario {
            name: day.map_or("drawn", |_| "day").to_owned(),
            seed,
            cluster: Settings {
                nodes,
                spares: day.map_or(0, |_| FOUNDERS),
                server,
                shards: if is_light { 2 } else { SHARDS },
                flush_interval: self.flush_interval(is_light),
                high_volume: vec!["globex".to_owned()],
                own_tables: self.own_tables.clone(),
                fail_points: FailPoints {
                    always: Vec::from_iter(
                        self.few_ids
                            .then(|| "dedupe::ids_min=return(100)".to_owned()),
                    ),
                    drawn_from,
                    reroutes: self.reroute,
                    has_own_tables: !self.own_tables.is_empty(),
                    ..FailPoints::default()
                },
                moves_clocks: self.faults.contains(&Kind::Clock),
                run: "drawn".to_owned(),
            },
            load: Load {
                tenants: TENANTS.map(str::to_owned)[usize::from(is_light)..].to_vec(),
                senders: 2,
                rate,
                events_max,
                again_once_in: 10,
                give_up_once_in: 4,
                deletes: self.deletions,
                reroutes: self.reroute,
                has_absences: self.absences,
                has_crowd: self.crowd,
            },
            plan: day.map_or_else(|| plan(seed, &bounds), |_| Vec::new()),
            day,
            // Fail points stop nodes at times that the driver does not know.
            silence_slack: drawn_from.is_none().then_some(self.silence_slack),
            duration,
            python,
            has_bucket: self.bucket,
            variables: self.variables.clone(),
        })
    }
}
