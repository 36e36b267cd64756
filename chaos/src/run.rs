//! One run from an empty cluster to a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::bucket::Bucket;
use crate::checker::{self, Read};
use crate::cluster::{Cluster, Settings};
use crate::day::Day;
use crate::fault::Fault;
use crate::network::Network;
use crate::report::{Counts, Report, listed, troubles};
use crate::shell::print_note;
use crate::silence::{self, Episode};
use crate::workload::{Load, Shared, Times, Workload};
use crate::{alarms, iceberg, nemesis, settle};

/// The definition of a run.
#[derive(Clone, Debug)]
pub struct Scenario {
    /// Its name.
    pub name: String,
    /// Of everything that is drawn.
    pub seed: u64,
    /// The cluster.
    pub cluster: Settings,
    /// The load.
    pub load: Load,
    /// The faults and their times.
    pub plan: Vec<Fault>,
    /// The operations that are run instead of `plan`.
    pub day: Option<Day>,
    /// Added to every limit of silence; `None`: silences are only reported.
    pub silence_slack: Option<Duration>,
    /// Duration of the load before all faults are undone.
    pub duration: Duration,
    /// A Python with PyIceberg; without it only our own SQL reads the lake.
    pub python: Option<PathBuf>,
    /// Whether the lake is in a slow and failing bucket, and events are spread over months.
    pub has_bucket: bool,
    /// Settings of all nodes that replace those of the run, named as variables without their prefix.
    pub variables: Vec<(String, String)>,
}

/// Replicas of a shard.
const REPLICAS: usize = 3;
const LOOK_AFTER: Duration = Duration::from_millis(50);
/// With these, every job that deletes by age runs while a clock is wrong. No event is that old.
const DELETING_BY_AGE: [(&str, &str); 6] = [
    ("LAKE_RETENTION", "100d"),
    ("LAKE_RETENTION_INTERVAL", "4s"),
    ("LAKE_SNAPSHOT_RETENTION", "60s"),
    ("LAKE_EXPIRY_INTERVAL", "4s"),
    ("LAKE_ORPHAN_AGE", "1h"),
    ("LAKE_ORPHAN_INTERVAL", "3s"),
];

/// Runs it under `dir`.
///
/// # Errors
/// When the world cannot be made; whatever the cluster does wrong is in the report.
pub async fn run(
    scenario: &Scenario,
    dir: &Path,
    network: &Arc<Network>,
) -> anyhow::Result<Report> {
    print_note(&format!(
        "{}: {} nodes, seed {}",
        scenario.name, scenario.cluster.nodes, scenario.seed
    ));
    scenario
        .plan
        .iter()
        .for_each(|fault| print_note(&format!("planned {fault}")));
    let bucket = if scenario.has_bucket {
        Some(Bucket::start(network.service()?, scenario.seed).await)
    } else {
        None
    };
    let lake = dir.join("lake").display().to_string();
    let mut variables = match &bucket {
        Some(bucket) => bucket.node_settings(),
        // A day takes the folder of a SQLite catalog away.
        None if scenario.day.is_some() => vec![("LAKE_DIR", lake)],
        None => vec![("LAKE_WAREHOUSE", format!("file://{lake}"))],
    };
    if scenario.cluster.moves_clocks {
        variables.extend(DELETING_BY_AGE.map(|(name, value)| (name, value.to_owned())));
    }
    let given = scenario.variables.iter();
    variables.extend(given.map(|(name, value)| (name.as_str(), value.clone())));
    let cluster = Arc::new(Cluster::start(&scenario.cluster, &variables, dir, network)?);
    let keeper = keep(&cluster);
    let mut run = Run {
        scenario,
        cluster,
        bucket,
        bucket_counts: BTreeMap::new(),
        problems: Vec::new(),
        episodes: Vec::new(),
        described: Vec::new(),
    };
    let report = run.play().await;
    keeper.abort();
    drop(keeper.await);
    report
}

/// Starts dead nodes again.
fn keep(cluster: &Arc<Cluster>) -> JoinHandle<()> {
    let cluster = Arc::clone(cluster);
    tokio::spawn(async move {
        loop {
            for node in &cluster.nodes {
                if let Err(error) = node.look_after() {
                    print_note(&format!("{}: {error:#}", node.name()));
                }
            }
            sleep(LOOK_AFTER).await;
        }
    })
}

struct Run<'a> {
    scenario: &'a Scenario,
    cluster: Arc<Cluster>,
    bucket: Option<Bucket>,
    bucket_counts: BTreeMap<String, u64>,
    problems: Vec<String>,
    episodes: Vec<Episode>,
    described: Vec<String>,
}

