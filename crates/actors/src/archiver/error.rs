//! The errors of archiving.

use std::io;

use watershed_lake::LakeError;
use watershed_lake::integrity::OtherOwner;
use watershed_schema::{Seq, ShardId};

use crate::shard::replica::ReadError;

/// A round of archiving did not finish; the next one continues from there.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// A shard cannot be read.
    #[error("reading the log: {0}")]
    Read(#[from] ReadError),
    /// A shard's log did not accept an entry.
    #[error("writing to the log: {0}")]
    Propose(#[from] watershed_cluster::GroupError),
    /// The catalog or the storage failed.
    #[error("lake: {0}")]
    Lake(#[from] LakeError),
    /// Another operation changed the dead letter first.
    #[error("dead letter {0} has changed in the meantime: list the dead letters again")]
    DeadLetterChanged(String),
    /// The background thread failed.
    #[error("encoder thread: {0}")]
    Thread(#[source] io::Error),
    /// The lake's folder is missing or was replaced.
    #[error(transparent)]
    Folder(io::Error),
    /// The lake has another owner.
    #[error(transparent)]
    Owner(#[from] OtherOwner),
    /// The lake has events that the shard does not know.
    #[error(
        "shard {shard}: the lake is ahead of this data folder (position {watermark} in the lake, {staged} in the shard): \
         the folder is an outdated copy or has lost files; use the current folder, or start once with \
         the setting adopt_lake=true to continue after the lake's last event"
    )]
    LakeAhead {
        /// The shard.
        shard: ShardId,
        /// The lake's position.
        watermark: Seq,
        /// The shard's position.
        staged: Seq,
    },
    /// The lake lacks events that were committed to it.
    #[error(
        "shard {shard}: the lake ends at position {watermark}, but events up to {archived} were archived: it was replaced \
         by an empty or older one; put the right lake back, or start once with the setting adopt_lake=true to continue with this one"
    )]
    LakeBehind {
        /// The shard.
        shard: ShardId,
        /// The lake's position.
        watermark: Seq,
        /// The shard's position.
        archived: Seq,
    },
}

impl ArchiveError {
    /// Whether queries might not see events that are accepted now.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Owner(_) | Self::LakeAhead { .. })
    }
}
