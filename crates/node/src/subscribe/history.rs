//! What a stream wants and the hot tier has no longer: read from the lake, one shard at a time.
//!
//! Meanwhile the other shards wait in the log. What is trimmed there in the meantime is read from the lake, too. Events that
//! the lake refused are in dead letters: a stream is told that it does not get them.

use std::collections::VecDeque;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;
use watershed_actors::{Filter, Node, Step};
use watershed_lake::ShardRows;
use watershed_memory::{Purpose, Reservation};
use watershed_query::{Engine, History, HistoryStep};
use watershed_schema::proto::GapReason;
use watershed_schema::{Column, Seq, ShardId, TenantId};

use super::Streams;
use crate::subscribe::error::StreamError;

/// The compressed events, the open page and the last step of a stream that reads the lake.
const READING_BYTES: usize = 3 << 20;
/// Long enough for the node to disconnect clients that hold memory and do not read.
const MEMORY_WAIT: Duration = Duration::from_secs(10);

/// Reads what lies before the hot tier.
pub(super) struct LakeReader {
    engine: Engine,
    node: Node,
    tenant: TenantId,
    any_of: Vec<(Column, Vec<String>)>,
    /// In a box, as its futures are: most streams never read here.
    reading: Option<Box<Reading>>,
}

/// A shard that is read up to `to`, where its hot tier goes on.
struct Reading {
    shard: ShardId,
    /// Behind what was told.
    from: Seq,
    to: Seq,
    history: Option<History>,
    read: Option<HistoryStep>,
    /// What is in dead letters of it.
    lettered: VecDeque<(Seq, Seq)>,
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

    /// Reads `[from, to)` of a shard next. Letters first: one that is replayed in between is told as a gap, and not passed over.
    pub(super) async fn begin(
        &mut self,
        shard: ShardId,
        from: Seq,
        to: Seq,
    ) -> Result<(), StreamError> {
        let mut memory = self.engine.memory().empty(Purpose::Stream);
        Box::pin(memory.grow_within(READING_BYTES, MEMORY_WAIT)).await?;
        let unreadable = |error: String| {
            StreamError::Unavailable(format!("dead letters of shard {shard}: {error}"))
        };
        let lettered = Box::pin(self.node.lettered(&self.tenant, shard, (from, to)))
            .await
            .map_err(unreadable)?
            .into();
        let rows = ShardRows {
            tenant: self.tenant.clone(),
            shard,
            from,
            to,
            from_us: None,
        };
        let history = Box::pin(self.engine.history(rows, self.any_of.clone())).await?;
        self.reading = Some(Box::new(Reading {
            shard,
            from,
            to,
            history,
            read: None,
            lettered,
            _memory: memory,
        }));
        Ok(())
    }

    /// Whether a shard is being read.
    pub(super) fn is_reading(&self, shard: ShardId) -> bool {
        self.reading
            .as_ref()
            .is_some_and(|reading| reading.shard == shard)
    }

    /// The next step of what is read; `None` when the hot tier goes on. What the lake does not have, either, is a gap.
    pub(super) async fn next(&mut self) -> Result<Option<Step>, StreamError> {
        let Some(reading) = &mut self.reading else {
            return Ok(None);
        };
        loop {
            if let Some(step) = reading.told() {
                return Ok(Some(step));
            }
            reading.read = None;
            if let Some(mut history) = reading.history.take() {
                // A stream that is not polled must not keep its turn at the lake from the others.
                let task = tokio::spawn(async move { (Box::pin(history.next()).await, history) });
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
    /// What was read, up to what is in dead letters; then that.
    fn told(&mut self) -> Option<Step> {
        let (shard, from) = (self.shard, self.from);
        let read = self.read.as_ref().filter(|read| read.to > from)?;
        while self.lettered.front().is_some_and(|(_, to)| *to <= from) {
            self.lettered.pop_front();
        }
        let to = match self.lettered.front() {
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
