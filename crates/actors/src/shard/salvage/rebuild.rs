//! Builds the log of a shard without other replicas from the remains of its damaged one.
//!
//! The new log begins at the lake's watermark. Every readable event after it keeps its position,
//! and placeholders take those of the others. Its entries and its term continue the old numbers.

use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use prost::Message as _;
use watershed_cluster::StateMachine as _;
use watershed_hot::{HotError, Options, Replacement, Store, is_lost, lost_batch};
use watershed_schema::proto::{Archived, LostEvents, SealedBatch, ShardSnapshot, Staged};
use watershed_schema::{EntryKind, LogRecord, Lsn, NodeId, Seq};

use super::{Readable, Remains, batches_of};
use crate::Backlog;
use crate::shard::replica::dedupe::Dedupe;
use crate::shard::replica::machine::{Committed, ShardMachine, State};
use crate::shard::seed::{SeededLog, ShardStart, shard_state};

/// The events of one new entry, unless a batch is larger.
const ENTRY_BYTES: usize = 1 << 20;
/// The most ranges of lost events that a shard remembers for its subscriptions. The oldest go first.
const LOST_RANGES_MAX: usize = 1_024;

/// A shard's watermarks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LakeEnd {
    /// In the shared table, which is committed last.
    pub(crate) shared: Seq,
    /// The highest in any table.
    pub(crate) highest: Seq,
    /// The time of the last commit.
    pub(crate) written_us: i64,
    /// Whether to continue even if the lake lacks events that were archived.
    pub(crate) is_adopted: bool,
}

/// A log was not rebuilt, and is as it was.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RebuildError {
    #[error("{0}; check the disk, which needs space for a copy of the unarchived events")]
    Disk(#[from] HotError),
    #[error(
        "the lake ends at position {watermark}, but events up to {archived} were archived: put the right lake back, \
         or start once with `--set adopt_lake=true` to continue with this one"
    )]
    LakeBehind { watermark: Seq, archived: Seq },
}

/// The events that a rebuilt log gives up.
#[derive(Debug)]
pub(crate) struct Loss {
    ranges: Vec<Range<Seq>>,
    pub(crate) next_seq: Seq,
    is_end_known: bool,
    lacks_state: bool,
    /// Whether anything shows that the log ever had an entry.
    pub(crate) had_entries: bool,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let events: u64 = self.ranges.iter().map(|one| one.end.0 - one.start.0).sum();
        write!(f, "the shard was rebuilt and gave up {events} events")?;
        if let (Some(first), Some(last)) = (self.ranges.first(), self.ranges.last()) {
            write!(
                f,
                ", between positions {} and {}",
                first.start,
                last.end.0 - 1
            )?;
        }
        if !self.is_end_known {
            write!(
                f,
                "; any from position {} on are lost too and their positions are used again, so restart subscriptions without their resume tokens",
                self.next_seq
            )?;
        }
        if self.lacks_state {
            f.write_str("; its dead letters may be lost")?;
        }
        Ok(())
    }
}

impl Remains {
    /// Replaces the log `file`, which is closed, by one of `node` alone with the remains of `source`.
    pub(crate) fn rebuild(
        source: &Path,
        file: &Path,
        node: NodeId,
        lake: Option<LakeEnd>,
    ) -> Result<Loss, RebuildError> {
        let replacement = Replacement::begin(file)?;
        let remains = Self::of(Readable::open(source, Some(&replacement))?)?;
        let committed = remains.replay(&replacement)?;
        let state = committed.state();
        let archived = state.positions.archived();
        let lake = lake.unwrap_or(LakeEnd {
            shared: archived,
            highest: archived,
            written_us: 0,
            is_adopted: false,
        });
        if lake.shared < archived && !lake.is_adopted {
            let watermark = lake.shared;
            return Err(RebuildError::LakeBehind {
                watermark,
                archived,
            });
        }
        let needed = lake.shared.max(state.positions.expired());
        // The log may still hold events before a deletion that the lake no longer has.
        let start = needed.max(remains.first_seq).max(state.erased.below);
        let end = remains.next_seq().max(start);
        let mut ranges = Vec::from_iter([needed..start].into_iter().chain(remains.holes(start)));
        ranges.push(end..lake.highest);
        ranges.retain(|range| !range.is_empty());
        let loss = Loss {
            ranges,
            next_seq: end.max(lake.highest),
            is_end_known: remains.readable.salvage.is_end_noted(),
            lacks_state: remains.lacks_state,
            had_entries: remains.readable.end.next_lsn > Lsn(0),
        };
        let snapshot = snapshot(&state, lake, start, &loss).encode_to_vec();
        let mut end = remains.readable.end;
        end.next_seq = start;
        let mut log = SeededLog::continued(&replacement.new_file(), node, end, snapshot.into())?;
        remains.copy_events(&mut log, start..loss.next_seq)?;
        copy_staged(&mut log, &state, start, lake.highest)?;
        log.close();
        replacement.finish(remains.readable.salvage.scrubbed()?)?;
        Ok(loss)
    }

    /// The state after all readable entries.
    fn replay(&self, replacement: &Replacement) -> Result<Arc<Committed>, HotError> {
        let committed = Arc::new(Committed::new(Backlog::new(u64::MAX)));
        let mut machine = ShardMachine {
            committed: Arc::clone(&committed),
            store: Store::open(&replacement.scratch("empty.db"), Options::default())?,
        };
        if let Some((_, state)) = &self.readable.snapshot {
            machine.restore(state)?;
        }
        self.entries(|first, record| {
            bridge(&mut committed.state(), first, &record);
            machine.apply(record.lsn, record.kind, &record.payload)?;
            Ok(())
        })?;
        Ok(committed)
    }

