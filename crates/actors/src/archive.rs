//! The archiver actor: committed events become data files, data files become a snapshot, exactly once.
//!
//! The steps are: rows to Parquet, a `Staged` entry in the shard's log, the Iceberg commit, an `Archived`
//! entry. The lake's watermark shows what it has, so a crash between any two steps needs no repair. Each
//! shard's leader stages; the control group's leader is the only committer, and its term is the epoch.

mod check;
mod commit;
mod committer;
mod dead_letters;
mod error;
mod maintenance;
mod merging;
mod read_back;
mod read_dead_letters;
mod reconcile;
mod stage;
mod watch;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use parking_lot::Mutex;
use ractor::rpc::CallResult;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, RpcReplyPort};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use watershed_lake::{Lake, Workers};
use watershed_schema::proto::{PeerDeleteFilter, Purged, Replayed, UpkeepStep};
use watershed_schema::{Epoch, Seq, ShardId};

use crate::control::ControlHandle;
use crate::shard::ShardHandle;
use crate::{Settings, StartError};

pub use committer::MaintenanceError;
pub use error::ArchiveError;
pub(crate) use reconcile::replace_lost_shards;

use check::LakeCheck;
use maintenance::{Job, Rounds, STEPS_MAX, Steps};
use merging::{Merger, OtherNodes};

const TICK: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const LOW_DISK_BACKOFF_MAX: Duration = Duration::from_secs(4);
/// While the lake's folder is missing, one of this many rounds logs it.
const ROUNDS_PER_WARNING: u32 = 60;
/// The lake is checked before every commit, and at least this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Consecutive failed rounds after which requested maintenance fails instead of waiting.
const FAILURES_BEFORE_REFUSAL: u32 = 3;
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
const STOPPING: &str = "the archiver is stopping";

pub(crate) enum ArchiverMessage {
    /// Check whether anything is due.
    Tick,
    /// Archive all that is committed now.
    Flush(RpcReplyPort<bool>),
    /// Replay these dead letters; all if empty.
    Replay(
        Vec<String>,
        RpcReplyPort<Result<Vec<Replayed>, ArchiveError>>,
    ),
    /// Delete these dead letters.
    Purge(Vec<String>, RpcReplyPort<Result<Vec<Purged>, ArchiveError>>),
    /// Remove rows from dead letters. It runs after any replay in progress, so no row returns.
    Forget(PeerDeleteFilter, RpcReplyPort<Vec<UpkeepStep>>),
    /// Run these jobs in order; the reply says whether this node accepts them.
    Maintenance(Vec<Job>, Steps, RpcReplyPort<Result<(), MaintenanceError>>),
}

impl ractor::Message for ArchiverMessage {}

/// The thresholds that close a file set.
#[derive(Clone, Copy)]
struct Due {
    interval: Duration,
    rows: u64,
    bytes: usize,
    /// Attempts after which permanently refused rows become a dead letter.
    attempts: u32,
}

pub(crate) struct Archiver {
    shards: Vec<ShardHandle>,
    control: ControlHandle,
    lake: Arc<Lake>,
    check: LakeCheck,
    checked_at: Instant,
    due: Due,
    /// For each shard, the start of the refused run and the number of attempts.
    refused: BTreeMap<ShardId, (Seq, u32)>,
    maintenance: Rounds,
    /// Consecutive failed rounds.
    failures: u32,
    backoff: ExponentialBackoff,
    retry_at: Instant,
    /// Whether the logs were brought up to the lake's watermark since this node commits.
    recovered: bool,
}

fn backoff() -> ExponentialBackoff {
    ExponentialBuilder::new()
        .with_min_delay(TICK)
        .with_max_delay(BACKOFF_MAX / 2)
        .with_jitter()
        .without_max_times()
        .build()
}

struct ArchiverActor;

impl Actor for ArchiverActor {
    type Msg = ArchiverMessage;
    type State = Archiver;
    type Arguments = Archiver;

    async fn pre_start(
        &self,
        myself: ActorRef<ArchiverMessage>,
        archiver: Archiver,
    ) -> Result<Archiver, ActorProcessingErr> {
        drop(myself.send_interval(TICK, || ArchiverMessage::Tick));
        Ok(archiver)
    }

