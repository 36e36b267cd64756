//! One clock for the heartbeats of all groups of a node.
//!
//! openraft gives each group a clock of its own: sixteen shards would wake a node and its peers hundreds of times a second,
//! each time for a few bytes. Groups that beat at the same moment have heartbeats that can travel together.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use watershed_schema::GroupId;

use super::catch_up::CatchUp;
use super::liveness::{self, STALL, Writes};
use super::machine::RaftMachine;
use super::sleep::{Round, Sleep};
use super::types::Types;
use crate::transport::Transport;

/// A group that is stuck keeps the others waiting no longer than this.
const PATIENCE: Duration = Duration::from_millis(super::HEARTBEAT_MS / 2);

/// The clock; it goes as long as one of its groups does. Cheap to clone.
#[derive(Clone)]
pub struct Pulse(Arc<Beating>);

#[derive(Default)]
struct Beating {
    hearts: Mutex<BTreeMap<GroupId, Weak<Heart>>>,
    may_sleep: AtomicBool,
}

/// The timer state of one replica; dropped with the last handle of its group.
pub(super) struct Heart {
    pub(super) group: GroupId,
    pub(super) raft: Raft<Types, RaftMachine>,
    /// The last contact with the group through Raft, or the start of the replica.
    pub(super) contact: Mutex<Instant>,
    /// When a reader last waited for commits.
    pub(super) read_at: Mutex<Instant>,
    pub(super) sleep: Sleep,
    pub(super) writes: Arc<Writes>,
    pub(super) catch_up: Arc<CatchUp>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) pulse: Pulse,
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

    /// Lets idle groups sleep from now on. All nodes must understand [`crate::RaftCall::Sleep`].
    pub fn allow_sleep(&self) {
        self.0.may_sleep.store(true, Ordering::Relaxed);
    }

    pub(super) fn join(
        self,
        group: GroupId,
        raft: Raft<Types, RaftMachine>,
        writes: Arc<Writes>,
        catch_up: Arc<CatchUp>,
        transport: Arc<dyn Transport>,
    ) -> Arc<Heart> {
        let beating = Arc::clone(&self.0);
        let heart = Arc::new(Heart {
            group,
            raft,
            contact: Mutex::new(Instant::now()),
            read_at: Mutex::new(Instant::now()),
            sleep: Sleep::new(),
            writes,
            catch_up,
            transport,
            pulse: self,
        });
        beating.hearts.lock().insert(group, Arc::downgrade(&heart));
        heart
    }

    pub(super) fn heart(&self, group: GroupId) -> Option<Arc<Heart>> {
        self.0.hearts.lock().get(&group)?.upgrade()
    }
}

impl Beating {
    /// Sends the heartbeats of sleeping groups, and returns the leaders that are awake.
    fn awake(&self) -> Vec<Arc<Heart>> {
        let mut hearts = Vec::from_iter(self.hearts.lock().values().filter_map(Weak::upgrade));
        let mut round = Round::new(self.may_sleep.load(Ordering::Relaxed));
        hearts.retain(|heart| round.needs_heartbeat(heart));
        round.send();
        hearts
    }
}

impl Heart {
    /// A leader was heard, and this replica follows it.
    pub(super) fn follow(&self) {
        *self.contact.lock() = Instant::now();
    }

    /// Time since the last contact with the group.
    pub(super) fn silence(&self) -> Duration {
        let acked = liveness::quorum_age(&self.raft.metrics().borrow_watched());
        let (now, in_sleep) = (Instant::now(), self.sleep.contact());
        let mut contact = self.contact.lock();
        if let Some(acked) = acked.and_then(|age| now.checked_sub(age)) {
            *contact = acked.max(*contact);
        }
        now - in_sleep.map_or(*contact, |at| at.max(*contact))
    }

    /// Hands leadership over if this node's disk is stalled and a follower's is not. The followers
    /// alone could commit, but the entries would pile up in this node's memory.
    async fn resign_if_stalled(&self) {
        if self.writes.stalled_for() < STALL || self.silence() >= STALL {
            return;
        }
        let successor = liveness::successor(&self.raft.metrics().borrow_watched());
        if let Some(to) = successor {
            tracing::warn!(
                stalled_for = ?self.writes.stalled_for(),
                "writes wait for the disk: asking node {to} to lead {}",
                crate::group_name(self.group)
            );
            drop(self.raft.trigger().transfer_leader(to.0).await);
        }
    }

    async fn beat(&self) {
        self.resign_if_stalled().await;
        if self.raft.trigger().heartbeat().await.is_err() {
            tracing::debug!("a group that stopped does not beat");
        }
    }
}

async fn run(beating: Weak<Beating>) {
    let mut ticks = interval(Duration::from_millis(super::HEARTBEAT_MS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(hearts) = beating.upgrade().map(|beating| beating.awake()) else {
            return;
        };
        let beats = futures::future::join_all(hearts.iter().map(|heart| heart.beat()));
        if timeout(PATIENCE, beats).await.is_err() {
            tracing::debug!("a group was too busy for its heartbeat");
        }
    }
}
