//! The archiver actor: committed events become data files, data files become a snapshot, exactly once.
//!
//! The steps are: rows to Parquet, a `Staged` entry in the shard's log, the Iceberg commit, an `Archived`
//! entry. The lake's watermark shows what it has, so a crash between any two steps needs no repair. A
//! shard's leader stages, or the committer does so for it ([`flush`]).
//! The control group's leader is the only committer, and its term is the epoch.

mod check;
mod commit;
mod committer;
mod dead_letters;
mod error;
mod flush;
pub(crate) mod hot_retention;
mod maintenance;
mod merging;
mod read_back;
mod read_dead_letters;
mod reconcile;
mod refill;
mod scrub;
mod stage;
mod waiting;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};
use parking_lot::Mutex;
use ractor::rpc::CallResult;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, RpcReplyPort};
use tokio::task::JoinSet;
use watershed_cluster::OBJECTS_REVISION;
use watershed_lake::Lake;
use watershed_schema::proto::{PeerDeleteFilter, Purged, Replayed, UpkeepStep};
use watershed_schema::{Epoch, Seq, ShardId};
use watershed_supervision::restarted;

use crate::control::ControlHandle;
use crate::control::operator::Operator;
use crate::control::shards::Shards;
use crate::{DeletionStep, Settings, StartError};

pub use committer::MaintenanceError;
pub use error::ArchiveError;
pub use maintenance::DELETION_CANCELLED;
pub(crate) use reconcile::Watermarks;

use check::LakeCheck;
use maintenance::{Mandate, Scheduler, Shared};
use merging::Merger;
use waiting::Waiting;

const TICK: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const LOW_DISK_BACKOFF_MAX: Duration = Duration::from_secs(4);
/// While the lake's folder is missing, one of this many rounds logs it.
const ROUNDS_PER_WARNING: u32 = 60;
/// The lake is checked before every commit, and at least this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The same for a member whose catalog may charge for requests.
const REMOTE_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Full file sets of busy shards wait for each other at most this long, after a burst of commits.
const COMMIT_GAP_MAX: Duration = Duration::from_secs(10);
const COMMIT_BURST: u32 = 8;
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
    Forget(Arc<PeerDeleteFilter>, RpcReplyPort<Vec<UpkeepStep>>),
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
    shards: Shards,
    control: ControlHandle,
    lake: Arc<Lake>,
    check: LakeCheck,
    checked_at: Instant,
    due: Due,
    /// For each shard, the start of the refused run and the number of attempts.
    refused: BTreeMap<ShardId, (Seq, u32)>,
    maintenance: Arc<Shared>,
    clock: flush::Clock,
    /// Whether the last common files came to nothing, so that the next flush is left to the leaders.
    is_refused: bool,
    /// The average time between commits that no flush demands, and when those so far are paid off.
    commit_gap: Duration,
    commits_paid_at: Instant,
    /// Consecutive failed rounds.
    failures: u32,
    backoff: ExponentialBackoff,
    retry_at: Instant,
    /// The shards whose logs were brought up to the lake since this node commits.
    recovered: BTreeSet<ShardId>,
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
        drop(myself.send_after(TICK, || ArchiverMessage::Tick));
        Ok(archiver)
    }

    async fn handle(
        &self,
        myself: ActorRef<ArchiverMessage>,
        message: ArchiverMessage,
        archiver: &mut Archiver,
    ) -> Result<(), ActorProcessingErr> {
        watershed_supervision::inject("archiver");
        match message {
            ArchiverMessage::Tick => {
                // Only one waits, or slow rounds would put requests behind ever more of them.
                drop(myself.send_after(TICK, || ArchiverMessage::Tick));
                if Instant::now() >= archiver.retry_at || archiver.maintenance.is_requested() {
                    archiver.round(false).await;
                }
            }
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
        }
        Ok(())
    }

    async fn post_stop(
        &self,
        _: ActorRef<ArchiverMessage>,
        archiver: &mut Archiver,
    ) -> Result<(), ActorProcessingErr> {
        // Otherwise the lease expires by itself.
        drop(tokio::time::timeout(RELEASE_TIMEOUT, Box::pin(archiver.check.release())).await);
        Ok(())
    }
}

