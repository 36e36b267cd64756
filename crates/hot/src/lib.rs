//! The hot tier of one shard replica: its log in one SQLite file, with scans and trimming.
//!
//! A write that was reported as done is on disk, and an event's sequence number depends only on the log
//! before it. Damage is an error that names the file; it never shortens the log silently.
//!
//! This crate does not depend on other shards, the network, actors or tokio.

mod check;
mod end;
mod entry;
mod error;
mod file;
mod inspect;
mod lost;
mod meta;
mod outline;
mod reader;
mod replace;
mod salvage;
mod scan;
mod space;
mod store;
mod truncate;
mod wal;
mod writer;

pub use end::End;
pub use error::{Damage, HotError};
pub use file::{available_bytes, inode};
pub use inspect::{Summary, inspect, read_meta, verify};
pub use lost::{is_lost, lost_batch};
pub use outline::Outline;
pub use replace::{
    Replacement, finish_replacements, forget_end, kept, remove, remove_kept, set_aside,
};
pub use salvage::Salvage;
pub use scan::{Block, ScanPage, ScanRequest};
pub use store::{Options, Stats, Store};
pub use writer::{Base, Done};
