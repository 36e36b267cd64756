//! Reads the logs of stopped nodes, and rebuilds a cluster of one node from them.
//!
//! For each group, recovery takes the log that would win an election and makes one node its only
//! voter. A log may be behind the lake. It is then moved up to the lake's watermark, because queries
//! would skip new events with lower numbers. A damaged log of a shard is used if more of its events
//! can be read than any whole one has.

mod shard;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use prost::Message as _;
use watershed_cluster::offline::{self, LogEnd};
use watershed_cluster::{Control, ControlView};
use watershed_hot::{HotError, Options, Store, Summary};
use watershed_lake::Watermark;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{
    AssignShard, ControlCommand, NodeState, SetNodeState, ShardSnapshot, SwapTable,
};
use watershed_schema::{EntryKind, NodeId, Seq, ShardId};
use watershed_supervision::boxed;

pub use shard::ShardPlan;

use crate::shard::raft_store::{Disk, GroupStore};
use crate::shard::salvage::verify_log;
use crate::shard::seed::{control_file, shard_file};

/// A stored control log, including entries that may not be committed.
#[derive(Debug, Default)]
pub struct StoredControl {
    /// Members and placement.
    pub view: Arc<ControlView>,
    /// The end of the log.
    pub end: LogEnd,
}

impl StoredControl {
    /// Reads the control log in a folder of replicas; empty if there is none.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let file = control_file(folder);
        if !file.exists() {
            return Ok(Self::default());
        }
        let mut control = Control::default();
        let end = offline::replay(&log(open(&file)?), &mut control)?;
        let view = Arc::clone(&control.watch().borrow());
        Ok(Self { view, end })
    }
}

fn is_damaged(file: &Path) -> bool {
    matches!(verify_log(file), Err(HotError::Damaged(_)))
}

fn snapshot_state(file: &Path) -> io::Result<Option<bytes::Bytes>> {
    offline::snapshot_state(|key| watershed_hot::read_meta(file, key).map_err(io::Error::other))
}

/// Like [`watershed_hot::inspect`], but events that retention has deleted do not count as archived.
///
/// # Errors
/// When the file is damaged or is not a shard file.
pub fn inspect_shard(file: &Path) -> Result<Option<Summary>, HotError> {
    let mut summary = watershed_hot::inspect(file)?;
    if let Some(summary) = summary.as_mut().filter(|one| one.archived > Seq::FIRST)
        && let Ok(Some(state)) = snapshot_state(file)
        && ShardSnapshot::decode(state).is_ok_and(|state| summary.archived.0 <= state.expired_seq)
    {
        summary.archived = Seq::FIRST;
    }
    Ok(summary)
}

/// A node whose data still exists.
#[derive(Clone, Debug)]
pub struct Survivor {
    /// Its number.
    pub node: NodeId,
    /// The folder of its replicas.
    pub folder: PathBuf,
}

/// The progress of the lake.
#[derive(Debug, Default)]
pub struct Watermarks {
    /// Of the shared table, which is committed last.
    pub shared: Watermark,
    /// The highest of any table.
    pub highest: Watermark,
    /// The time of the last commit.
    pub written_us: i64,
}

/// The logs that a recovery continues from.
#[derive(Debug)]
pub struct Plan {
    target: Survivor,
    control_source: Survivor,
    /// The newest control log.
    pub control: StoredControl,
    /// Whether it is certain to hold every committed entry.
    pub is_control_complete: bool,
    /// The plan for each shard.
    pub shards: Vec<ShardPlan>,
}

impl Plan {
    /// Examines the folders without changing them. The first survivor is the one that continues.
    ///
    /// # Errors
    /// When a file cannot be read, or the first survivor is not a member.
    pub fn new(survivors: &[Survivor], lake: &Watermarks) -> io::Result<Self> {
        let logs = survivors
            .iter()
            .filter(|survivor| !is_damaged(&control_file(&survivor.folder)))
            .map(|survivor| Ok((survivor, StoredControl::read(&survivor.folder)?)))
            .collect::<io::Result<_>>()?;
        let newest = Newest::of(logs, |log| &log.end).ok_or_else(|| {
            io::Error::other("none of the folders has a control log that is not damaged")
        })?;
        let (target, view) = (survivors[0].clone(), &newest.log.view);
        if view
            .nodes
            .get(&target.node)
            .is_none_or(|node| node.state == NodeState::Removed)
        {
            return Err(io::Error::other(format!(
                "node {} is not a member any more; name another folder first",
                target.node
            )));
        }
        let shards = (0..view.routing.shards()).map(ShardId);
        Ok(Self {
            shards: shards
                .map(|shard| ShardPlan::new(shard, survivors, lake))
                .collect::<io::Result<_>>()?,
            target,
            control_source: newest.source,
            is_control_complete: newest.is_complete,
            control: newest.log,
        })
    }