impl Run<'_> {
    async fn play(&mut self) -> anyhow::Result<Report> {
        settle::whole(&self.cluster, self.scenario.cluster.nodes.min(REPLICAS))
            .await
            .context("before any fault")?;
        print_note("the load begins");
        let endpoints = self
            .cluster
            .nodes
            .iter()
            .map(|node| node.endpoint())
            .collect();
        let times = if self.bucket.is_some() {
            Times::months_until_now()
        } else if self.scenario.cluster.moves_clocks {
            Times::last_hour()
        } else {
            Times::OneHour
        };
        let shared = Arc::new(Shared::new(endpoints, self.scenario.seed, times));
        let mut workload = Workload::start(&self.scenario.load, &shared);
        workload.start_probes(&self.scenario.load);
        let mut files_damaged = 0;
        if let Some(day) = self.scenario.day {
            let done = Box::pin(day.run(&self.cluster, shared.clock, &mut self.episodes)).await;
            self.note(done).await;
        } else {
            let load = async {
                sleep(self.scenario.duration).await;
                Ok(())
            };
            let faults = nemesis::run(&self.cluster, &self.scenario.plan, shared.clock);
            let (outcome, ()) = tokio::try_join!(faults, load)?;
            (self.episodes, files_damaged) = (outcome.episodes, outcome.files_damaged);
            self.note(outcome.problem.map_or(Ok(()), Err)).await;
        }
        let mut reads = Vec::new();
        if self.heal(&shared, &mut workload).await? {
            reads = self.read().await;
        }
        let (during, subscribers) = workload.stop().await;
        let queries = during.len() as u64;
        self.problems.extend(
            subscribers
                .iter()
                .flat_map(|followed| followed.complaints()),
        );
        reads.extend(during);
        reads.extend(subscribers.iter().map(|followed| followed.read()));
        let resumed = subscribers.iter().map(|followed| followed.resumed()).sum();
        let alarms = alarms::of_damage(&self.cluster)?;
        if let Some(alarm) = alarms.first().filter(|_| files_damaged == 0) {
            self.problems
                .push(format!("a false alarm of damage: {alarm}"));
        }
        Ok(self.verdict(
            &shared,
            &reads,
            Counts {
                queries,
                resumed,
                resumed_from_lake: subscribers.iter().map(|it| it.resumed_from_lake()).sum(),
                faults: self.episodes.len(),
                files_damaged,
                damage_reports: alarms.len(),
                ..Counts::default()
            },
        ))
    }

    /// Whole again, in use again, and at rest. Returns false if the cluster stays broken: further waits would fail too.
    async fn heal(&mut self, shared: &Shared, workload: &mut Workload) -> anyhow::Result<bool> {
        print_note("everything is healed");
        if let Some(bucket) = &self.bucket {
            self.bucket_counts = bucket.heal();
        }
        self.cluster.heal()?;
        let whole = settle::whole(&self.cluster, 1).await;
        if !self.note(whole.map(|()| true)).await {
            workload.stop_senders().await;
            return Ok(false);
        }
        self.note(settle::writable(shared, workload).await).await;
        if self.scenario.load.has_absences {
            self.note(settle::resumed_from_lake(workload).await).await;
        }
        workload.stop_senders().await;
        self.note(settle::quiet(&self.cluster, workload).await)
            .await;
        Ok(true)
    }

    /// A problem is noted with how the nodes see their shards at the time.
    async fn note<T: Default>(&mut self, result: anyhow::Result<T>) -> T {
        match result {
            Ok(done) => done,
            Err(problem) => {
                let problem = format!("{problem:#}");
                print_note(&format!("problem: {problem}"));
                self.problems.push(problem);
                let described = self.cluster.described().await;
                described.iter().for_each(|line| print_note(line));
                self.described.extend(described);
                T::default()
            }
        }
    }

    /// A node that still has a drawn fail point dies once more, perhaps during a read.
    async fn read_all(&mut self, from: &str) -> Vec<Read> {
        let (cluster, tenants) = (&self.cluster, &self.scenario.load.tenants);
        let may_die = self.scenario.cluster.fail_points.drawn_from.is_some();
        let mut reads = settle::read_all(cluster, tenants, from).await;
        for _ in &cluster.nodes {
            if may_die && reads.is_err() && settle::whole(cluster, 1).await.is_ok() {
                reads = settle::read_all(cluster, tenants, from).await;
            }
        }
        self.note(reads).await
    }

    /// Reads through every node from both tiers and, once everything is archived, from the lake alone.
    async fn read(&mut self) -> Vec<Read> {
        let tenants = &self.scenario.load.tenants;
        let mut reads = self.read_all("hot and lake").await;
        if !self
            .note(
                settle::archived(&self.cluster, tenants)
                    .await
                    .map(|()| true),
            )
            .await
        {
            return reads;
        }
        reads.extend(self.read_all("lake").await);
        let first = self.cluster.members().next();
        if let Some(python) = &self.scenario.python
            && let Some(node) = first
        {
            let properties = self.bucket.as_ref().map(Bucket::reader_properties);
            let read = iceberg::read(python, node.address(), properties, tenants);
            reads.extend(self.note(read).await);
        }
        reads
    }

    fn verdict(&self, shared: &Shared, reads: &[Read], counts: Counts) -> Report {
        let batches = shared.history.all();
        let findings = checker::check(&batches, reads);
        let Counts {
            queries,
            resumed,
            resumed_from_lake,
            faults,
            files_damaged,
            damage_reports,
            ..
        } = counts;
        let (attempts_failed, sent_again) = (shared.refused(), shared.resent());
        let readers: BTreeSet<&String> = reads.iter().map(|read| &read.reader).collect();
        let slack = self.scenario.silence_slack;
        let silences = silence::measure(&batches, &self.episodes, slack.unwrap_or_default());
        let mut problems = self.problems.clone();
        if slack.is_some() {
            problems.extend(silence::violations(&silences));
        }
        Report {
            name: self.scenario.name.clone(),
            seed: self.scenario.seed,
            is_content: findings.is_empty() && problems.is_empty(),
            counts: Counts {
                queries,
                resumed,
                resumed_from_lake,
                faults,
                files_damaged,
                damage_reports,
                attempts_failed,
                sent_again,
                reroutings: shared.reroutings(),
                ..Counts::of(&batches)
            },
            bucket: self.bucket_counts.clone(),
            troubles: troubles(&findings),
            findings: listed(findings),
            problems,
            silences,
            described: self.described.clone(),
            exits: self
                .cluster
                .nodes
                .iter()
                .flat_map(|node| node.exits())
                .collect(),
            plan: self.scenario.plan.clone(),
            readers: readers.into_iter().cloned().collect(),
        }
    }
}
