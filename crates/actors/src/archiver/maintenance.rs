//! The committer's maintenance of the lake: compaction, retention, expiry, orphan removal and deletion.
//!
//! Each is a job that works in rounds. A round commits what it has finished, and the jobs that are due
//! take turns. A job that needs a further round or has failed is recorded in the control log, so the
//! next committer continues it. Archiving goes on beside the rounds.

mod deletion;
mod erasure;
mod job;
mod scheduler;
mod work;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use watershed_schema::Epoch;
use watershed_schema::proto::{MaintenanceJob, PeerDeleteFilter, UpkeepStep};

pub(super) use job::Kind;
pub(super) use scheduler::Scheduler;

/// The longest time from the start to a job's first round.
pub(super) const FIRST_MAX: Duration = Duration::from_secs(600);

/// The archiver's verdict on whether the lake may be maintained.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Mandate {
    /// Not yet.
    #[default]
    Wait,
    /// For as long as this node commits in this epoch.
    Work(Epoch),
    /// Requests fail with this reason.
    Refuse(String),
}

/// The field `failed` in the step of a deletion that was cancelled.
pub const DELETION_CANCELLED: &str = "the deletion was cancelled";

/// The subject of a request.
pub(super) enum Wanted {
    Regular(Kind),
    Delete(PeerDeleteFilter),
    /// The end of the deletion with this id and tenant.
    Cancel(MaintenanceJob),
}

impl Wanted {
    fn kind(&self) -> Kind {
        match self {
            Self::Regular(kind) => *kind,
            Self::Delete(_) | Self::Cancel(_) => Kind::Deletion,
        }
    }

    fn cancels(&self, job: &MaintenanceJob) -> bool {
        matches!(self, Self::Cancel(named) if named.id == job.id && named.tenant == job.tenant)
    }
}

/// A job that a client waits for.
struct Request {
    wanted: Wanted,
    reply: oneshot::Sender<Vec<UpkeepStep>>,
}

/// The state that the scheduler shares with the archiver and the handlers of requests.
#[derive(Default)]
pub(super) struct Shared {
    /// The turn to commit, granted in order.
    pub(super) commits: tokio::sync::Mutex<()>,
    /// Held by the thread of a round.
    running: tokio::sync::Mutex<()>,
    mandate: watch::Sender<Mandate>,
    requests: Mutex<Vec<Request>>,
    wake: Notify,
    /// Each waiting client holds a clone.
    clients: Arc<()>,
    closed: tokio_util::sync::CancellationToken,
    /// The commits since their number last made an expiry due.
    new_snapshots: AtomicUsize,
}

impl Shared {
    pub(super) fn set(&self, mandate: Mandate) {
        if self.mandate.send_replace(mandate.clone()) != mandate
            || matches!(mandate, Mandate::Refuse(_))
        {
            self.wake.notify_one();
        }
    }

    /// Runs a job to its end or its next failure; `None` if this node ceases to be the committer.
    pub(super) async fn request(&self, wanted: Wanted) -> Option<Vec<UpkeepStep>> {
        let (_client, (reply, steps)) = (Arc::clone(&self.clients), oneshot::channel());
        // The archiver tries again at once, and may find the lake in order.
        self.mandate.send_modify(|mandate| {
            if matches!(mandate, Mandate::Refuse(_)) {
                *mandate = Mandate::Wait;
            }
        });
        self.requests.lock().push(Request { wanted, reply });
        self.wake.notify_one();
        self.closed.run_until_cancelled(steps).await?.ok()
    }

    /// Returns when a request to cancel the job waits, and no commit is under way.
    async fn cancelled(&self, job: &MaintenanceJob) {
        while !(self.requests.lock().iter()).any(|request| request.wanted.cancels(job)) {
            tokio::time::sleep(super::TICK).await;
        }
        drop(self.commits.lock().await);
    }

    /// Whether a client waits for a job.
    pub(super) fn is_requested(&self) -> bool {
        Arc::strong_count(&self.clients) > 1
    }

    pub(super) fn count_snapshots(&self, commits: usize) {
        self.new_snapshots.fetch_add(commits, Ordering::Relaxed);
    }

    /// Ends all requests, and waits for the round that the scheduler's end has stopped.
    pub(super) async fn close(&self) {
        self.closed.cancel();
        drop(self.running.lock().await);
    }
}
