//! The events of one shard that a live query has read ahead.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use watershed_schema::{Column, EventBatch, Projection, Seq, ShardId, Walk};

use super::place::ResumePoint;
use super::time::EventTime;
use crate::StreamError;
use crate::history::LakeReader;
use crate::matching::Found;

/// A shard is read ahead by so many positions or bytes, because concurrent requests overtake each other.
const AHEAD_POSITIONS: u64 = 20_000;
const AHEAD_BYTES: usize = 2 << 20;

pub(super) struct Queue {
    pub(super) shard: ShardId,
    pub(super) lake: LakeReader,
    pub(super) point: ResumePoint,
    /// The position after all that was read, and the one up to which that goes on for now.
    pub(super) read: Seq,
    pub(super) end: Seq,
    /// A request with a part before this position is complete.
    pub(super) complete: Seq,
    /// Positions that are not delivered, and not counted yet.
    pub(super) gaps: VecDeque<Range<Seq>>,
    events: VecDeque<Event>,
    bytes: usize,
}

pub(super) struct Event {
    pub(super) shard: ShardId,
    pub(super) seq: Seq,
    pub(super) batch: Arc<EventBatch>,
    pub(super) row: usize,
    pub(super) at_us: i64,
    pub(super) arrival_us: i64,
    /// With its share of the batch.
    bytes: usize,
}

impl Queue {
    pub(super) fn new(shard: ShardId, from: Seq, lake: LakeReader, point: ResumePoint) -> Self {
        Self {
            shard,
            lake,
            point,
            read: from,
            end: from,
            complete: from,
            gaps: VecDeque::new(),
            events: VecDeque::new(),
            bytes: 0,
        }
    }

    pub(super) fn push(
        &mut self,
        found: &[Found],
        time: &mut EventTime,
    ) -> Result<(), StreamError> {
        let columns = Projection::new(&[Column::Timestamp, Column::IngestedAt]);
        for Found {
            first,
            batch,
            wanted,
        } in found
        {
            let bytes = size_of::<Event>() + batch.body().len() / wanted.len();
            let mut walk = Walk::default();
            for &row in wanted {
                let (seq, mut times) = (Seq(first.0 + row as u64), [None; 2]);
                (batch.row(row))
                    .visit_next(&columns, &mut walk, |at, it| times[at] = it.as_int())?;
                let at_us = times[0].unwrap_or(i64::MIN);
                let arrival_us = times[1].unwrap_or(at_us);
                time.queue(at_us, arrival_us, seq < self.complete);
                self.bytes += bytes;
                self.events.push_back(Event {
                    shard: self.shard,
                    seq,
                    batch: Arc::clone(batch),
                    row,
                    at_us,
                    arrival_us,
                    bytes,
                });
            }
        }
        Ok(())
    }

    pub(super) fn first(&self) -> Option<&Event> {
        self.events.front()
    }

    pub(super) fn pop(&mut self) -> Option<Event> {
        let event = self.events.pop_front()?;
        self.bytes -= event.bytes;
        if self.events.is_empty() {
            self.events.shrink_to_fit();
        }
        Some(event)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The position before which all events were taken.
    pub(super) fn taken(&self) -> Seq {
        self.first().map_or(self.read, |event| event.seq)
    }

    /// Whether it must be read further before any event is taken.
    pub(super) fn is_short(&self) -> bool {
        self.read < self.end
            && self.read.0 - self.taken().0 < AHEAD_POSITIONS
            && self.bytes < AHEAD_BYTES
    }

    /// The positions that were lost before [`Self::taken`], since the last call.
    pub(super) fn take_lost(&mut self) -> u64 {
        let passed = self.gaps.partition_point(|gap| gap.end <= self.taken());
        let gaps = self.gaps.drain(..passed);
        gaps.map(|gap| self.point.lost(&gap)).sum()
    }
}