impl Archiver {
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
        if self.failures >= FAILURES_BEFORE_REFUSAL {
            self.maintenance.set(Mandate::Refuse(format!(
                "maintenance waits while archiving fails: {error}"
            )));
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
        let interval = if self.lake.has_local_catalog() || self.check.has_lease() {
            CHECK_INTERVAL
        } else {
            REMOTE_CHECK_INTERVAL
        };
        let is_current =
            self.check.storage.is_lake_verified() && self.checked_at.elapsed() < interval;
        if is_current && self.lake.check_folder().is_ok() {
            return Ok(());
        }
        self.checked_at = Instant::now();
        let Err(error) = self.check.run().await else {
            return Ok(());
        };
        if !matches!(error, ArchiveError::Lake(_)) {
            self.maintenance.set(Mandate::Refuse(error.to_string()));
        }
        Err(error)
    }

    async fn try_round(&mut self, everything: bool) -> Result<(), ArchiveError> {
        self.check_lake().await?;
        if !self.control.is_leader() {
            self.recovered.clear();
            return self.stage_led(everything, &[]).await;
        }
        let (mut waiting, mut result) = self.waiting(everything).await;
        let new = waiting
            .iter()
            .filter(|of| !self.recovered.contains(&of.shard.id()));
        let new = Vec::from_iter(new.map(|of| of.shard.clone()));
        if !new.is_empty() {
            commit::recover(&new, &self.lake).await?;
            dead_letters::recover(&new, &self.lake).await?;
            self.recovered.extend(new.iter().map(|shard| shard.id()));
            (waiting, result) = self.waiting(everything).await;
        }
        let epoch = self.epoch();
        self.stage_and_commit(waiting, everything, epoch)
            .await
            .and(result)?;
        if self.is_recovered() {
            self.maintenance.set(Mandate::Work(epoch));
        }
        Ok(())
    }

    /// Maintenance waits for this: it could expire the snapshot that records an interrupted replay.
    fn is_recovered(&self) -> bool {
        self.recovered.len() == self.shards.all().len()
    }

    /// A shard without a leader is an error only if a request waits for it.
    async fn waiting(&self, everything: bool) -> (Vec<Waiting>, Result<(), ArchiveError>) {
        if everything || self.maintenance.is_requested() && !self.is_recovered() {
            return Waiting::of(self.shards.all()).await;
        }
        let operator = Operator::new(self.control.clone(), self.shards.clone());
        Waiting::of_led(self.shards.all(), &operator).await
    }

    /// Stages the shards that this node leads. One that cannot go on does not hold up the others.
    async fn stage_led(
        &mut self,
        everything: bool,
        except: &[&Waiting],
    ) -> Result<(), ArchiveError> {
        let mut staged = Ok(());
        for shard in self.shards.clone().all() {
            if let Some(replica) = shard.leading()
                && except.iter().all(|of| of.shard.id() != shard.id())
            {
                staged = staged.and(self.stage(shard, &replica, everything).await);
            }
        }
        staged
    }

