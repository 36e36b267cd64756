//! The deletions that a result takes into account, for streams that did not compute it themselves.

use watershed_supervision::boxed;

use super::Subscriber;
use crate::shard::ShardHandle;
use crate::shard::replica::{Erased, ReadError};

/// The last deletion of each shard of a stream.
pub struct Deletions(Vec<(ShardHandle, Erased)>);

impl Subscriber {
    /// Those that its steps take into account.
    #[must_use]
    pub fn deletions(&self) -> Deletions {
        let all = self.follows.iter();
        Deletions(all.map(|one| (one.shard.clone(), one.erased)).collect())
    }
}

impl Deletions {
    /// Whether no later deletion has returned.
    ///
    /// # Errors
    /// [`ReadError`] when a shard has no leader.
    #[boxed]
    pub async fn are_all(&self) -> Result<bool, ReadError> {
        for (shard, known) in &self.0 {
            if shard.erasure().await? > *known {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
