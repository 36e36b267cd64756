//! The snapshot of a compaction becomes the table's, or never will.
//!
//! Outcomes may be unknown: every further attempt looks for the snapshot first. Files are removed only once the table has moved on
//! without it, for then the requirement (main is at the snapshot that was read) can never be met again.

use std::collections::BTreeSet;

use backon::Retryable;
use iceberg::table::Table;
use watershed_schema::Epoch;

use super::files::Written;
use super::live;
use super::replace::Next;
use crate::catalog::commits::Commits;
use crate::table::fence;
use crate::{EventTable, LakeError, Pinned, storage::backoff};

/// The outcome so far.
enum State {
    Applied,
    Overtaken,
    Pending,
}

impl EventTable {
    /// Makes the snapshot the current one. Without an epoch the commit is not fenced.
    pub(crate) async fn publish(
        &self,
        updates: &Commits,
        next: &Next,
        epoch: Option<Epoch>,
        written: &Written,
    ) -> Result<(), LakeError> {
        let mut is_retry = false;
        let attempt = || {
            let is_retry = std::mem::replace(&mut is_retry, true);
            self.try_publish(updates, next, epoch, written, is_retry)
        };
        match attempt
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
        {
            Err(LakeError::Overtaken) => Err(written.remove_after(LakeError::Overtaken).await),
            done => done,
        }
    }

    async fn try_publish(
        &self,
        updates: &Commits,
        next: &Next,
        epoch: Option<Epoch>,
        written: &Written,
        is_retry: bool,
    ) -> Result<(), LakeError> {
        if is_retry {
            let table = self.load().await?;
            match state(&table, next, written).await? {
                State::Applied => return Ok(()),
                State::Overtaken => return Err(LakeError::Overtaken),
                State::Pending => epoch.map_or(Ok(()), |epoch| fence(&table, epoch))?,
            }
        }
        watershed_supervision::fail_point!("lake::before_replace");
        let (requirements, changes) = next.commit();
        updates.update(&next.parent, requirements, changes).await?;
        watershed_supervision::fail_point!("lake::after_replace");
        Ok(())
    }
}

async fn state(table: &Table, next: &Next, written: &Written) -> Result<State, LakeError> {
    let metadata = table.metadata();
    if metadata
        .snapshot_by_id(next.snapshot.snapshot_id())
        .is_some()
    {
        return Ok(State::Applied);
    }
    if metadata.current_snapshot_id() == next.snapshot.parent_snapshot_id() {
        return Ok(State::Pending);
    }
    // It may have been applied and have expired since: then its files are in the snapshots that followed.
    let files: BTreeSet<String> = written.paths().into_iter().collect();
    let pinned = Pinned::current(table.clone(), written.files())?;
    Ok(if live::holding(&pinned, &files).await?.is_empty() {
        State::Overtaken
    } else {
        State::Applied
    })
}
