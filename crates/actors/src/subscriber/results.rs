//! The results of work that several streams need: values of keys, matches and encoded events.
//!
//! A result belongs to a position of a shard, and so to the tenant of that event. It stays for a few seconds.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use watershed_memory::{MemoryBudget, Purpose, Reservation};
use watershed_schema::{Seq, ShardId};
use watershed_supervision::essential;

const BYTES_MAX: usize = 32 << 20;
/// The memory of a result besides its content.
const ENTRY_BYTES: usize = 160;
/// A result goes after one or two of these times.
const TIME: Duration = Duration::from_millis(2_500);

/// A cache of results. Clones share it.
#[derive(Clone, Debug)]
pub struct Results(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    bytes_max: usize,
    hasher: RandomState,
    kept: Mutex<Kept>,
}

#[derive(Debug)]
struct Kept {
    /// The newer half, and the older.
    halves: [Half; 2],
    is_expiring: bool,
}

#[derive(Debug)]
struct Half {
    results: HashMap<ResultName, Box<dyn Any + Send>>,
    memory: Reservation,
}

/// The name of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ResultName(ShardId, Seq, u64);

impl Results {
    pub(super) fn new(memory: &MemoryBudget) -> Self {
        let half = || Half {
            results: HashMap::new(),
            memory: memory.empty(Purpose::Stream),
        };
        Self(Arc::new(Inner {
            bytes_max: BYTES_MAX.min(memory.share_bytes(Purpose::Stream) / 8),
            hasher: RandomState::new(),
            kept: Mutex::new(Kept {
                halves: [half(), half()],
                is_expiring: false,
            }),
        }))
    }

    /// The name for a result of type `T` that follows from a position and from `what`.
    pub fn name<T: 'static>(&self, shard: ShardId, seq: Seq, what: impl Hash) -> ResultName {
        ResultName(
            shard,
            seq,
            self.0.hasher.hash_one((TypeId::of::<T>(), what)),
        )
    }

    /// The result with this name.
    #[must_use]
    pub fn get<T: Clone + 'static>(&self, name: ResultName) -> Option<T> {
        let kept = self.0.kept.lock();
        let found = kept.halves.iter().find_map(|half| half.results.get(&name));
        found?.downcast_ref().cloned()
    }

    /// Keeps a result with a content of this size, unless that is too large.
    pub fn keep<T: Send + 'static>(&self, name: ResultName, result: T, bytes: usize) {
        let (bytes, half_bytes) = (bytes + ENTRY_BYTES, self.0.bytes_max / 2);
        if bytes > half_bytes {
            return;
        }
        let mut kept = self.0.kept.lock();
        if kept.halves[0].memory.bytes() + bytes > half_bytes {
            kept.drop_older();
        }
        kept.halves[0].memory.force_grow(bytes);
        kept.halves[0].results.insert(name, Box::new(result));
        if !std::mem::replace(&mut kept.is_expiring, true) {
            tokio::spawn(essential("subscriber-hub", self.clone().expire()));
        }
    }

    /// Runs until the cache is empty.
    async fn expire(self) {
        loop {
            tokio::time::sleep(TIME).await;
            let mut kept = self.0.kept.lock();
            kept.drop_older();
            if kept.halves[1].results.is_empty() {
                kept.is_expiring = false;
                return;
            }
        }
    }
}

impl Kept {
    fn drop_older(&mut self) {
        self.halves.swap(0, 1);
        self.halves[0].results = HashMap::new();
        self.halves[0].memory.shrink(usize::MAX);
    }
}
