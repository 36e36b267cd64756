//! Reading for a consumer that merges the shards, and so chooses which one is read next.

use futures::future::try_join_all;
use watershed_schema::{Seq, ShardId};
use watershed_supervision::boxed;

use super::{Cursor, Step, Subscriber};
use crate::shard::replica::ReadError;

impl Subscriber {
    /// The tails of its shards, as far as this node knows.
    ///
    /// # Errors
    /// [`ReadError::Rerouted`] if the tenant's shards have changed before them.
    #[boxed]
    pub async fn tails(&mut self) -> Result<Vec<Cursor>, ReadError> {
        let (mut tails, mut generation) = (Vec::new(), 0);
        for follow in &self.follows {
            let (shard, now) = (follow.shard.id(), follow.shard.positions());
            generation = now.generation().max(generation);
            tails.push(Cursor {
                shard,
                next: now.tail(),
            });
        }
        if generation > self.generation {
            self.pass_fence(generation).await?;
        }
        Ok(tails)
    }

    /// Waits until [`Self::tails`] cover all parts of each request that has a part in a shard now.
    ///
    /// # Errors
    /// [`ReadError`] when a shard has no leader.
    #[boxed]
    pub async fn complete_requests(&self) -> Result<(), ReadError> {
        self.shards.finish_appends(&self.tenant).await;
        let reads = Vec::from_iter(self.follows.iter().map(|one| one.shard.read_index()));
        try_join_all(reads).await.map(drop)
    }

    /// The next step of one shard; `None` at `end`, or at its tail.
    ///
    /// # Errors
    /// As [`Self::next`].
    #[boxed]
    pub async fn next_of(&mut self, shard: ShardId, end: Seq) -> Result<Option<Step>, ReadError> {
        let Some(index) = self.follows.iter().position(|one| one.shard.id() == shard) else {
            return Ok(None);
        };
        let step = self.step(index, end).await;
        // The consumer keeps several pages, and accounts for them.
        self.memory.shrink(usize::MAX);
        step
    }

    /// Sleeps at the tails until an event may match. Its positions skip the others. It may be dropped.
    ///
    /// # Errors
    /// [`ReadError::Stopped`].
    #[boxed]
    pub async fn wait(&mut self) -> Result<(), ReadError> {
        self.sleep().await?;
        self.passed.clear();
        Ok(())
    }
}
