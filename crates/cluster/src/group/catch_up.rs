//! A replica that starts with an empty log takes no part in elections until it has caught up.
//!
//! It may have lost its file, and with it entries that it acknowledged. Together with a lagging
//! replica it could otherwise elect a leader that lacks committed entries. The state is stored,
//! because a restart in the middle leaves a log that is neither empty nor complete.
//!
//! So does one whose damaged log was replaced. It also remembers its term, and founds no group.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::log::{self, PURGED, VOTE};
use super::storage::ReplicaStore;

/// Not empty while the replica catches up.
pub(super) const CATCHING_UP: &str = "raft.catching_up";
/// Begins that value if the log replaces a damaged one. The description of the damage follows.
pub(super) const DAMAGED: &str = "damaged: ";

pub(super) fn damage_in(flag: &[u8]) -> Option<String> {
    let finding = flag.strip_prefix(DAMAGED.as_bytes())?;
    Some(String::from_utf8_lossy(finding).into_owned())
}

pub(super) struct CatchUp {
    store: Arc<dyn ReplicaStore>,
    is_pending: AtomicBool,
    damage: Option<String>,
    /// With two replicas, the other one has every committed entry and needs this vote.
    pub(super) is_one_of_two: AtomicBool,
    /// An index that covers everything that was committed before this start.
    target: OnceLock<u64>,
}

impl CatchUp {
    pub(super) async fn open(store: Arc<dyn ReplicaStore>) -> io::Result<Self> {
        if store.last()?.is_none() && store.meta(PURGED)?.is_none() && store.meta(VOTE)?.is_none() {
            log::put(&*store, CATCHING_UP, Bytes::from_static(b"1")).await?;
        }
        let flag = store.meta(CATCHING_UP)?.unwrap_or_default();
        Ok(Self {
            store,
            is_pending: AtomicBool::new(!flag.is_empty()),
            damage: damage_in(&flag),
            is_one_of_two: AtomicBool::new(false),
            target: OnceLock::new(),
        })
    }

    pub(super) fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::Acquire)
    }

    pub(super) fn damage(&self) -> Option<&str> {
        self.damage.as_deref().filter(|_| self.is_pending())
    }

    pub(super) fn may_vote(&self) -> bool {
        !self.is_pending() || self.is_one_of_two.load(Ordering::Acquire)
    }

    /// Whether the entries up to `matched` suffice. `committed` is the leader's commit index if that
    /// entry is of its own term: only then does it cover the commits of earlier leaders.
    pub(super) fn is_reached(&self, committed: Option<u64>, matched: Option<u64>) -> bool {
        let target = committed.map(|index| self.target.get_or_init(|| index));
        target.is_some_and(|target| matched >= Some(*target))
    }

    pub(super) async fn finish(&self) -> io::Result<()> {
        log::put(&*self.store, CATCHING_UP, Bytes::new()).await?;
        self.is_pending.store(false, Ordering::Release);
        Ok(())
    }
}
