//! Rebuilds the state from a stored log.
//!
//! Only the ids of the newest events are remembered, so the headers suffice for all earlier appends.

use std::io;

use watershed_schema::{EntryKind, Lsn, Seq};

use super::{ShardMachine, State, decode, open_all};
use crate::shard::replica::dedupe::{IDS_MIN, Owner};
use crate::shard::replica::recent::Recent;

impl ShardMachine {
    /// See [`watershed_cluster::StateMachine::skim`].
    pub(super) fn apply_outlines(&self, from: Lsn, last: Lsn) -> io::Result<Option<Lsn>> {
        let end = self.store.next_seq_after(last).map_err(io::Error::other)?;
        let ids_from = Seq(end.0.saturating_sub(*IDS_MIN));
        if self.committed.state().positions.tail() >= ids_from {
            return Ok(None);
        }
        let outlines = self.store.outlines(from, ids_from);
        let (mut state, mut next) = (self.committed.state(), from);
        for outline in outlines.map_err(io::Error::other)? {
            let (lsn, first) = (outline.lsn, state.positions.tail());
            if outline.first_seq != first {
                return Err(io::Error::other(format!(
                    "entry {lsn} begins at event {}, expected {first}",
                    outline.first_seq
                )));
            }
            let tail = state.advance(lsn, outline.headers.iter(), outline.bytes);
            state.dedupe.skip_to(tail);
            state.recent = Recent::default();
            next = Lsn(lsn.0 + 1);
        }
        drop(state);
        self.committed.publish();
        Ok(Some(next))
    }

    /// Reads the entries that the snapshot covers and that are still in the log, so that they get purged.
    /// A snapshot of an earlier release also `lacks_ids`.
    pub(super) fn recollect(
        &self,
        state: &mut State,
        first: Seq,
        lacks_ids: bool,
    ) -> io::Result<()> {
        const STEP_BYTES: usize = 4 * 1024 * 1024;
        let (end, erasure) = (state.positions.tail(), state.erased.lsn);
        let (mut next, mut tail) = (Lsn(0), first);
        while tail < end || next <= erasure {
            let records = self
                .store
                .records(next, Lsn(i64::MAX.cast_unsigned()), STEP_BYTES)
                .map_err(io::Error::other)?;
            let Some(last) = records.last() else { break };
            next = Lsn(last.lsn.0 + 1);
            for record in records {
                if record.kind == EntryKind::Archived && record.lsn == erasure {
                    state.ages.push_erasure(erasure, tail);
                }
                if record.kind != EntryKind::Append || tail >= end {
                    continue;
                }
                let (from, append) = (tail, decode(&record.payload));
                if lacks_ids {
                    for (batch, ids) in open_all(&append) {
                        state.remember(tail, ids, Owner::of_events(&batch));
                        tail = tail.advanced_by(batch.header().rows);
                    }
                }
                let headers = append.batches.iter().flat_map(|batch| &batch.header);
                tail = headers.fold(from, |tail, header| tail.advanced_by(header.rows));
                let bytes = record.payload.len() as u64;
                state.ages.push(record.lsn, from..tail, bytes);
            }
        }
        Ok(())
    }
}
