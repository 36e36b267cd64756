//! The messages of a subscription.

use bytes::Bytes;

use crate::{Event, GapReason};

/// Matching events of one shard, or a gap.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The shard.
    pub shard: u32,
    /// With their seqs, in order; shared parts are merged in.
    pub events: Vec<(u64, Event)>,
    /// Events that are not delivered.
    pub lost: Option<Lost>,
    /// Resumes after this item; `Start::Token(token).to_string()` is its text form.
    pub resume_token: Bytes,
}

/// Seqs of a shard that are not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The sequence numbers.
    pub seqs: std::ops::Range<u64>,
    /// The cause.
    pub reason: GapReason,
}
