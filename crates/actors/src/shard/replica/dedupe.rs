//! Ids of recent events, to recognise a retry. Every replica keeps them from the log and its snapshot.
//!
//! An id is remembered with its event's position, so the window is a range of positions. Its start
//! advances by count and by time. Time is the number of ticks in the log: it is the same on all
//! replicas and after a restart, and it does not advance while a sender cannot retry.
//!
//! On a busy shard the count ends the window early, so whole [`requests`] are remembered too.

mod key;
mod owner;
pub(crate) mod requests;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::hash::BuildHasherDefault;
use std::sync::LazyLock;
use std::time::Duration;

use watershed_schema::limits::{DEDUPE_IDS_MAX, PEER_MESSAGE_BYTES_MAX};
use watershed_schema::proto::{BatchHeader, Erasure, RecentIds};
use watershed_schema::{Lsn, Seq};

use super::fences::Fences;
use key::{AsIs, KEY_BYTES, Key};
pub(crate) use owner::Owner;
use requests::Requests;

/// The time for which an id is remembered. It is forgotten within two more ticks.
pub(crate) const WINDOW: Duration = Duration::from_secs(600);
const TICKS: usize = 60;
const GENERATION: u64 = DEDUPE_IDS_MAX as u64 / 2;
const RUN_BYTES: usize = 16;
/// The most that one id or request adds to a snapshot.
pub(crate) const ID_BYTES_MAX: u64 = (KEY_BYTES + RUN_BYTES) as u64;

const _: () = assert!(
    requests::SAVED_BYTES <= KEY_BYTES + RUN_BYTES
        && (DEDUPE_IDS_MAX + requests::COUNT_MAX) * (KEY_BYTES + RUN_BYTES)
            <= PEER_MESSAGE_BYTES_MAX / 5 * 4,
    "a snapshot travels in one message"
);

/// The number of newest ids that are always remembered. Tests lower it.
pub(super) static IDS_MIN: LazyLock<u64> = LazyLock::new(|| {
    let lower = watershed_supervision::fail_points::argument("dedupe::ids_min");
    lower.and_then(|ids| ids.parse().ok()).unwrap_or(GENERATION)
});

/// The time between two ticks.
pub(crate) fn tick_interval() -> Duration {
    watershed_supervision::fail_point!("dedupe::tick_ms", |ms| Duration::from_millis(
        ms.and_then(|ms| ms.parse().ok()).unwrap_or(1)
    ));
    WINDOW / u32::try_from(TICKS).expect("invariant: a small constant")
}

/// The low 32 bits of a position. The window is far shorter than their range.
#[derive(Clone, Copy)]
struct ShortSeq(u32);

impl ShortSeq {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "only the low bits are kept"
    )]
    const fn of(seq: Seq) -> Self {
        Self(seq.0 as u32)
    }

    /// The position with these bits that is at or just before `end`.
    fn before(self, end: Seq) -> Seq {
        Seq(end.0 - u64::from(Self::of(end).0.wrapping_sub(self.0)))
    }
}

type Ids = HashMap<Key, ShortSeq, BuildHasherDefault<AsIs>>;

/// The ids of the positions `[start, end)`, in two generations of at most [`GENERATION`] positions.
#[derive(Default)]
pub(crate) struct Dedupe {
    young: Ids,
    old: Ids,
    start: Seq,
    young_start: Seq,
    end: Seq,
    /// The first position of each run of events with one owner.
    runs: VecDeque<(ShortSeq, Owner)>,
    /// The entry of each recent tick, and the window's end at that time.
    ticks: VecDeque<(Lsn, Seq)>,
    requests: Requests,
}

impl Dedupe {
    pub(crate) fn contains(&self, id: u128) -> bool {
        let key = Key::of(id);
        let Some(seq) = self.young.get(&key).or_else(|| self.old.get(&key)) else {
            return false;
        };
        let seq = seq.before(self.end);
        seq >= self.start && self.runs[self.run_of(seq)].1 != Owner::ERASED
    }

    /// Whether all events of the request with this [`requests::hash`] are stored.
    pub(crate) fn contains_request(&self, hash: u128) -> bool {
        self.requests.contains(hash)
    }

