//! Idle groups sleep: one message to each peer replaces all their heartbeats, and Raft does not run.
//!
//! A leader names its idle groups with their term and last entry. A follower agrees if it has
//! committed and written that entry. While all agree, the leader sends no heartbeats through
//! Raft, and the followers neither campaign nor vote. One that disagrees or is silent brings the
//! heartbeats back, and a silent leader is replaced as quickly as one that was awake.
//!
//! This only decides when elections happen. Writes and reads are confirmed by a quorum as always.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use prost::Message;
use tokio::time::{Instant, timeout};
use watershed_schema::{GroupId, NodeId};

use super::liveness::{self, CONTACT_AGE_MAX, RESPONSE_AGE_MAX};
use super::pulse::{Heart, Pulse};
use super::types::Types;
use super::{ELECTION_MAX_MS, ELECTION_MIN_MS, HEARTBEAT_MS, wire};
use crate::transport::{Call, RaftCall};

/// The time without a write after which a group is idle.
const IDLE: Duration = Duration::from_secs(1);
/// The time for which a follower's agreement counts.
const AGREEMENT_AGE_MAX: Duration = Duration::from_millis(3 * HEARTBEAT_MS);
/// The time after a contact in which a replica refuses its vote; openraft has the same.
const LEASE: Duration = Duration::from_millis(ELECTION_MAX_MS);

#[derive(Clone, PartialEq, Message)]
pub(super) struct Sleepers {
    #[prost(uint64, tag = "1")]
    leader: u64,
    #[prost(message, repeated, tag = "2")]
    groups: Vec<Sleeper>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Sleeper {
    #[prost(uint32, tag = "1")]
    group: u32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    last: u64,
}

/// One for each of the [`Sleepers`].
#[derive(Clone, PartialEq, Message)]
pub(super) struct Agreements {
    #[prost(bool, repeated, tag = "1")]
    agrees: Vec<bool>,
}

/// The sleep of one replica.
pub(super) struct Sleep(Mutex<State>);

struct State {
    active_at: Instant,
    /// On the leader: when the last message was sent that each follower agreed to.
    agreed: BTreeMap<u64, Instant>,
    /// When a follower last agreed, or all followers of a leader.
    contact: Option<Instant>,
    /// While a follower's elections are off: the silence after which they are on again.
    patience: Option<Duration>,
}

impl Sleep {
    pub(super) fn new() -> Self {
        Self(Mutex::new(State {
            active_at: Instant::now(),
            agreed: BTreeMap::new(),
            contact: None,
            patience: None,
        }))
    }

    pub(super) fn contact(&self) -> Option<Instant> {
        self.0.lock().contact
    }

    pub(super) fn note_activity(&self) {
        self.0.lock().active_at = Instant::now();
    }
}

impl Heart {
    pub(super) fn holds_lease_in_sleep(&self) -> bool {
        self.sleep.contact().is_some_and(|at| at.elapsed() < LEASE)
    }

    /// Raft's own lease runs out during a sleep, and without it the leader refuses writes.
    pub(super) async fn wake(&self) {
        self.sleep.note_activity();
        if self
            .sleep
            .contact()
            .is_none_or(|at| at.elapsed() > CONTACT_AGE_MAX)
        {
            return;
        }
        let is_awake = |metrics: &openraft::RaftMetrics<Types>| {
            metrics.state != ServerState::Leader
                || liveness::quorum_age(metrics).is_some_and(|age| age < LEASE / 2)
        };
        let is_asleep = !is_awake(&self.raft.metrics().borrow_watched());
        if is_asleep {
            let renew = async {
                drop(self.raft.trigger().heartbeat().await);
                let wait = self.raft.wait(Some(RESPONSE_AGE_MAX));
                drop(wait.metrics(is_awake, "a quorum").await);
            };
            Box::pin(renew).await;
        }
    }

    /// Turns elections off while the only contact is that of a sleeping leader.
    fn time_elections(&self) {
        let through_raft = *self.contact.lock();
        let mut state = self.sleep.0.lock();
        let sleeping = state
            .contact
            .filter(|at| *at > through_raft + AGREEMENT_AGE_MAX);
        let Some(silence) = sleeping.map(|at| at.elapsed()) else {
            return self.resume_elections(&mut state);
        };
        match state.patience {
            Some(patience) if silence >= patience => self.resume_elections(&mut state),
            None if silence < LEASE => {
                // The end is noticed up to one beat late.
                let election = fastrand::u64(ELECTION_MIN_MS..ELECTION_MAX_MS) - HEARTBEAT_MS;
                state.patience = Some(LEASE + Duration::from_millis(election));
                self.raft.runtime_config().elect(false);
            }
            Some(_) | None => {}
        }
    }

