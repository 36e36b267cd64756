//! Backup, restore, and the recovery of a cluster that lost its quorum.
//!
//! A backup is logical: the control state, one snapshot of the lake, and each shard's events from
//! that snapshot's watermark to the shard's end. Every event is therefore in it exactly once, and it
//! depends neither on Raft positions nor on the number of nodes. Any node streams it; the client
//! stores it. Files are immutable and named by a key, so later backups send only new ones.

mod create;
mod export;
mod manifest;
mod recovery;
mod repository;
mod restore;
mod retention;

pub use create::{BackupOptions, Created, create, list};
pub use export::{Chunks, Exporter};
pub use manifest::Summary;
pub use recovery::Recovery;
pub use restore::{RestoreOptions, Restored, restore};
