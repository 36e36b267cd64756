//! Reads events that have left the hot tier from the lake, one shard at a time.
//!
//! The other shards wait in the log, and events that are trimmed there meanwhile are read from the
//! lake too. Events in dead letters are reported as a gap.

use std::collections::VecDeque;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;
use watershed_actors::{Filter, Node, Step};
use watershed_lake::ShardRows;
use watershed_memory::{Purpose, Reservation};
use watershed_query::{Engine, History, HistoryStep};
use watershed_schema::proto::GapReason;
use watershed_schema::{Column, Seq, ShardId, TenantId};

use crate::Streams;
use crate::error::StreamError;

/// The compressed events, the open page and the last step of a stream that reads the lake.
const READING_BYTES: usize = 3 << 20;
/// Long enough for the node to disconnect clients that hold memory and do not read.
const MEMORY_WAIT: Duration = Duration::from_secs(10);

/// Reads the events before the hot tier.
pub(super) struct LakeReader {
    engine: Engine,
    node: Node,
    tenant: TenantId,
    any_of: Vec<(Column, Vec<String>)>,
    /// Boxed, like its futures, because most streams never read the lake.
    reading: Option<Box<Reading>>,
}

/// A shard that is read up to `to`, where its hot tier goes on.
struct Reading {
    shard: ShardId,
    /// The position after the last step.
    from: Seq,
    to: Seq,
    history: Option<History>,
    read: Option<HistoryStep>,
    /// The ranges that are in dead letters.
    dead_ranges: VecDeque<(Seq, Seq)>,
    _memory: Reservation,
}

impl LakeReader {
    pub(super) fn new(streams: &Streams, tenant: &TenantId, filter: &Filter) -> Self {
        let any_of = filter
            .lists()
            .map(|(column, values)| (column, values.iter().cloned().collect()))
            .collect();
        let (engine, node) = (streams.engine.clone(), streams.node.clone());
        Self {
            engine,
            node,
            tenant: tenant.clone(),
            any_of,
            reading: None,
        }
    }

    /// Starts reading `[from, to)` of a shard. Dead letters are listed first, so that one that is
    /// replayed meanwhile becomes a gap and is not skipped silently.
    pub(super) async fn begin(
        &mut self,
        shard: ShardId,
        from: Seq,
        to: Seq,
    ) -> Result<(), StreamError> {
        let mut memory = self.engine.memory().empty(Purpose::Stream);
        Box::pin(memory.grow_within(READING_BYTES, MEMORY_WAIT)).await?;
        let unreadable =
            |error| StreamError::Unavailable(format!("dead letters of shard {shard}: {error}"));
        let dead_ranges = Box::pin(self.node.dead_letter_ranges(&self.tenant, shard, from, to))
            .await
            .map_err(unreadable)?
            .into();
        if let Some(handle) = self.node.shards().get(usize::from(shard.0)) {
            // Reports the deletions and replays that the lake's snapshot must have.
            Box::pin(handle.read_index()).await?;
        }
        let rows = ShardRows {
            tenant: self.tenant.clone(),
            shard,
            from,
            to,
            from_us: None,
        };
        let history = self.engine.history(rows, self.any_of.clone()).await?;
        self.reading = Some(Box::new(Reading {
            shard,
            from,
            to,
            history,
            read: None,
            dead_ranges,
            _memory: memory,
        }));
        Ok(())
    }

    /// Whether a shard is being read.
    pub(super) fn is_reading(&self, shard: ShardId) -> bool {
        self.reading
            .as_ref()
            .is_some_and(|reading| reading.shard == shard && reading.from < reading.to)
    }

    /// Whether the last step was the end of a range of this shard.
    pub(super) fn has_finished(&self, shard: ShardId) -> bool {
        let reading = self.reading.as_ref();
        reading.is_some_and(|reading| reading.shard == shard && reading.from >= reading.to)
    }

    /// Discards the snapshot and the events that it holds of a shard.
    pub(super) fn discard(&mut self, shard: ShardId) {
        self.reading.take_if(|reading| reading.shard == shard);
    }

    /// The next step, or `None` when the hot tier takes over. Events that the lake lacks are a gap.
    pub(super) async fn next(&mut self) -> Result<Option<Step>, StreamError> {
        let Some(reading) = &mut self.reading else {
            return Ok(None);
        };
        loop {
            if let Some(step) = reading.step() {
                return Ok(Some(step));
            }
            reading.read = None;
            if let Some(mut history) = reading.history.take() {
                // A stream that is not polled must not keep its turn at the lake from the others.
                let task = tokio::spawn(async move { (history.next_step().await, history) });
                let (read, history) = AbortOnDropHandle::new(task)
                    .await
                    .map_err(|error| StreamError::Unavailable(error.to_string()))?;
                (reading.read, reading.history) = (read?, Some(history));
            }
            if reading.read.is_none() {
                break;
            }
        }
        let Reading {
            shard, from, to, ..
        } = **reading;
        self.reading = None;
        if from < to {
            tracing::warn!(%shard, %from, %to, "events are in neither tier");
            return Ok(Some(Step::Gap {
                shard,
                from,
                to,
                reason: GapReason::Lost,
            }));
        }
        Ok(None)
    }
}

impl Reading {
    /// The events that were read up to the next dead letter, then its gap.
    fn step(&mut self) -> Option<Step> {
        let (shard, from) = (self.shard, self.from);
        let read = self.read.as_ref().filter(|read| read.to > from)?;
        while self.dead_ranges.front().is_some_and(|(_, to)| *to <= from) {
            self.dead_ranges.pop_front();
        }
        let to = match self.dead_ranges.front() {
            Some((begin, to)) if *begin <= from => {
                self.from = *to;
                return Some(Step::Gap {
                    shard,
                    from,
                    to: *to,
                    reason: GapReason::DeadLetter,
                });
            }
            Some((begin, _)) => read.to.min(*begin),
            None => read.to,
        };
        self.from = to;
        Some(Step::Events {
            shard,
            from,
            to,
            blocks: read.blocks.clone(),
        })
    }
}