    fn resume_elections(&self, state: &mut State) {
        if state.patience.take().is_some() {
            self.raft
                .runtime_config()
                .elect(!self.catch_up.is_pending());
        }
    }

    fn agrees(&self, leader: u64, sleeper: &Sleeper) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let agrees = metrics.running_state.is_ok()
            && !self.catch_up.is_pending()
            && self.writes.stalled_for().is_zero()
            && (metrics.current_term, metrics.current_leader) == (sleeper.term, Some(leader))
            && metrics
                .local_committed
                .is_some_and(|at| at.index == sleeper.last);
        if agrees {
            self.sleep.0.lock().contact = Some(Instant::now());
        }
        agrees
    }
}

impl Pulse {
    pub(super) fn answer(&self, sleepers: &Sleepers) -> Agreements {
        let agrees = |sleeper: &Sleeper| {
            let heart = self.heart(GroupId(sleeper.group));
            heart.is_some_and(|heart| heart.agrees(sleepers.leader, sleeper))
        };
        Agreements {
            agrees: sleepers.groups.iter().map(agrees).collect(),
        }
    }
}

/// The messages of one beat, by their receiver.
pub(super) struct Round {
    may_sleep: bool,
    now: Instant,
    messages: BTreeMap<u64, (Sleepers, Vec<Arc<Heart>>)>,
}

impl Round {
    pub(super) fn new(may_sleep: bool) -> Self {
        Self {
            may_sleep,
            now: Instant::now(),
            messages: BTreeMap::new(),
        }
    }

    /// Adds an idle leader to the messages. Returns whether the replica leads and is awake.
    pub(super) fn needs_heartbeat(&mut self, heart: &Arc<Heart>) -> bool {
        let metrics = heart.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state != ServerState::Leader || metrics.running_state.is_err() {
            drop(metrics);
            heart.time_elections();
            return false;
        }
        let mut state = heart.sleep.0.lock();
        heart.resume_elections(&mut state);
        let is_idle = self.now - state.active_at >= IDLE && heart.writes.stalled_for().is_zero();
        let Some(last) = metrics.last_log_index.filter(|_| self.may_sleep && is_idle) else {
            return true;
        };
        let sleeper = Sleeper {
            group: heart.group.0,
            term: metrics.current_term,
            last,
        };
        let mut agreed = Some(self.now);
        let members = metrics.membership_config.membership().nodes();
        for (follower, _) in members.filter(|(node, _)| **node != metrics.id) {
            let (message, hearts) = self.messages.entry(*follower).or_default();
            message.leader = metrics.id;
            message.groups.push(sleeper);
            hearts.push(Arc::clone(heart));
            agreed = agreed.min(state.agreed.get(follower).copied());
        }
        state.contact = state.contact.max(agreed);
        agreed.is_none_or(|at| self.now - at >= AGREEMENT_AGE_MAX)
    }

    pub(super) fn send(self) {
        for (to, (message, hearts)) in self.messages {
            tokio::spawn(exchange(to, message, hearts, self.now));
        }
    }
}

async fn exchange(to: u64, message: Sleepers, hearts: Vec<Arc<Heart>>, sent_at: Instant) {
    let call = Call {
        group: GroupId::CONTROL,
        kind: RaftCall::Sleep,
        body: wire::encode(&message),
        deadline: AGREEMENT_AGE_MAX,
    };
    let answer = timeout(
        AGREEMENT_AGE_MAX,
        hearts[0].transport.call(NodeId(to), call),
    )
    .await;
    let Ok(Ok(Ok(Agreements { agrees }))) = answer.map(|body| body.map(|body| wire::decode(&body)))
    else {
        return;
    };
    for (heart, _) in hearts.iter().zip(agrees).filter(|(_, agrees)| *agrees) {
        let mut state = heart.sleep.0.lock();
        let agreed = state.agreed.entry(to).or_insert(sent_at);
        *agreed = sent_at.max(*agreed);
    }
}
