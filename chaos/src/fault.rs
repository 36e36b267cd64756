//! The kinds of faults and their targets.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use crate::damage::Damage;

/// A sort of fault, as it is named on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// `kill -9`: of a leader, a follower, or of all.
    Kill,
    /// SIGSTOP, then SIGCONT.
    Stop,
    /// No packet between a node and the others.
    Partition,
    /// Packets between a node and the others go one way only.
    Oneway,
    /// The disk is lost: the node comes back as a new one.
    Wipe,
    /// The disk is full for a while.
    Full,
    /// The power fails: what was not synced to disk is gone, of one node or of all.
    Power,
    /// SIGTERM and start, one node after the other.
    Restart,
    /// Nodes die, or hang, between the steps of archiving and committing (fail points).
    Committer,
    /// The wall clock of a node jumps, and later jumps back.
    Clock,
    /// Files of a node's Raft logs are changed, cut or deleted.
    Damage,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 11] = [
        Self::Kill,
        Self::Stop,
        Self::Partition,
        Self::Oneway,
        Self::Wipe,
        Self::Full,
        Self::Power,
        Self::Restart,
        Self::Committer,
        Self::Clock,
        Self::Damage,
    ];

    /// Its name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Partition => "partition",
            Self::Oneway => "oneway",
            Self::Wipe => "wipe",
            Self::Full => "full",
            Self::Power => "power",
            Self::Restart => "restart",
            Self::Committer => "committer",
            Self::Clock => "clock",
            Self::Damage => "damage",
        }
    }
}

impl FromStr for Kind {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> anyhow::Result<Self> {
        let known = Self::ALL.map(Self::name).join(", ");
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == name)
            .ok_or_else(|| anyhow::anyhow!("no fault {name:?}, there are {known}"))
    }
}

/// The target of a fault; leaders are looked up when it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The leader of the shard.
    Leader(u32),
    /// A follower of the shard.
    Follower(u32),
    /// The leader of the control group, which commits to the lake.
    Committer,
    /// A node, whatever it is.
    Place(usize),
    /// Every node at once.
    All,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Leader(shard) => write!(f, "the leader of shard {shard}"),
            Self::Follower(shard) => write!(f, "a follower of shard {shard}"),
            Self::Committer => f.write_str("the committer"),
            Self::Place(place) => write!(f, "node {place}"),
            Self::All => f.write_str("all nodes"),
        }
    }
}

/// One fault of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Fault {
    /// When it begins, milliseconds after the load.
    pub at_ms: u64,
    /// Its duration; for a kill, the time until the restart.
    pub lasts_ms: u64,
    /// The action.
    pub kind: Kind,
    /// To whom.
    pub target: Target,
    /// For one-way partitions: whether outgoing or incoming packets are dropped.
    pub is_mute: bool,
    /// For a clock: the seconds by which it is ahead; negative if it is behind.
    pub offset_s: Option<i64>,
    /// For damage: its details.
    pub damage: Option<Damage>,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            at_ms,
            lasts_ms,
            kind,
            target,
            is_mute,
            offset_s,
            damage,
        } = self;
        let way = match (kind, is_mute) {
            (Kind::Oneway, true) => " (is not heard)",
            (Kind::Oneway, false) => " (does not hear)",
            _ => "",
        };
        write!(
            f,
            "at {:.1} s for {:.1} s: {} {target}{way}",
            seconds(*at_ms),
            seconds(*lasts_ms),
            kind.name()
        )?;
        offset_s.map_or(Ok(()), |offset_s| write!(f, " ({offset_s:+} s)"))?;
        damage.map_or(Ok(()), |damage| write!(f, " ({damage})"))
    }
}

/// For people.
#[expect(clippy::cast_precision_loss, reason = "times of a run")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