    fn entries(
        &self,
        each: impl FnMut(Seq, LogRecord) -> Result<(), HotError>,
    ) -> Result<(), HotError> {
        (self.readable.salvage).entries(self.readable.first_lsn(), self.first_seq, each)
    }

    /// Appends the events and fences of a range, and placeholders for what is missing in it.
    fn copy_events(&self, log: &mut SeededLog, range: Range<Seq>) -> Result<(), HotError> {
        let mut copy = Copied {
            log,
            next: range.start,
            batches: Vec::new(),
            bytes: 0,
        };
        self.entries(|mut first, record| {
            if let Some(fence) = fence_of(&record).filter(|_| first > range.start) {
                copy.write_upto(first)?;
                return (copy.log).add(EntryKind::Archived, fence.encode_to_vec().into());
            }
            for batch in batches_of(&record) {
                let header = batch.header.clone().unwrap_or_default();
                let end = first.advanced_by(header.rows);
                if first >= copy.next && !is_lost(&header) {
                    copy.push(first..end, batch)?;
                }
                first = end;
            }
            Ok(())
        })?;
        copy.write_upto(range.end)
    }
}

/// Moves the positions over the entries that are missing before `record`, which begins at `first`.
fn bridge(state: &mut State, first: Seq, record: &LogRecord) {
    let payload = record.payload.clone();
    let staged = match record.kind {
        EntryKind::Staged => Staged::decode(payload).map_or(0, |one| one.from_seq_inclusive),
        EntryKind::Archived => Archived::decode(payload).map_or(0, |one| one.to_seq_exclusive),
        _ => 0,
    };
    let positions = &mut state.positions;
    positions.set_tail(first.max(positions.tail()));
    positions.set_staged(Seq(staged).clamp(positions.staged(), positions.tail()));
}

fn fence_of(record: &LogRecord) -> Option<Archived> {
    let payload = (record.kind == EntryKind::Archived).then(|| record.payload.clone())?;
    let fence_generation = Archived::decode(payload).ok()?.fence_generation;
    (fence_generation > 0).then(|| Archived {
        fence_generation,
        ..Archived::default()
    })
}

/// The state before the event `start`, with all lost ranges.
fn snapshot(state: &State, lake: LakeEnd, start: Seq, loss: &Loss) -> ShardSnapshot {
    let earlier = state.dead_letters.iter();
    let earlier = earlier.filter(|one| one.to_seq_exclusive <= start.0);
    let ids = state.recent_ids(Lsn(u64::MAX), state.positions.tail(), u64::MAX);
    let new = loss.ranges.iter().map(|range| LostEvents {
        from_seq_inclusive: range.start.0,
        to_seq_exclusive: range.end.0,
    });
    let mut lost = Vec::from_iter(state.lost.iter().copied().chain(new));
    lost.sort_by_key(|range| range.from_seq_inclusive);
    lost.drain(..lost.len().saturating_sub(LOST_RANGES_MAX));
    ShardSnapshot {
        erased: Some(state.erased.into()),
        lake_change: Some(state.lake_change.into()),
        lost,
        ..shard_state(
            ShardStart {
                archived: lake.shared,
                expired: state.positions.expired(),
                next_seq: start,
                arrived_us: lake.written_us,
            },
            earlier.cloned().collect(),
            Some(Dedupe::for_backup(&ids, start)),
        )
    }
}

/// Keeps the staged ranges, of which a commit may be under way or may have reached some tables.
fn copy_staged(
    log: &mut SeededLog,
    state: &State,
    mut staged: Seq,
    highest: Seq,
) -> Result<(), HotError> {
    for range in &state.staged {
        if range.from_seq == staged {
            log.add(EntryKind::Staged, range.to_proto().encode_to_vec().into())?;
            staged = range.to_seq;
        }
    }
    if staged >= highest {
        return Ok(());
    }
    let rest = Staged {
        from_seq_inclusive: staged.0,
        to_seq_exclusive: highest.0,
        ..Staged::default()
    };
    log.add(EntryKind::Staged, rest.encode_to_vec().into())
}

/// The batches for the next entry of a new log.
struct Copied<'a> {
    log: &'a mut SeededLog,
    /// The position after them.
    next: Seq,
    batches: Vec<SealedBatch>,
    bytes: usize,
}

impl Copied<'_> {
    fn push(&mut self, at: Range<Seq>, batch: SealedBatch) -> Result<(), HotError> {
        if at.start > self.next || self.bytes + batch.body.len() > ENTRY_BYTES {
            self.write_upto(at.start)?;
        }
        (self.next, self.bytes) = (at.end, self.bytes + batch.body.len());
        self.batches.push(batch);
        Ok(())
    }

    /// Writes the batches, and then placeholders up to `end`.
    fn write_upto(&mut self, end: Seq) -> Result<(), HotError> {
        while self.next < end {
            let rows = u32::try_from(end.0 - self.next.0).unwrap_or(u32::MAX);
            self.batches.push(lost_batch(rows));
            self.next = self.next.advanced_by(rows);
        }
        self.bytes = 0;
        self.log.append(&std::mem::take(&mut self.batches))
    }
}
