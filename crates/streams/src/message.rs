//! The messages of a subscription, independent of their encoding.

use watershed_schema::proto::GapReason;
use watershed_schema::{Seq, ShardId};

use crate::error::StreamError;
use crate::matching::Found;

/// The events or rows of one message. With the token of 1024 shards, a message has at most 256 KiB.
/// Only a single event that is larger exceeds this; it is sent alone.
pub const CONTENT_BYTES_MAX: usize = 224 << 10;

/// One message of a subscription.
pub struct Message<E> {
    pub(super) content: Content<E>,
    /// Resumes after this message.
    pub token: Vec<u8>,
}

pub(super) enum Content<E> {
    /// The subscription is set up.
    Subscribed { shards: usize },
    /// The matching events of `[from, to)`, possibly none.
    Events {
        shard: ShardId,
        from: Seq,
        to: Seq,
        events: E,
    },
    /// The events of `[from, to)` are not delivered.
    Gap {
        shard: ShardId,
        from: Seq,
        to: Seq,
        reason: GapReason,
    },
}

/// The encoded events of one message.
pub trait Events: Clone + Send + 'static {
    /// Its size in memory.
    fn bytes(&self) -> usize;

    /// Encodes as many of the first events as fit into a message, and at least one if there is
    /// any. Returns their number.
    ///
    /// # Errors
    /// When a stored event is damaged.
    fn encode(shard: ShardId, found: &[Found]) -> Result<(Self, usize), StreamError>;
}
