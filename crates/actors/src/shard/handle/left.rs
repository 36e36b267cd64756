//! A shard as the queries of a tenant see it that has left it.
//!
//! Once the log has none of the tenant's events, only a deletion or retention can change them. Both
//! are also recorded in the tenant's present shards, so a query need not ask this one.

use std::ops::Range;
use std::sync::atomic::Ordering;

use watershed_schema::Seq;
use watershed_supervision::boxed;

use super::ShardHandle;
use crate::shard::replica::{Erased, ReadError};

impl ShardHandle {
    /// The part of the log that a query must read, for a tenant that has left at this generation or not.
    ///
    /// # Errors
    /// [`ReadError::NoLeader`], unless this node knows that the part is empty.
    #[boxed]
    pub async fn hot_range(&self, left_at: Option<u64>) -> Result<Range<Seq>, ReadError> {
        let emptied = &self.fences.emptied_generation;
        if let Some(generation) = left_at.filter(|at| *at <= emptied.load(Ordering::Acquire)) {
            let end = self.start_of(generation).await?;
            return Ok(end..end);
        }
        let now = self.read_index().await?;
        // A dead letter may still be replayed, which only this shard would report.
        if let Some(generation) = left_at
            && let Ok(end) = self.start_of(generation).await
            && end <= now.trimmed()
            && let Ok(dead_letters) = self.dead_letters().await
            && dead_letters
                .iter()
                .all(|one| one.from_seq_inclusive >= end.0)
        {
            // The next query loads the table, which then has all changes up to now.
            self.note_lake_change(None, Erased::default());
            emptied.fetch_max(generation, Ordering::Release);
        }
        Ok(now.trimmed()..now.tail())
    }
}
