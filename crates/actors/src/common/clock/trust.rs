//! A node's knowledge of its own clock and of the others.
//!
//! Other times are kept relative to a clock that cannot be set, so a jump of this machine's clock
//! shows at once, without a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use watershed_lake::storage::bucket_time;
use watershed_schema::NodeId;
use watershed_schema::proto::PeerClock;

use super::readings::{LastRun, Readings, Witness};
use super::{Anchor, OUTVOTING, agree, now_us, steady_us, wall_us};

/// The reason why nothing may be destroyed by its age now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClockDoubt {
    /// The node has just started.
    #[error("the clock is not compared with those of the other nodes yet; retry")]
    NotCompared,
    /// The difference, with its remedy.
    #[error("{0}")]
    Found(String),
}

/// The time that another node has reported.
pub(crate) struct PeerTime {
    name: String,
    /// Its time minus [`steady_us`].
    base_us: i64,
    has_jumped: bool,
}

impl PeerTime {
    /// Of a report that has just arrived.
    pub(crate) fn new(name: String, report: PeerClock) -> Self {
        Self {
            name,
            base_us: report.time_us.saturating_sub(steady_us()),
            has_jumped: report.has_jumped,
        }
    }
}

#[derive(Default)]
struct State {
    me: String,
    /// `None` until the node knows its last run.
    anchor: Option<Anchor>,
    peers: BTreeMap<NodeId, PeerTime>,
    is_compared: bool,
}

impl State {
    fn readings(&self) -> Readings {
        let expected_us = self.anchor.map(Anchor::expected_us);
        let (wall_us, steady_us) = (wall_us(), steady_us());
        let peers = self.peers.values().map(|peer| Witness {
            name: peer.name.clone(),
            time_us: peer.base_us.saturating_add(steady_us),
            can_confirm: !peer.has_jumped,
        });
        let bucket = bucket_time().map(|time| Witness {
            name: "the bucket".to_owned(),
            time_us: time.timestamp_micros(),
            can_confirm: false,
        });
        Readings {
            wall_us,
            expected_us: expected_us.unwrap_or(wall_us),
            witnesses: peers.chain(bucket).collect(),
        }
    }
}

/// Decides whether a node's clock is trusted. Cheap to clone.
#[derive(Clone, Default)]
pub struct Clock(Arc<Mutex<State>>);

impl Clock {
    /// The clock of a node that would start now, for a check without its peers.
    #[must_use]
    pub fn offline(last: Option<LastRun>) -> Self {
        let clock = Self::default();
        clock.watch("this node".to_owned(), last);
        clock
    }

    /// Takes up a node's time. Until the first comparison, nothing is dated before its last run.
    pub(crate) fn resume(&self, me: String, last: Option<LastRun>) {
        let last_us = last.map(|last| last.trusted_us);
        if let Some(last_us) = last_us.filter(|last_us| *last_us > wall_us()) {
            *OUTVOTING.write() = Some(Anchor::at(last_us));
        }
        self.watch(me, last);
    }

    /// Begins to watch the clock. Without a last run, its time is believed.
    fn watch(&self, me: String, last: Option<LastRun>) {
        let (wall_us, mut state) = (wall_us(), self.0.lock());
        let expected_us = last.map_or(wall_us, |last| last.expected_us(wall_us));
        (state.me, state.anchor) = (me, Some(Anchor::at(expected_us)));
    }

    /// The time, if data may be destroyed by it.
    ///
    /// # Errors
    /// While the clock differs from another one, or has jumped ahead.
    pub fn trusted_us(&self) -> Result<i64, ClockDoubt> {
        let state = self.0.lock();
        let readings = state.readings();
        match readings.doubt(&state.me) {
            Some(reason) => Err(ClockDoubt::Found(reason)),
            None if state.is_compared => Ok(readings.wall_us),
            None => Err(ClockDoubt::NotCompared),
        }
    }

    /// The time for work that cannot wait, and for which too late a time does more harm than too early a one.
    #[must_use]
    pub fn cautious_us(&self) -> i64 {
        self.0.lock().readings().cautious_us()
    }

    /// The difference or the jump that needs attention.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let state = self.0.lock();
        state.readings().doubt(&state.me)
    }

    /// The largest distance to the clock of another node or the bucket; positive if this one is ahead.
    #[must_use]
    pub fn offset_us(&self) -> i64 {
        self.0.lock().readings().offset_us()
    }

    /// The record for the next start.
    #[must_use]
    pub fn last_run(&self) -> LastRun {
        let readings = self.0.lock().readings();
        LastRun {
            trusted_us: readings.expected_us,
            refused_us: readings.has_jumped().then_some(readings.wall_us),
        }
    }

    /// Accepts a jump, if the clock shows the time that an operator has. Other nodes follow.
    ///
    /// # Errors
    /// When it differs from that time, from another node or from the bucket. Nothing changes then.
    pub fn confirm(&self, operator_us: i64) -> Result<(), ClockDoubt> {
        let mut state = self.0.lock();
        let mut readings = state.readings();
        readings.expected_us = readings.wall_us;
        if !agree(operator_us, readings.wall_us) {
            readings.witnesses.push(Witness {
                name: "the machine that runs this command".to_owned(),
                time_us: operator_us,
                can_confirm: false,
            });
        }
        if let Some(reason) = readings.doubt(&state.me) {
            return Err(ClockDoubt::Found(reason));
        }
        state.anchor = Some(Anchor::at(readings.wall_us));
        Ok(())
    }

    /// The response to another node's request for the time.
    pub(crate) fn report(&self) -> Option<PeerClock> {
        let state = self.0.lock();
        let readings = state.readings();
        state.anchor.map(|_| PeerClock {
            time_us: readings.wall_us,
            has_jumped: readings.has_jumped(),
        })
    }

    /// Takes the times of the nodes that have responded. If none has, the earlier ones of `silent`
    /// stay, so that a node does not come to trust its clock by being cut off.
    pub(crate) fn compare(
        &self,
        times: BTreeMap<NodeId, PeerTime>,
        silent: &[NodeId],
        is_complete: bool,
    ) {
        let mut state = self.0.lock();
        if times.is_empty() {
            state.peers.retain(|node, _| silent.contains(node));
        } else {
            state.peers = times;
        }
        state.is_compared |= is_complete;
        let readings = state.readings();
        if readings.is_new_start() {
            state.anchor = Some(Anchor::at(readings.wall_us));
        }
        if !readings.witnesses.is_empty() || silent.is_empty() {
            let elected_us = readings.elected_us(now_us());
            *OUTVOTING.write() = elected_us.map(Anchor::at);
        }
    }
}
