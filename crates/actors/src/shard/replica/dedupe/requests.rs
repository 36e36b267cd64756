//! One hash for each recent request, whatever the number of its events.
//!
//! A request here is the part of one that goes to this shard. The leader writes its hash into the
//! header of its batch, where a start finds it without the events. Only a leader drops retries, before
//! it proposes, so replicas that remember less or ignore the hashes still agree on every entry.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::BuildHasherDefault;
use std::ops::Range;

use bytes::{Buf as _, BufMut as _};
use watershed_schema::Seq;
use watershed_schema::proto::BatchHeader;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::key::{AsIs, KEY_BYTES, Key};
use super::owner::tenant_hash;

/// The requests of a shard: 1 500 a second. With more, deletions would double their hash table.
pub(super) const COUNT_MAX: usize = 900_000;
/// The size of one in a header, and in a snapshot.
const LOGGED_BYTES: usize = KEY_BYTES + 4;
pub(super) const SAVED_BYTES: usize = LOGGED_BYTES + 8 + 4;
/// Set in the number of rows if some events of the request are at other positions.
const PARTIAL: u32 = 1 << 31;
/// Differs from the seeds of ids.
const SEED: u64 = 4;

/// The hash of a request with these ids, which cover its tenant.
pub(crate) fn hash(ids: impl Iterator<Item = u128>) -> u128 {
    xxh3_128_with_seed(
        Vec::from_iter(ids.map(u128::to_le_bytes)).as_flattened(),
        SEED,
    )
}

/// A request as [`BatchHeader::requests`] has it.
pub(crate) fn logged(hash: u128, rows: u32, has_duplicates: bool) -> Vec<u8> {
    let rows = if has_duplicates { rows | PARTIAL } else { rows };
    [&Key::of(hash).0[..], &rows.to_le_bytes()].concat()
}

struct Request {
    key: Key,
    rows: u32,
    first: Seq,
}

impl Request {
    fn read(mut logged: &[u8], first: Seq) -> Self {
        let mut key = Key::NONE;
        logged.copy_to_slice(&mut key.0);
        let rows = logged.get_u32_le();
        Self { key, rows, first }
    }

    fn seqs(&self) -> Range<u64> {
        self.first.0..self.first.0 + u64::from(self.rows & !PARTIAL)
    }
}

#[derive(Default)]
pub(super) struct Requests {
    keys: HashSet<Key, BuildHasherDefault<AsIs>>,
    /// Oldest first.
    by_tenant: BTreeMap<u32, VecDeque<Request>>,
    count: usize,
}

impl Requests {
    pub(super) fn contains(&self, hash: u128) -> bool {
        self.keys.contains(&Key::of(hash))
    }

    /// The first position of the oldest.
    pub(super) fn start(&self) -> Option<Seq> {
        let oldest = self.by_tenant.values().filter_map(VecDeque::front);
        oldest.map(|request| request.first).min()
    }

    /// The position after the newest, or 0.
    pub(super) fn end(&self) -> Seq {
        let newest = self.by_tenant.values().filter_map(VecDeque::back);
        Seq(newest.map(|request| request.seqs().end).max().unwrap_or(0))
    }

    pub(super) fn insert(&mut self, mut first: Seq, header: &BatchHeader) {
        let tenant = tenant_hash(&header.tenant);
        for logged in header.requests.as_chunks::<LOGGED_BYTES>().0 {
            let request = Request::read(logged, first);
            first = Seq(request.seqs().end);
            self.push(tenant, request);
        }
    }

    fn push(&mut self, tenant: u32, request: Request) {
        if self.count == COUNT_MAX {
            let lengths = Vec::from_iter(self.by_tenant.values().map(VecDeque::len));
            let share = share(lengths, COUNT_MAX - COUNT_MAX / 100);
            self.drop_oldest(|requests| requests.len().saturating_sub(share));
        }
        self.count += 1;
        self.keys.insert(request.key);
        self.by_tenant.entry(tenant).or_default().push_back(request);
    }

    pub(super) fn forget(&mut self, below: Seq) {
        self.drop_oldest(|requests| count_before(requests, below));
        self.keys.shrink_to(4 * self.count);
    }

    /// Drops so many of each tenant.
    fn drop_oldest(&mut self, count: impl Fn(&VecDeque<Request>) -> usize) {
        self.by_tenant.retain(|_, requests| {
            for request in requests.drain(..count(requests)) {
                self.keys.remove(&request.key);
                self.count -= 1;
            }
            requests.shrink_to(requests.len().next_power_of_two());
            !requests.is_empty()
        });
    }

    /// Forgets the tenant's requests that may have a deleted event.
    pub(super) fn erase(&mut self, tenant: &str, is_deleted: impl Fn(u64) -> bool) {
        let Some(requests) = self.by_tenant.get_mut(&tenant_hash(tenant)) else {
            return;
        };
        requests.retain(|request| {
            let goes = request.rows & PARTIAL != 0 || request.seqs().any(&is_deleted);
            if goes {
                self.keys.remove(&request.key);
                self.count -= 1;
            }
            !goes
        });
    }

    /// At most `count_max` of those before `end`, as a snapshot has them.
    pub(super) fn export(&self, end: Seq, count_max: u64) -> Vec<u8> {
        let lengths = self.by_tenant.values().map(|all| count_before(all, end));
        let share = share(
            lengths.collect(),
            count_max.try_into().unwrap_or(usize::MAX),
        );
        let mut saved = Vec::new();
        for (tenant, requests) in &self.by_tenant {
            let count = count_before(requests, end);
            for request in requests.range(count.saturating_sub(share)..count) {
                saved.put_slice(&request.key.0);
                saved.put_u32_le(request.rows);
                saved.put_u64_le(request.first.0);
                saved.put_u32_le(*tenant);
            }
        }
        saved
    }

    /// The exported requests whose events are all before `end`.
    pub(super) fn import(saved: &[u8], end: Seq) -> Self {
        let mut requests = Self::default();
        for one in saved.as_chunks::<SAVED_BYTES>().0 {
            let (logged, mut place) = one.split_at(LOGGED_BYTES);
            let request = Request::read(logged, Seq(place.get_u64_le()));
            if request.seqs().end <= end.0 {
                requests.push(place.get_u32_le(), request);
            }
        }
        requests
    }
}

fn count_before(requests: &VecDeque<Request>, end: Seq) -> usize {
    requests.partition_point(|request| request.first < end)
}

/// The greatest limit for each of these lengths with which their sum is at most `total`.
fn share(mut lengths: Vec<usize>, mut total: usize) -> usize {
    lengths.sort_unstable();
    for (done, length) in lengths.iter().enumerate() {
        let equal = total / (lengths.len() - done);
        if *length > equal {
            return equal;
        }
        total -= length;
    }
    usize::MAX
}