    async fn handle(
        &self,
        _: ActorRef<ArchiverMessage>,
        message: ArchiverMessage,
        archiver: &mut Archiver,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            ArchiverMessage::Tick => archiver.tick().await,
            ArchiverMessage::Flush(reply) => {
                let done = archiver.round(true).await;
                drop(reply.send(done));
            }
            ArchiverMessage::Replay(names, reply) => {
                drop(reply.send(Box::pin(archiver.replay(&names)).await));
            }
            ArchiverMessage::Purge(names, reply) => {
                drop(reply.send(archiver.purge(&names).await));
            }
            ArchiverMessage::Forget(delete_filter, reply) => {
                drop(reply.send(Box::pin(archiver.forget(&delete_filter)).await));
            }
            ArchiverMessage::Maintenance(jobs, steps, reply) => {
                drop(reply.send(archiver.request_maintenance(jobs, &steps)));
            }
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _: ActorRef<ArchiverMessage>,
        archiver: &mut Archiver,
    ) -> Result<(), ActorProcessingErr> {
        archiver.maintenance.end().await;
        // Otherwise the lease expires by itself.
        drop(tokio::time::timeout(RELEASE_TIMEOUT, Box::pin(archiver.check.release())).await);
        Ok(())
    }
}

impl Archiver {
    async fn tick(&mut self) {
        if Instant::now() >= self.retry_at || self.maintenance.is_requested() {
            self.round(false).await;
        }
    }

    /// Returns whether the round finished.
    async fn round(&mut self, everything: bool) -> bool {
        let result = Box::pin(self.try_round(everything)).await;
        let backlog = self.control.route().local.backlog();
        let Err(error) = result else {
            if std::mem::take(&mut self.failures) > 0 {
                self.backoff = backoff();
                tracing::info!("archiving works again");
            }
            backlog.worked();
            return true;
        };
        self.failures += 1;
        metrics::counter!("watershed_archive_failures_total").increment(1);
        backlog.failed(error.to_string());
        // Collects a round that has ended or is overdue.
        self.maintenance.hold_commits().await;
        if self.failures >= FAILURES_BEFORE_REFUSAL {
            self.maintenance
                .refuse_requested(&format!("maintenance waits while archiving fails: {error}"));
        }
        if self.lake.check_folder().is_err() || matches!(error, ArchiveError::Folder(_)) {
            // Looking for the folder costs nothing, so there is no backoff.
            if self.failures % ROUNDS_PER_WARNING == 1 {
                tracing::warn!(%error, "archiving waits for the lake");
            }
            return false;
        }
        let longest = if self.check.storage.space().is_low() {
            LOW_DISK_BACKOFF_MAX
        } else {
            BACKOFF_MAX
        };
        let retry_in = self.backoff.next().unwrap_or(longest).min(longest);
        self.retry_at = Instant::now() + retry_in;
        tracing::warn!(%error, again_in_seconds = retry_in.as_secs(), "archiving failed and will be retried");
        false
    }

    async fn check_lake(&mut self) -> Result<(), ArchiveError> {
        let is_current =
            self.check.storage.is_lake_verified() && self.checked_at.elapsed() < CHECK_INTERVAL;
        if is_current && self.lake.check_folder().is_ok() {
            return Ok(());
        }
        self.checked_at = Instant::now();
        let Err(error) = self.check.run().await else {
            return Ok(());
        };
        if !matches!(error, ArchiveError::Lake(_)) {
            self.maintenance.end().await;
            self.maintenance.refuse_requested(&error.to_string());
        }
        Err(error)
    }

    async fn try_round(&mut self, everything: bool) -> Result<(), ArchiveError> {
        self.check_lake().await?;
        let commits = self.control.is_leader();
        if commits && !self.recovered {
            commit::recover(&self.shards, &self.lake).await?;
            dead_letters::recover(&self.shards, &self.lake).await?;
        }
        self.recovered = commits;
        // A shard that cannot go on does not hold up the others.
        let mut staged = Ok(());
        for shard in self.shards.clone() {
            if let Some(replica) = shard.leading() {
                staged = staged.and(self.stage(&shard, &replica, everything).await);
            }
        }
        if !commits || everything {
            self.maintenance.end().await;
        }
        if !commits {
            self.maintenance
                .refuse_requested("this node is no longer the committer");
        }
        if !commits || self.maintenance.hold_commits().await {
            return staged;
        }
        let committed = commit::commit(&self.check, self.epoch()).await;
        self.maintenance
            .count_snapshots(*committed.as_ref().unwrap_or(&0));
        staged.and(committed)?;
        self.maintenance.begin_if_due(self.epoch());
        Ok(())
    }

    fn request_maintenance(
        &mut self,
        jobs: Vec<Job>,
        steps: &Steps,
    ) -> Result<(), MaintenanceError> {
        if !self.control.is_leader() {
            return Err(MaintenanceError::NotCommitter {
                committer: self.control.me_and_leader().1,
            });
        }
        jobs.into_iter()
            .for_each(|job| self.maintenance.request(job, steps.clone()));
        Ok(())
    }