    /// The members that the recovery removes.
    #[must_use]
    pub fn removed(&self) -> Vec<NodeId> {
        let nodes = self.control.view.nodes.iter();
        nodes
            .filter(|(id, node)| **id != self.target.node && node.state != NodeState::Removed)
            .map(|(id, _)| *id)
            .collect()
    }

    /// Rewrites the first survivor's folder. After an interruption, a new plan completes the work.
    ///
    /// # Errors
    /// When a file cannot be written.
    #[boxed]
    pub async fn execute(&self) -> io::Result<()> {
        let me = self.target.node;
        let set_state = |node: NodeId, state: NodeState| {
            Command::SetNodeState(SetNodeState {
                node: node.0,
                state: state.into(),
            })
        };
        let mut commands = vec![set_state(me, NodeState::Active)];
        commands.extend(
            self.removed()
                .into_iter()
                .map(|node| set_state(node, NodeState::Removed)),
        );
        // This log may lack the last commits, so the tables are looked for in the warehouse again.
        commands.extend(self.control.view.tables.iter().map(|(folder, location)| {
            Command::SwapTable(SwapTable {
                folder: folder.clone(),
                expected: location.clone(),
                location: String::new(),
            })
        }));
        for shard in &self.shards {
            shard.execute(&self.target).await?;
        }
        let all = (0..).map(ShardId).take(self.control.view.shards.len());
        for shard in all.clone().skip(self.shards.len()) {
            // Not in use yet, so it is founded again.
            set_aside(&shard_file(&self.target.folder, shard))?;
        }
        commands.extend(all.map(|shard| {
            Command::Assign(AssignShard {
                shard: shard.0.into(),
                nodes: vec![me.0],
            })
        }));
        let entries = commands
            .into_iter()
            .map(|command| {
                (
                    EntryKind::Control,
                    ControlCommand {
                        command: Some(command),
                    }
                    .encode_to_vec()
                    .into(),
                )
            })
            .collect();
        let file = control_file(&self.target.folder);
        copy_log(&control_file(&self.control_source.folder), &file)?;
        offline::force_sole_voter(&log(open(&file)?), &self.control.end, me, entries).await?;
        fs::File::open(&self.target.folder)?.sync_all()
    }
}

/// The newest surviving log of a group.
#[derive(Debug)]
struct Newest<T> {
    source: Survivor,
    log: T,
    /// Whether every majority includes a survivor.
    is_complete: bool,
}

impl<T> Newest<T> {
    fn of(mut logs: Vec<(&Survivor, T)>, end: fn(&T) -> &LogEnd) -> Option<Self> {
        logs.retain(|(_, log)| end(log).last.is_some());
        let holders: Vec<_> = logs
            .iter()
            .filter(|(_, log)| !end(log).is_catching_up)
            .map(|(survivor, _)| survivor.node)
            .collect();
        let (source, log) = logs
            .into_iter()
            .rev()
            .max_by_key(|(_, log)| end(log).last)?;
        let voters = &end(&log).voters;
        let surviving = holders.iter().filter(|node| voters.contains(node)).count();
        Some(Self {
            source: source.clone(),
            is_complete: surviving > 0 && surviving * 2 >= voters.len(),
            log,
        })
    }
}

fn with_suffix(file: &Path, suffix: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Renames a closed database with its side files.
fn rename_log(from: &Path, to: &Path) -> io::Result<()> {
    for suffix in ["-shm", "-wal", ""] {
        if with_suffix(from, suffix).exists() {
            fs::rename(with_suffix(from, suffix), with_suffix(to, suffix))?;
        }
    }
    Ok(())
}

fn set_aside(file: &Path) -> io::Result<()> {
    watershed_hot::forget_end(file)?;
    rename_log(file, &with_suffix(file, ".before-recovery"))
}

fn copy_log(from: &Path, to: &Path) -> io::Result<()> {
    if from == to {
        return Ok(());
    }
    let copy = with_suffix(to, ".copy");
    for suffix in ["", "-wal"] {
        if with_suffix(from, suffix).exists() {
            fs::copy(with_suffix(from, suffix), with_suffix(&copy, suffix))?;
            fs::File::open(with_suffix(&copy, suffix))?.sync_all()?;
        }
    }
    set_aside(to)?;
    rename_log(&copy, to)
}

fn open(file: &Path) -> io::Result<Store> {
    Store::open(file, Options::default())
        .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))
}

fn log(store: Store) -> GroupStore {
    GroupStore(Disk::new(store))
}
