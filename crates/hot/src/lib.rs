//! The hot tier of one shard replica: its log in one SQLite file, with scans and trimming.
//!
//! A write that was reported as done is on disk, and an event's sequence number depends only on the log
//! before it.
//!
//! This crate does not depend on other shards, the network, actors or tokio.

mod entry;
mod error;
mod file;
mod inspect;
mod meta;
mod outline;
mod reader;
mod scan;
mod space;
mod store;
mod truncate;
mod writer;

pub use error::HotError;
pub use file::{available_bytes, inode};
pub use inspect::{Summary, inspect, read_meta, verify};
pub use outline::Outline;
pub use scan::{Block, ScanPage, ScanRequest};
pub use store::{Options, Stats, Store};
pub use writer::{Base, Done};
