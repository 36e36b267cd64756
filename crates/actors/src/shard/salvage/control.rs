//! A control log that is damaged at the start.
//!
//! A lost entry may have revoked a key, so a single node gives none up unless the operator adopts.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message as _;
use watershed_cluster::{Control, ControlView, StateMachine as _};
use watershed_hot::{Damage, End, HotError, Replacement};
use watershed_schema::{EntryKind, Lsn, NodeId, Seq};

use super::{Readable, as_damage, await_copy, verify_log};
use crate::common::storage::Repaired;
use crate::shard::seed::{SeededLog, control_file};

pub(crate) const EVERYTHING_KEPT: &str = "the log was rebuilt, and nothing was lost";

/// The settings that decide about a damaged control log.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    /// Whether the node has a `join` list.
    pub is_member: bool,
    /// The setting `adopt_lake`.
    pub adopts: bool,
    /// Whether it has a lake, and so a copy of the control state.
    pub has_lake: bool,
}

enum Remedy {
    Copy,
    Rebuild { outcome: String },
    TakeFromLake,
    Refuse { loss: String },
}

/// A damaged control log, and what a start does about it.
pub struct DamagedControl {
    file: PathBuf,
    damage: Damage,
    remedy: Remedy,
    /// The state after all readable entries.
    view: Arc<ControlView>,
    end: End,
}

impl DamagedControl {
    /// Examines the control log in a folder of replicas without changing it; `None` if it is whole, or
    /// missing without a trace. That may be a disk that is not mounted.
    ///
    /// # Errors
    /// When it cannot be read for another reason.
    pub fn find(folder: &Path, node: Circumstances) -> Result<Option<Self>, HotError> {
        let file = control_file(folder);
        let is_lost = !file.exists() && file.with_extension("db-wal").exists();
        let damage = match verify_log(&file) {
            Err(error) => as_damage(error, &file, node.adopts)?,
            Ok(()) if is_lost && node.is_member => Damage {
                file: file.clone(),
                reason: "it is missing beside its write-ahead log".to_owned(),
            },
            Ok(()) => return Ok(None),
        };
        let (readable, mut control) = (Readable::open(&file, None)?, Control::default());
        let mut has_start =
            (readable.snapshot.as_ref()).is_some_and(|(_, state)| control.restore(state).is_ok());
        let first = if has_start {
            readable.first_lsn()
        } else {
            Lsn(0)
        };
        let mut lost = readable.end.next_lsn.0.saturating_sub(first.0);
        (readable.salvage).entries(first, Seq::FIRST, |_, record| {
            has_start |= record.lsn == Lsn(0);
            let is_applied = record.kind != EntryKind::Control
                || (control.apply(record.lsn, record.kind, &record.payload)).is_ok();
            lost = lost.saturating_sub(is_applied.into());
            Ok(())
        })?;
        let view = Arc::clone(&control.watch().borrow());
        let is_whole = has_start && lost == 0 && readable.salvage.is_end_noted();
        let loss = match readable.salvage.is_end_noted() {
            true => format!("{lost} of its entries"),
            false => format!("{lost} or more of its entries"),
        };
        let remedy = if view.current_nodes().count() > 1 || node.is_member && !is_whole {
            Remedy::Copy
        } else if is_whole {
            let outcome = EVERYTHING_KEPT.to_owned();
            Remedy::Rebuild { outcome }
        } else if !node.adopts {
            Remedy::Refuse { loss }
        } else if node.has_lake || !has_start {
            Remedy::TakeFromLake
        } else {
            let outcome = format!(
                "the log was rebuilt without {loss}, so check the API keys and stored objects"
            );
            Remedy::Rebuild { outcome }
        };
        Ok(Some(Self {
            file,
            damage,
            remedy,
            view,
            end: readable.end,
        }))
    }

    /// Whether a node does not start with it.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        matches!(self.remedy, Remedy::Refuse { .. })
    }

    /// The damage, and what to do.
    #[must_use]
    pub fn advice(&self) -> String {
        let advice = match &self.remedy {
            Remedy::Copy => "`watershed serve` copies the log from the other nodes".to_owned(),
            Remedy::Rebuild { .. } => "`watershed serve` rebuilds the log".to_owned(),
            Remedy::TakeFromLake => {
                "`watershed serve` takes the control state from the lake".to_owned()
            }
            Remedy::Refuse { loss } => format!(
                "{loss} cannot be read, which may have changed API keys, stored objects or the routing: restore a backup, \
                 or start once with `--set adopt_lake=true`, which keeps the events and takes the rest from the lake's copy, \
                 or without a lake from the readable entries"
            ),
        };
        format!("{}; {advice}", self.damage)
    }

    /// Replaces the log, unless it [is refused](Self::is_refused). A log that waits for a copy reports itself.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn repair(self) -> Result<Option<Repaired>, HotError> {
        let finding = self.damage.to_string();
        let outcome = match self.remedy {
            Remedy::Refuse { .. } => return Ok(None),
            Remedy::Copy => return await_copy(&self.file, &finding).map(|()| None),
            Remedy::Rebuild { outcome } => {
                rebuild_control(&self.file, &self.view, self.end)?;
                outcome
            }
            Remedy::TakeFromLake => {
                watershed_hot::set_aside(&self.file)?;
                "the log was given up, and API keys and stored objects are those of the lake's copy, if it has one".to_owned()
            }
        };
        Ok(Some(Repaired { finding, outcome }))
    }
}

/// Replaces the closed control log of a cluster's only node by a snapshot of `view`. The term goes on,
/// because it fences commits to the lake.
pub(crate) fn rebuild_control(file: &Path, view: &ControlView, end: End) -> Result<(), HotError> {
    let node = view.current_nodes().next().map_or(NodeId(1), |(id, _)| id);
    let (replacement, state) = (Replacement::begin(file)?, view.to_proto().encode_to_vec());
    SeededLog::continued(&replacement.new_file(), node, end, state.into())?.close();
    replacement.finish(None)
}
