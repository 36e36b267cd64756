//! Backup, restore, and the recovery of a cluster that lost its quorum.
//!
//! A backup is logical: the control state, one snapshot of the lake, and each shard's events from
//! that snapshot's watermark to the shard's end. Every event is therefore in it exactly once, and it
//! depends neither on Raft positions nor on the number of nodes. Any node streams it; the client
//! stores it. Files are immutable and named by a key, so later backups send only new ones.
//!
//! The lake also has a copy of the control state, so that it can be restored without a backup.

mod adoption;
mod control_copy;
mod copier;
mod create;
mod export;
mod founder;
mod manifest;
mod recovery;
mod repository;
mod restore;
mod retention;

pub use adoption::Adoption;
pub use copier::Copier;
pub use create::{BackupOptions, Created, create, list};
pub use export::{Chunks, Exporter};
pub use manifest::Summary;
pub use recovery::Recovery;
pub use restore::{
    RestoreOptions, Restored, RestoredFiles, RestoredFromLake, restore, restore_files,
    restore_from_lake,
};
