//! The recovery of one shard.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use prost::Message as _;
use watershed_cluster::offline::{self, LogEnd};
use watershed_hot::{ScanRequest, Store};
use watershed_lake::integrity::archived_below;
use watershed_schema::proto::{DeadLetter, Staged};
use watershed_schema::{Column, EntryKind, EventBatch, NodeId, Positions, Seq, ShardId};

use super::{Newest, Survivor, Watermarks, copy_log, log, open, set_aside};
use crate::Backlog;
use crate::shard::replica::machine::{Committed, ShardMachine};
use crate::shard::seed::{SeededLog, shard_file};

#[derive(Debug)]
struct StoredShard {
    end: LogEnd,
    positions: Positions,
    dead_letters: Vec<DeadLetter>,
    last_arrival_us: Option<i64>,
}

impl StoredShard {
    fn read(file: &Path) -> io::Result<Self> {
        let store = open(file)?;
        let committed = Arc::new(Committed::new(Backlog::new(u64::MAX)));
        let mut machine = ShardMachine {
            committed: Arc::clone(&committed),
            store: store.clone(),
        };
        let end = offline::replay(&log(store.clone()), &mut machine)?;
        let state = committed.state();
        Ok(Self {
            end,
            positions: state.positions,
            dead_letters: state.dead_letters.to_vec(),
            last_arrival_us: last_arrival_us(&store, state.positions.tail()),
        })
    }
}

fn last_arrival_us(store: &Store, tail: Seq) -> Option<i64> {
    let page = store.scan(&ScanRequest::from(Seq(tail.0 - 1))).ok()?;
    let batch = EventBatch::open(&page.blocks.last()?.batch).ok()?;
    batch.rows().last()?.get(Column::IngestedAt).ok()??.as_int()
}

/// The state from which a shard continues.
#[derive(Debug)]
pub struct ShardPlan {
    /// The shard.
    pub shard: ShardId,
    newest: Option<Newest<StoredShard>>,
    /// The watermark of the shared table, and the highest of any table.
    shared: Seq,
    highest: Seq,
}

impl ShardPlan {
    pub(super) fn new(
        shard: ShardId,
        survivors: &[Survivor],
        lake: &Watermarks,
    ) -> io::Result<Self> {
        let mut logs = Vec::new();
        for survivor in survivors {
            let file = shard_file(&survivor.folder, shard);
            if file.exists() {
                logs.push((survivor, StoredShard::read(&file)?));
            }
        }
        Ok(Self {
            shard,
            newest: Newest::of(logs, |log| &log.end),
            shared: archived_below(&lake.shared, shard),
            highest: archived_below(&lake.highest, shard),
        })
    }

    /// The newest log, unless the lake is ahead of it.
    fn usable(&self) -> Option<&Newest<StoredShard>> {
        self.newest
            .as_ref()
            .filter(|newest| newest.log.positions.tail() >= self.highest)
    }

    /// The node whose replica is used; `None` if the shard continues from the lake.
    #[must_use]
    pub fn source(&self) -> Option<NodeId> {
        Some(self.usable()?.source.node)
    }

    /// The number of the first event that is not kept.
    #[must_use]
    pub fn next_seq(&self) -> Seq {
        self.usable()
            .map_or(self.highest, |newest| newest.log.positions.tail())
    }

    /// Whether every acknowledged event is certain to be kept.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.usable().is_some_and(|newest| newest.is_complete)
    }

    /// The arrival time of the last event of the newest surviving replica.
    #[must_use]
    pub fn last_arrival_us(&self) -> Option<i64> {
        self.newest.as_ref()?.log.last_arrival_us
    }

    /// The events of an interrupted commit of which no survivor knows the files. They are kept only
    /// in the tenants' own tables that the commit reached.
    #[must_use]
    pub fn partly_archived(&self) -> Range<Seq> {
        self.usable().map_or(self.shared, |newest| {
            newest.log.positions.staged().max(self.shared)
        })..self.highest
    }

    pub(super) async fn execute(&self, target: &Survivor) -> io::Result<()> {
        let file = shard_file(&target.folder, self.shard);
        let Some(newest) = self.usable() else {
            let dead_letters = self
                .newest
                .as_ref()
                .map(|newest| newest.log.dead_letters.clone());
            set_aside(&file)?;
            return SeededLog::shard(
                &file,
                target.node,
                self.shared,
                Seq::FIRST,
                self.highest,
                dead_letters.unwrap_or_default(),
                None,
            )
            .map(drop)
            .map_err(io::Error::other);
        };
        copy_log(&shard_file(&newest.source.folder, self.shard), &file)?;
        let in_lake = [
            newest.log.positions.staged()..self.shared,
            self.partly_archived(),
        ];
        let entries = in_lake
            .into_iter()
            .filter(|range| !range.is_empty())
            .map(|range| {
                let staged = Staged {
                    from_seq_inclusive: range.start.0,
                    to_seq_exclusive: range.end.0,
                    ..Staged::default()
                };
                (EntryKind::Staged, staged.encode_to_vec().into())
            });
        offline::force_sole_voter(
            &log(open(&file)?),
            &newest.log.end,
            target.node,
            entries.collect(),
        )
        .await
    }
}