    async fn stage_and_commit(
        &mut self,
        mut waiting: Vec<Waiting>,
        everything: bool,
        epoch: Epoch,
    ) -> Result<(), ArchiveError> {
        let quiet = self.clock.quiet_if_due(&waiting, self.due.rows);
        let (is_flush, mut quiet) = (everything || quiet.is_some(), quiet.unwrap_or_default());
        let is_disk_low = self.check.storage.space().is_low();
        // Release 0.1.0 does not understand reservations.
        let has_old_nodes = self.control.view().minimum.revision < OBJECTS_REVISION;
        let is_own = matches!(quiet[..], [only] if only.shard.leading().is_some());
        if everything
            || is_disk_low
            || has_old_nodes
            || is_own
            || self.failures > 0
            || self.is_refused
        {
            quiet.clear();
        }
        self.is_refused &= !is_flush;
        let result = self.stage_led(is_flush, &quiet).await;
        let quiet = Vec::from_iter(quiet.iter().map(|of| of.shard.id()));
        for of in waiting
            .iter_mut()
            .filter(|of| !quiet.contains(&of.shard.id()))
        {
            if let Some(replica) = of.shard.leading() {
                of.ranges = replica.staged();
            }
        }
        let is_early = self.commits_paid_at > Instant::now() + self.commit_gap * COMMIT_BURST;
        let has_files = waiting.iter().any(|of| !of.ranges.is_empty());
        if quiet.is_empty() && (!has_files || is_early && !is_flush && !is_disk_low) {
            return result;
        }
        let (maintenance, since) = (Arc::clone(&self.maintenance), Instant::now());
        let _turn = maintenance.commits.lock().await;
        metrics::histogram!("watershed_archive_commit_wait_seconds").record(since.elapsed());
        let pinned = self.check.run().await?;
        self.checked_at = Instant::now();
        if !is_early {
            self.commits_paid_at = self.commits_paid_at.max(since) + self.commit_gap;
        }
        let of_shard = |id: &ShardId| waiting.iter().find(|of| of.shard.id() == *id);
        let quiet = Vec::from_iter(quiet.iter().filter_map(of_shard));
        let together = Box::pin(self.stage_together(&pinned, &quiet)).await?;
        self.is_refused |= together.is_empty() && !quiet.is_empty();
        maintenance
            .count_snapshots(commit::commit(&self.check, pinned, &waiting, together, epoch).await?);
        result
    }

    /// The one committer is the control group's leader; its term fences older ones.
    fn epoch(&self) -> Epoch {
        self.control.epoch()
    }
}

/// The archiver of a node.
pub(crate) struct ArchiverHandle {
    actor: ActorRef<ArchiverMessage>,
    maintenance: Arc<Shared>,
    /// Maintenance, trimming, and the checks of the lake.
    tasks: Mutex<JoinSet<()>>,
    shards: Shards,
    control: ControlHandle,
    lake: Arc<Lake>,
    pub(crate) merger: Merger,
    deletion_step: Option<Arc<dyn DeletionStep>>,
}

impl ArchiverHandle {
    pub(crate) async fn start(
        shards: Shards,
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
        let (maintenance, clock) = (Arc::<Shared>::default(), flush::Clock::new(interval));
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
            due: Due {
                interval: clock.fallback(),
                rows,
                bytes,
                attempts,
            },
            refused: BTreeMap::new(),
            maintenance: Arc::clone(&maintenance),
            clock,
            is_refused: false,
            commit_gap: if lake.has_local_catalog() {
                Duration::ZERO
            } else {
                COMMIT_GAP_MAX.min(interval / 6)
            },
            commits_paid_at: Instant::now(),
            failures: 0,
            backoff: backoff(),
            retry_at: Instant::now(),
            recovered: BTreeSet::new(),
        };
        check
            .at_start(archiver.due, control.epoch())
            .await
            .map_err(StartError::storage)?;
        let mut tasks = JoinSet::new();
        let (age, every) = (settings.hot_retention, settings.maintenance.expiry_interval);
        let [trim, watch, audit, scrub] = [(); 4].map(|()| check.clone());
        tasks.spawn(restarted("trimming", move || trim.clone().trim(age)));
        tasks.spawn(restarted("table-check", move || watch.clone().watch(every)));
        tasks.spawn(restarted("file-check", move || audit.clone().audit()));
        tasks.spawn(restarted("scrub", move || scrub.clone().scrub()));
        let (actor, _joined) =
            ArchiverActor::spawn_linked(None, ArchiverActor, archiver, supervisor.clone()).await?;
        let scheduler = Scheduler::starter(
            &check,
            &control,
            &actor,
            &maintenance,
            &settings.maintenance,
        );
        tasks.spawn(restarted("maintenance", move || scheduler().run()));
        Ok(Self {
            actor,
            maintenance,
            tasks: Mutex::new(tasks),
            shards,
            control,
            merger: Merger::new(Arc::clone(&lake), &settings.maintenance),
            deletion_step: settings.maintenance.deletion_step.clone(),
            lake,
        })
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
        self.maintenance.close().await;
        crate::common::supervisor::join(&self.actor).await;
    }
}
