//! One clock for the heartbeats of all groups of a node.
//!
//! openraft gives each group a clock of its own: sixteen shards would wake a node and its peers hundreds of times a second,
//! each time for a few bytes. Groups that beat at the same moment have heartbeats that can travel together.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use openraft::{Raft, ServerState};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::liveness::{self, STALL, Writes};
use super::machine::RaftMachine;
use super::types::Types;

/// A group that is stuck keeps the others waiting no longer than this.
const PATIENCE: Duration = Duration::from_millis(super::HEARTBEAT_MS / 2);

/// The clock; it goes as long as one of its groups does. Cheap to clone.
#[derive(Clone)]
pub struct Pulse(Arc<Beating>);

#[derive(Default)]
struct Beating(Mutex<Vec<Weak<Heart>>>);

/// The timer state of one replica; dropped with the last handle of its group.
pub(super) struct Heart {
    raft: Raft<Types, RaftMachine>,
    /// Whether a leader was followed since the last beat.
    followed: AtomicBool,
    /// The last contact with the group, or the start of the replica.
    contact: Mutex<Instant>,
    pub(super) writes: Arc<Writes>,
    _clock: Pulse,
}

impl Pulse {
    /// Starts the clock. Must run inside a tokio runtime.
    #[must_use]
    pub fn start() -> Self {
        let beating = Arc::new(Beating::default());
        let hearts = Arc::downgrade(&beating);
        let beat = move || run(Weak::clone(&hearts));
        tokio::spawn(watershed_supervision::restarted("heartbeats", beat));
        Self(beating)
    }

    pub(super) fn join(self, raft: Raft<Types, RaftMachine>, writes: Arc<Writes>) -> Arc<Heart> {
        let beating = Arc::clone(&self.0);
        let heart = Arc::new(Heart {
            raft,
            followed: AtomicBool::new(false),
            contact: Mutex::new(Instant::now()),
            writes,
            _clock: self,
        });
        beating.0.lock().push(Arc::downgrade(&heart));
        heart
    }
}

impl Beating {
    fn hearts(&self) -> Vec<Arc<Heart>> {
        let mut hearts = self.0.lock();
        hearts.retain(|heart| heart.strong_count() > 0);
        hearts.iter().filter_map(Weak::upgrade).collect()
    }
}

impl Heart {
    /// A leader was heard, and this replica follows it.
    pub(super) fn follow(&self) {
        self.followed.store(true, Ordering::Relaxed);
        *self.contact.lock() = Instant::now();
    }

    /// Time since the last contact with the group.
    pub(super) fn silence(&self) -> Duration {
        let acked = liveness::quorum_age(&self.raft.metrics().borrow_watched());
        let now = Instant::now();
        let mut contact = self.contact.lock();
        if let Some(acked) = acked.and_then(|age| now.checked_sub(age)) {
            *contact = acked.max(*contact);
        }
        now - *contact
    }

    /// Hands leadership over if this node's disk is stalled and a follower's is not. The followers
    /// alone could commit, but the entries would pile up in this node's memory.
    async fn resign_if_stalled(&self) {
        if self.silence() >= STALL || self.writes.stalled_for() < STALL {
            return;
        }
        let successor = liveness::successor(&self.raft.metrics().borrow_watched());
        if let Some(to) = successor {
            drop(self.raft.trigger().transfer_leader(to.0).await);
        }
    }

    /// Only a leader sends heartbeats, and only a replica without one runs its election timer: each timer check wakes the
    /// node, of each group at another moment.
    async fn beat(&self) {
        let leads = self.raft.server_metrics().borrow_watched().state == ServerState::Leader;
        let follows = self.followed.swap(false, Ordering::Relaxed);
        self.raft.runtime_config().tick(!leads && !follows);
        if leads {
            self.resign_if_stalled().await;
        }
        if leads && self.raft.trigger().heartbeat().await.is_err() {
            tracing::debug!("a group that stopped does not beat");
        }
    }
}

async fn run(beating: Weak<Beating>) {
    let mut ticks = interval(Duration::from_millis(super::HEARTBEAT_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(hearts) = beating.upgrade().map(|beating| beating.hearts()) else {
            return;
        };
        let beats = futures::future::join_all(hearts.iter().map(|heart| heart.beat()));
        if timeout(PATIENCE, beats).await.is_err() {
            tracing::debug!("a group was too busy for its heartbeat");
        }
    }
}
