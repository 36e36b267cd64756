//! The recovery of one shard.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message as _;
use watershed_cluster::offline::{self, LogEnd};
use watershed_hot::{ScanRequest, Store};
use watershed_lake::integrity::archived_below;
use watershed_schema::proto::{DeadLetter, Staged};
use watershed_schema::{Column, EntryKind, EventBatch, NodeId, Positions, Seq, ShardId};

use super::{Newest, Survivor, Watermarks, copy_log, is_damaged, log, open, set_aside};
use crate::Backlog;
use crate::shard::replica::machine::{Committed, ShardMachine};
use crate::shard::salvage::{LakeEnd, Remains};
use crate::shard::seed::{SeededLog, ShardStart, shard_file};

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

/// A damaged log.
#[derive(Debug)]
struct Damaged {
    node: NodeId,
    file: PathBuf,
    /// The position that it would reach without its holes.
    reach: Seq,
    first_missing: Seq,
}

impl Damaged {
    fn read(node: NodeId, file: PathBuf, watermark: Seq) -> io::Result<Self> {
        let remains = Remains::read(&file).map_err(io::Error::other)?;
        let (end, hole) = (remains.next_seq(), remains.holes(watermark).next());
        Ok(Self {
            node,
            file,
            reach: Seq(end.0 - remains.unreadable_events(watermark)),
            first_missing: hole.map_or(end, |hole| hole.start),
        })
    }
}

/// The state from which a shard continues.
#[derive(Debug)]
pub struct ShardPlan {
    /// The shard.
    pub shard: ShardId,
    newest: Option<Newest<StoredShard>>,
    /// Set if it has more than the newest whole log.
    damaged: Option<Damaged>,
    /// The watermark of the shared table, and the highest of any table.
    shared: Seq,
    highest: Seq,
    written_us: i64,
}

impl ShardPlan {
    pub(super) fn new(
        shard: ShardId,
        survivors: &[Survivor],
        lake: &Watermarks,
    ) -> io::Result<Self> {
        let (mut logs, mut damaged_files) = (Vec::new(), Vec::new());
        for survivor in survivors {
            let file = shard_file(&survivor.folder, shard);
            if is_damaged(&file) {
                damaged_files.push((survivor.node, file));
                continue;
            }
            let log = file
                .exists()
                .then(|| StoredShard::read(&file))
                .transpose()?;
            if log.as_ref().is_none_or(|log| log.end.replaces_damaged) {
                damaged_files.extend(watershed_hot::kept(&file).map(|kept| (survivor.node, kept)));
            }
            logs.extend(log.map(|log| (survivor, log)));
        }
        let mut plan = Self {
            shard,
            newest: Newest::of(logs, |log| &log.end),
            damaged: None,
            shared: archived_below(&lake.shared, shard),
            highest: archived_below(&lake.highest, shard),
            written_us: lake.written_us,
        };
        if !plan.is_complete() {
            let mut reach = plan.next_seq();
            for (node, file) in damaged_files {
                let damaged = Damaged::read(node, file, plan.shared)?;
                if damaged.reach > reach {
                    (reach, plan.damaged) = (damaged.reach, Some(damaged));
                }
            }
        }
        Ok(plan)
    }

    /// The newest whole log, unless the lake or a damaged one is ahead of it.
    fn usable(&self) -> Option<&Newest<StoredShard>> {
        self.newest
            .as_ref()
            .filter(|newest| self.damaged.is_none() && newest.log.positions.tail() >= self.highest)
    }

    /// The node whose replica is used; `None` if the shard continues from the lake.
    #[must_use]
    pub fn source(&self) -> Option<NodeId> {
        let damaged = self.damaged.as_ref().map(|damaged| damaged.node);
        damaged.or_else(|| Some(self.usable()?.source.node))
    }

    /// The number of the first event that is not kept.
    #[must_use]
    pub fn next_seq(&self) -> Seq {
        match (&self.damaged, self.usable()) {
            (Some(damaged), _) => damaged.first_missing,
            (None, Some(newest)) => newest.log.positions.tail(),
            (None, None) => self.highest,
        }
    }

    /// Whether every acknowledged event is certain to be kept.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.usable().is_some_and(|newest| newest.is_complete)
    }

    /// The arrival time of the last event of the newest surviving replica.
    #[must_use]
    pub fn last_arrival_us(&self) -> Option<i64> {
        let newest = self.newest.as_ref().filter(|_| self.damaged.is_none());
        newest?.log.last_arrival_us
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
        if let Some(damaged) = &self.damaged {
            if damaged.file != file {
                set_aside(&file)?;
            }
            let lake = LakeEnd {
                shared: self.shared,
                highest: self.highest,
                written_us: self.written_us,
                is_adopted: true,
            };
            let rebuilt = Remains::rebuild(&damaged.file, &file, target.node, Some(lake));
            return rebuilt.map(drop).map_err(io::Error::other);
        }
        let Some(newest) = self.usable() else {
            let dead_letters = self
                .newest
                .as_ref()
                .map(|newest| newest.log.dead_letters.clone());
            set_aside(&file)?;
            return SeededLog::shard(
                &file,
                target.node,
                ShardStart {
                    archived: self.shared,
                    expired: Seq::FIRST,
                    next_seq: self.highest,
                    arrived_us: self.written_us,
                },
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
