//! The error of a reservation that does not fit.

use std::time::Duration;

use bytesize::ByteSize;

use crate::Purpose;

/// A reservation does not fit into the budget. It keeps the size that it had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not enough memory for {}: {} needed, {} of {} available; {} or raise the setting memory_budget",
    purpose.as_str(),
    ByteSize(*needed_bytes as u64),
    ByteSize(*available_bytes as u64),
    ByteSize(*share_bytes as u64),
    if self.is_permanent() { "make the request smaller" } else { "retry later" }
)]
pub struct Exhausted {
    /// The kind of work.
    pub purpose: Purpose,
    /// The size that the reservation would have had.
    pub needed_bytes: usize,
    /// The size that it could have had.
    pub available_bytes: usize,
    /// The limit for all work of this kind.
    pub share_bytes: usize,
    /// The time after which the client should retry, with jitter.
    pub retry_after: Duration,
}

impl Exhausted {
    /// Whether the reservation would not fit on an idle node either.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        self.needed_bytes > self.share_bytes
    }
}