    /// The one committer is the control group's leader; its term fences older ones.
    fn epoch(&self) -> Epoch {
        self.control.epoch()
    }
}

/// The archiver of a node.
pub(crate) struct ArchiverHandle {
    actor: ActorRef<ArchiverMessage>,
    /// Trimming, and the checks of the lake.
    tasks: Mutex<JoinSet<()>>,
    shards: Vec<ShardHandle>,
    control: ControlHandle,
    lake: Arc<Lake>,
    pub(crate) merger: Merger,
}

impl ArchiverHandle {
    pub(crate) async fn start(
        shards: Vec<ShardHandle>,
        control: ControlHandle,
        lake: Arc<Lake>,
        settings: &Settings,
        supervisor: &ActorCell,
    ) -> Result<Self, StartError> {
        let Settings {
            flush_interval: interval,
            archive_rows: rows,
            archive_bytes: bytes,
            archive_attempts: attempts,
            ..
        } = *settings;
        dead_letters::report_legacy_folder(&settings.data_dir);
        let others = OtherNodes::new(control.clone(), &settings.maintenance);
        let maintenance = Rounds::new(
            Arc::clone(&lake),
            Workers::new(Arc::new(others)),
            shards.clone(),
            settings.maintenance.clone(),
        );
        let check = LakeCheck {
            lake: Arc::clone(&lake),
            shards: shards.clone(),
            storage: settings.storage.clone(),
            claimant: check::claimant(&settings.storage, &control.view().cluster_id),
        };
        let archiver = Archiver {
            check: check.clone(),
            checked_at: Instant::now(),
            shards: shards.clone(),
            control: control.clone(),
            lake: Arc::clone(&lake),
            // The interval ends at the commit, so files are started earlier.
            due: Due {
                interval: interval - interval / 12,
                rows,
                bytes,
                attempts,
            },
            refused: BTreeMap::new(),
            maintenance,
            failures: 0,
            backoff: backoff(),
            retry_at: Instant::now(),
            recovered: false,
        };
        check
            .at_start(archiver.due, control.epoch())
            .await
            .map_err(StartError::storage)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(check.clone().trim(settings.hot_retention));
        tasks.spawn(check.clone().watch(settings.maintenance.expiry_interval));
        tasks.spawn(check.audit());
        let (actor, _joined) =
            ArchiverActor::spawn_linked(None, ArchiverActor, archiver, supervisor.clone()).await?;
        Ok(Self {
            actor,
            tasks: Mutex::new(tasks),
            shards,
            control,
            merger: Merger::new(Arc::clone(&lake), &settings.maintenance),
            lake,
        })
    }

    async fn replay_here(&self, names: Vec<String>) -> Result<Vec<Replayed>, MaintenanceError> {
        self.called(|reply| ArchiverMessage::Replay(names, reply))
            .await?
            .map_err(|error| MaintenanceError::Failed(error.to_string()))
    }

    async fn purge_here(&self, names: Vec<String>) -> Result<Vec<Purged>, MaintenanceError> {
        self.called(|reply| ArchiverMessage::Purge(names, reply))
            .await?
            .map_err(|error| MaintenanceError::Failed(error.to_string()))
    }

    async fn delete_from_dead_letters(
        &self,
        delete_filter: PeerDeleteFilter,
    ) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        self.called(|reply| ArchiverMessage::Forget(delete_filter, reply))
            .await
    }

    async fn called<T: Send + 'static>(
        &self,
        message: impl FnOnce(RpcReplyPort<T>) -> ArchiverMessage,
    ) -> Result<T, MaintenanceError> {
        match self.actor.call(message, None).await {
            Ok(CallResult::Success(done)) => Ok(done),
            Ok(CallResult::Timeout | CallResult::SenderError) | Err(_) => {
                Err(MaintenanceError::Failed(STOPPING.to_owned()))
            }
        }
    }

    /// Runs jobs on this node's archiver.
    async fn jobs(&self, jobs: Vec<Job>) -> Result<Vec<UpkeepStep>, MaintenanceError> {
        let (steps, mut receiver) = mpsc::channel(STEPS_MAX);
        self.called(|reply| ArchiverMessage::Maintenance(jobs, steps, reply))
            .await??;
        let mut done = Vec::new();
        while let Some(step) = receiver.recv().await {
            done.push(step);
        }
        Ok(done)
    }

    pub(crate) async fn flush(&self) -> bool {
        matches!(
            self.actor.call(ArchiverMessage::Flush, None).await,
            Ok(CallResult::Success(true))
        )
    }

    pub(crate) async fn stop(&self) {
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.shutdown().await;
        crate::supervisor::join(&self.actor).await;
    }
}
