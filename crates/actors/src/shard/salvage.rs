//! Examines logs for damage, and builds the files that replace damaged ones. All of it blocks.
//!
//! A replica that has others gets an empty log, and copies theirs. One that is alone gets a log with
//! all that can still be read.

mod control;
mod rebuild;

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use prost::Message as _;
use watershed_cluster::offline::{self, Remnant};
use watershed_hot::{Damage, End, HotError, Options, Replacement, Salvage, Store};
use watershed_schema::proto::{LogAppend, ShardSnapshot};
use watershed_schema::{EntryKind, LogRecord, Lsn, Seq};

pub use control::{Circumstances, DamagedControl};
pub(crate) use control::{EVERYTHING_KEPT, rebuild_control};
pub(crate) use rebuild::{LakeEnd, Loss};

use crate::shard::seed::durable;

/// Checks a log that no node has open, without changing it.
///
/// # Errors
/// When the file is damaged or cannot be read.
pub fn verify_log(file: &Path) -> Result<(), HotError> {
    let first = watershed_hot::verify(file)?;
    check_values(file, first, |key| watershed_hot::read_meta(file, key))
}

/// Checks all of an open log, unless it has met damage already.
pub(crate) fn damage_of(store: &Store, file: &Path) -> Option<Damage> {
    if let Some(damage) = store.damage() {
        return Some(damage.clone());
    }
    let checked =
        (store.verify()).and_then(|first| check_values(file, first, |key| store.meta(key)));
    match checked {
        Err(HotError::Damaged(damage)) => Some(damage),
        _ => None,
    }
}

fn check_values(
    file: &Path,
    first: Option<Lsn>,
    meta: impl Fn(&str) -> Result<Option<Bytes>, HotError>,
) -> Result<(), HotError> {
    let damage = |reason| {
        let file = file.to_owned();
        Err(HotError::Damaged(Damage { file, reason }))
    };
    offline::damage(first, meta)?.map_or(Ok(()), damage)
}

/// The damage behind an error. With `adopt_lake`, the mark of another format counts as damage too.
pub(crate) fn as_damage(error: HotError, file: &Path, adopts: bool) -> Result<Damage, HotError> {
    match error {
        HotError::Damaged(damage) => Ok(damage),
        HotError::Foreign(reason) if adopts => Ok(Damage {
            file: file.to_owned(),
            reason,
        }),
        other => Err(other),
    }
}

/// Replaces a closed log by an empty one that remembers its term, and waits for a leader's entries.
pub(crate) fn await_copy(file: &Path, finding: &str) -> Result<(), HotError> {
    let replacement = Replacement::begin(file)?;
    let readable = Readable::open(file, Some(&replacement))?;
    let store = Store::open(&replacement.new_file(), Options::default())?;
    for (key, value) in offline::awaiting_copy(readable.end.term, finding) {
        durable(|done| store.put_meta(key, value, done))?;
    }
    store.close();
    replacement.finish(readable.salvage.scrubbed()?)
}

/// The parts of a damaged log that can be read.
struct Readable {
    salvage: Salvage,
    /// The last entry of the newest snapshot that is whole, and its state.
    snapshot: Option<(Lsn, Bytes)>,
    end: End,
}

impl Readable {
    fn open(file: &Path, replacement: Option<&Replacement>) -> Result<Self, HotError> {
        let scratch = replacement.map(|replacement| replacement.scratch("index.db"));
        let salvage = Salvage::open(file, scratch.as_deref())?;
        let Remnant { term, snapshot } = Remnant::of(|key, each| salvage.values(key, each))?;
        let mut readable = Self {
            end: salvage.end()?,
            salvage,
            snapshot,
        };
        readable.end.term = readable.end.term.max(term);
        readable.end.next_lsn = readable.end.next_lsn.max(readable.first_lsn());
        Ok(readable)
    }

    /// The entry after the snapshot.
    fn first_lsn(&self) -> Lsn {
        Lsn(self.snapshot.as_ref().map_or(0, |(last, _)| last.0 + 1))
    }
}

/// The readable part of a shard's damaged log.
pub struct Remains {
    readable: Readable,
    /// The first event after the snapshot.
    first_seq: Seq,
    /// The positions of the events after that which cannot be read.
    holes: Vec<Range<Seq>>,
    /// Whether neither a snapshot nor the first entry is left.
    lacks_state: bool,
}

impl Remains {
    /// Reads a closed log without changing it.
    ///
    /// # Errors
    /// When its files cannot be opened.
    pub fn read(file: &Path) -> Result<Self, HotError> {
        Self::of(Readable::open(file, None)?)
    }

    fn of(mut readable: Readable) -> Result<Self, HotError> {
        let state = (readable.snapshot.as_ref())
            .and_then(|(_, state)| ShardSnapshot::decode(state.clone()).ok());
        let first_seq = state.map_or(Seq::FIRST, |state| Seq(state.tail_seq));
        let (mut holes, mut next) = (Vec::new(), first_seq);
        let mut lacks_state = readable.snapshot.is_none();
        (readable.salvage).entries(readable.first_lsn(), first_seq, |first, record| {
            lacks_state &= record.lsn > Lsn(0);
            holes.extend((next < first).then_some(next..first));
            let batches = batches_of(&record);
            let headers = batches.iter().flat_map(|batch| &batch.header);
            next = headers.fold(first, |next, header| next.advanced_by(header.rows));
            Ok(())
        })?;
        let end = &mut readable.end.next_seq;
        holes.extend((next < *end).then_some(next..*end));
        *end = next.max(*end);
        Ok(Self {
            readable,
            first_seq,
            holes,
            lacks_state,
        })
    }

    /// The position after its last event, as far as that is known.
    pub(crate) fn next_seq(&self) -> Seq {
        self.readable.end.next_seq
    }

    /// The positions from `from` on whose events cannot be read.
    pub(crate) fn holes(&self, from: Seq) -> impl Iterator<Item = Range<Seq>> {
        let holes = self.holes.iter().filter(move |hole| hole.end > from);
        holes.map(move |hole| hole.start.max(from)..hole.end)
    }

    /// The number of events from `from` on that cannot be read.
    #[must_use]
    pub fn unreadable_events(&self, from: Seq) -> u64 {
        self.holes(from).map(|hole| hole.end.0 - hole.start.0).sum()
    }
}

fn batches_of(record: &LogRecord) -> Vec<watershed_schema::proto::SealedBatch> {
    let append = (record.kind == EntryKind::Append).then(|| record.payload.clone());
    let append = append.and_then(|payload| LogAppend::decode(payload).ok());
    append.unwrap_or_default().batches
}