    /// Remembers the requests of the batch that begins at `first`.
    pub(super) fn insert_requests(&mut self, first: Seq, header: &BatchHeader) {
        self.requests.insert(first, header);
    }

    /// The oldest position whose id or request is remembered.
    pub(crate) fn start(&self) -> Option<Seq> {
        self.ids_start()
            .into_iter()
            .chain(self.requests.start())
            .min()
    }

    fn ids_start(&self) -> Option<Seq> {
        (self.start < self.end).then_some(self.start)
    }

    /// Remembers the id of the event at `seq`, which follows all earlier ones.
    pub(crate) fn insert(&mut self, seq: Seq, id: u128, owner: Owner) {
        self.insert_key(seq, Key::of(id), owner);
    }

    fn insert_key(&mut self, seq: Seq, key: Key, owner: Owner) {
        if self.ids_start().is_none() || seq.0 - self.end.0 > 2 * GENERATION {
            self.skip_to(seq);
        } else if seq.0 - self.young_start.0 >= *IDS_MIN {
            std::mem::swap(&mut self.old, &mut self.young);
            self.young.clear();
            let start = std::mem::replace(&mut self.young_start, seq);
            self.forget(start);
        }
        self.end = Seq(seq.0 + 1);
        self.young.insert(key, ShortSeq::of(seq));
        self.extend_run(seq, owner);
    }

    /// Forgets all ids. The next one is that of the event at `seq`.
    pub(super) fn skip_to(&mut self, seq: Seq) {
        (self.young, self.old, self.runs) = Default::default();
        (self.start, self.young_start, self.end) = (seq, seq, seq);
    }

    /// Counts the tick at `lsn`, and forgets the ids that are older than the window.
    pub(crate) fn tick(&mut self, lsn: Lsn) {
        self.ticks.push_back((lsn, self.end));
        if self.ticks.len() > TICKS
            && let Some((_, end)) = self.ticks.pop_front()
        {
            self.forget(end);
            self.requests.forget(end);
            if self.ids_start().is_none() {
                self.skip_to(self.end);
            } else if self.start >= self.young_start {
                self.old = Ids::default();
            }
        }
    }

    /// Forgets the ids and requests of the deleted events before `below`.
    pub(crate) fn erase(&mut self, erasure: &Erasure, below: Seq) {
        let may_be_deleted = Owner::matcher(erasure);
        let is_listed = |seq: u64| {
            erasure.only.as_ref().is_none_or(|only| {
                // The committer's replica may remember less than this one.
                seq.checked_sub(only.first_seq).is_none_or(|at| {
                    let byte = usize::try_from(at / 8)
                        .ok()
                        .and_then(|at| only.bits.get(at));
                    byte.is_some_and(|byte| byte >> (at % 8) & 1 == 1)
                })
            })
        };
        let is_deleted = |seq: u64| seq < below.0 && is_listed(seq);
        self.requests.erase(&erasure.tenant, is_deleted);
        if self.ids_start().is_none_or(|start| below <= start) {
            return;
        }
        let mut runs = std::mem::take(&mut self.runs).into_iter().peekable();
        while let Some((first, owner)) = runs.next() {
            let first = first.before(self.end);
            if !may_be_deleted(owner) {
                self.extend_run(first, owner);
                continue;
            }
            let end = (runs.peek()).map_or(self.end, |(next, _)| next.before(self.end));
            for seq in first.0..end.0 {
                self.extend_run(
                    Seq(seq),
                    if is_deleted(seq) {
                        Owner::ERASED
                    } else {
                        owner
                    },
                );
            }
        }
    }

    /// Starts a run at `seq`, unless the last one has this owner.
    fn extend_run(&mut self, seq: Seq, owner: Owner) {
        if self.runs.back().is_none_or(|(_, last)| *last != owner) {
            self.runs.push_back((ShortSeq::of(seq), owner));
        }
    }

    fn forget(&mut self, below: Seq) {
        self.start = self.start.max(below);
        self.runs.drain(..self.run_of(self.start));
        if let Some((first, _)) = self.runs.front_mut() {
            *first = ShortSeq::of(self.start);
        }
    }

    /// The index of the run that contains `seq`.
    fn run_of(&self, seq: Seq) -> usize {
        self.runs
            .partition_point(|(first, _)| first.before(self.end) <= seq)
            .saturating_sub(1)
    }

    /// The newest `count_max` ids and requests before `end`, with the ticks up to the entry `at`.
    ///
    /// Later ticks and erasures may have had their effect already. Applying them again changes nothing.
    pub(crate) fn export(&self, at: Lsn, end: Seq, count_max: u64) -> RecentIds {
        let ids = self.export_ids(end, count_max);
        let left = count_max - (ids.keys.len() / KEY_BYTES) as u64;
        let ticks = self.ticks.iter().take_while(|(lsn, _)| *lsn <= at);
        RecentIds {
            requests: self.requests.export(end, left).into(),
            ticks: ticks.map(|(_, end)| end.0).collect(),
            ..ids
        }
    }

    fn export_ids(&self, end: Seq, count_max: u64) -> RecentIds {
        let end = end.min(self.end);
        let start = self.start.max(Seq(end.0.saturating_sub(count_max)));
        if start >= end {
            return RecentIds::default();
        }
        let offset = |seq: Seq| ShortSeq::of(Seq(seq.clamp(start, end).0 - start.0)).0;
        let mut keys = vec![Key::NONE.0; offset(end) as usize];
        for (key, seq) in self.old.iter().chain(&self.young) {
            let seq = seq.before(self.end);
            if (start..end).contains(&seq) {
                keys[offset(seq) as usize] = key.0;
            }
        }
        let mut owners = Vec::new();
        for run in self.run_of(start)..=self.run_of(Seq(end.0 - 1)) {
            let first_of = |run: usize| {
                let first = self.runs.get(run).map(|(first, _)| first.before(self.end));
                offset(first.unwrap_or(end))
            };
            let owner = self.runs[run].1;
            if owner == Owner::ERASED {
                keys[first_of(run) as usize..first_of(run + 1) as usize].fill(Key::NONE.0);
            }
            let words = [first_of(run), owner.tenant, owner.actor, owner.anonymous];
            owners.extend(words.into_iter().flat_map(u32::to_le_bytes));
        }
        RecentIds {
            first_seq: start.0,
            keys: keys.into_flattened().into(),
            owners: owners.into(),
            ..RecentIds::default()
        }
    }

    /// The part of `ids` before `end`, without ticks, so that it does not change from one backup to the next.
    pub(crate) fn for_backup(ids: &RecentIds, end: Seq) -> RecentIds {
        RecentIds {
            ticks: Vec::new(),
            fences: Fences(ids.fences.clone()).before(end).0,
            ..Self::import(ids, end).export(Lsn(0), end, u64::MAX)
        }
    }

    /// The exported ids before `end`.
    pub(crate) fn import(ids: &RecentIds, end: Seq) -> Self {
        let mut runs = ids.owners.as_chunks::<RUN_BYTES>().0.iter().map(|run| {
            let words = run.as_chunks().0;
            let [offset, tenant, actor, anonymous] =
                std::array::from_fn(|at| u32::from_le_bytes(words[at]));
            let owner = Owner {
                tenant,
                actor,
                anonymous,
            };
            (ids.first_seq + u64::from(offset), owner)
        });
        let (mut dedupe, mut owner, mut next) = (Self::default(), Owner::UNKNOWN, runs.next());
        for (seq, key) in (ids.first_seq..end.0).zip(ids.keys.as_chunks().0) {
            while let Some((_, of_run)) = next.filter(|(first, _)| *first <= seq) {
                (owner, next) = (of_run, runs.next());
            }
            if Key(*key) != Key::NONE {
                dedupe.insert_key(Seq(seq), Key(*key), owner);
            }
        }
        dedupe.requests = Requests::import(&ids.requests, end);
        // Ticks forget what is before the end, so that must cover the requests.
        if dedupe.ids_start().is_none() {
            dedupe.skip_to(dedupe.requests.end());
        }
        dedupe.end = dedupe.end.max(dedupe.requests.end());
        let ticks = ids.ticks.iter();
        dedupe.ticks = ticks
            .map(|seq| (Lsn(0), Seq(*seq).min(dedupe.end)))
            .collect();
        dedupe
    }
}
