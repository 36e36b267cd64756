//! Commits staged files exactly once: to per-tenant tables first, then to the shared table.
//!
//! The shared table is committed even without a file, because its watermark alone trims the hot
//! tier. An outcome may be unknown, so every attempt looks for its commit id first, and
//! iceberg-rust's own retries are off. Files that were joined into others are deleted after the
//! commit; the watermark prevents them from being committed again.

pub(crate) mod dead_letters;
pub(crate) mod fence;
mod own;
pub(crate) mod replay;
pub(crate) mod staged;

use std::collections::{BTreeMap, HashMap};

use backon::Retryable;
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction, Transaction};
use uuid::Uuid;
use watershed_schema::{Epoch, Seq, ShardId};
use watershed_supervision::boxed;

use crate::maintenance::compact::{Joined, joined};
use crate::maintenance::expire::gone;
use crate::table::{COMMIT_ID, EPOCH, EventTable, WATERMARK, fence, fit, watermark_of};
use crate::{Lake, LakeError, Pinned, Staged, StagedFile, Watermark, storage::backoff};

/// The files of `[from_seq, to_seq)` of a shard.
#[derive(Clone, Debug)]
pub struct StagedRange {
    /// The shard.
    pub shard: ShardId,
    /// First sequence number.
    pub from_seq: Seq,
    /// First sequence number after it.
    pub to_seq: Seq,
    /// All files of the range.
    pub files: Staged,
}

/// A request to commit. Each `commit_id` is applied once.
#[derive(Clone, Debug)]
pub struct CommitRequest {
    /// Ranges; those of one shard in order, and for the same tables ([`steps`]).
    pub ranges: Vec<StagedRange>,
    /// Files of rows below the watermark that were refused before ([`Lake::replay`]).
    pub replayed: Staged,
    /// Epoch of the committer.
    pub epoch: Epoch,
    /// Name of this commit.
    pub commit_id: Uuid,
}

/// The shared table's snapshot that holds the rows; `None` when it has since expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// Its id.
    pub snapshot_id: Option<i64>,
}

/// Parts ranges into what may be committed together, in order: within one commit a shard's ranges are for the same tables.
///
/// Readers expect everything below a table's watermark in the lake. If one commit had a range for
/// the shared table followed by one for a per-tenant table, that table's watermark would cover the
/// first range too early.
#[must_use]
pub fn steps(ranges: Vec<StagedRange>) -> Vec<Vec<StagedRange>> {
    let (mut steps, mut last) = (Vec::new(), BTreeMap::<ShardId, (usize, Vec<String>)>::new());
    for range in ranges {
        let tables: Vec<String> = range.files.own.keys().cloned().collect();
        let step = match last.get(&range.shard) {
            Some((step, before)) if *before == tables => *step,
            Some((step, _)) => step + 1,
            None => 0,
        };
        last.insert(range.shard, (step, tables));
        if steps.len() <= step {
            steps.resize_with(step + 1, Vec::new);
        }
        steps[step].push(range);
    }
    steps
}

impl Lake {
    /// Makes the ranges visible together with the new watermark.
    ///
    /// # Errors
    /// [`LakeError::Fenced`], [`LakeError::NotContiguous`] and [`LakeError::Mixed`] are final. [`LakeError::Iceberg`] means
    /// unknown: come again with the same `commit_id`.
    #[boxed]
    pub async fn commit(&self, request: &CommitRequest) -> Result<Committed, LakeError> {
        self.commit_on(None, request).await
    }

    /// The same, with the first attempt on the shared table as it was `loaded`.
    ///
    /// # Errors
    /// As [`Lake::commit`].
    #[boxed]
    pub async fn commit_on(
        &self,
        mut loaded: Option<Pinned>,
        request: &CommitRequest,
    ) -> Result<Committed, LakeError> {
        unmixed(&request.ranges)?;
        (|| self.attempt(loaded.take(), request))
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await
    }

    async fn attempt(
        &self,
        loaded: Option<Pinned>,
        request: &CommitRequest,
    ) -> Result<Committed, LakeError> {
        self.prepare().await?;
        let mut shared = match loaded {
            Some(pinned) => pinned.table,
            None => self.shared.load().await?,
        };
        if let Some(done) = applied(&shared, request.commit_id) {
            return Ok(done);
        }
        if self.fence_all(&shared, request.epoch).await? {
            shared = self.shared.load().await?;
        }
        let watermark = examine(&shared, request)?;
        self.commit_own(&shared, request).await?;
        watershed_supervision::fail_point!("lake::before_commit");
        let marks = marks(request, &watermark)?;
        let files = request
            .ranges
            .iter()
            .flat_map(|range| &range.files.shared)
            .chain(&request.replayed.shared);
        let done = self.shared.append(shared, files, marks).await?;
        watershed_supervision::fail_point!("lake::after_commit");
        Ok(Committed {
            snapshot_id: done.metadata().current_snapshot_id(),
        })
    }
}

impl EventTable {
    pub(crate) async fn append<'a>(
        &self,
        table: Table,
        files: impl Iterator<Item = &'a StagedFile>,
        marks: HashMap<String, String>,
    ) -> Result<Table, LakeError> {
        let finest = fit::partitioning(table.metadata())?;
        let (table, files) = staged::under_one_spec(table, files)?;
        let Joined { files, replaced } = joined(&table, files, finest, &self.files).await;
        watershed_supervision::fail_point!("lake::after_join");
        let transaction = Transaction::new(&table);
        let append = transaction
            .fast_append()
            .with_check_duplicate(false)
            .add_data_files(files);
        let transaction = append
            .set_snapshot_properties(marks.clone())
            .apply(transaction)?;
        let properties = transaction.update_table_properties();
        let properties = marks
            .into_iter()
            .fold(properties, |action, (key, value)| action.set(key, value));
        let transaction = properties.apply(transaction)?;
        let catalog = self.appending(table)?;
        let done = transaction.commit(&catalog).await?;
        // Only the table that was loaded has the vended credentials.
        gone::delete(catalog.table.file_io(), replaced).await;
        if catalog.guard.is_some() {
            return self.load().await;
        }
        Ok(done)
    }
}

pub(crate) fn applied(table: &Table, id: Uuid) -> Option<Committed> {
    let (id, metadata) = (id.to_string(), table.metadata());
    let ours = |properties: &HashMap<String, String>| properties.get(COMMIT_ID) == Some(&id);
    let snapshot = metadata
        .snapshots()
        .find(|snapshot| ours(&snapshot.summary().additional_properties));
    let snapshot_id = snapshot.map(|snapshot| snapshot.snapshot_id());
    (snapshot_id.is_some() || ours(metadata.properties())).then_some(Committed { snapshot_id })
}

fn unmixed(ranges: &[StagedRange]) -> Result<(), LakeError> {
    let mut first: BTreeMap<ShardId, &Staged> = BTreeMap::new();
    for range in ranges {
        let before = *first.entry(range.shard).or_insert(&range.files);
        if !before.own.keys().eq(range.files.own.keys()) {
            return Err(LakeError::Mixed { shard: range.shard });
        }
    }
    Ok(())
}

fn examine(table: &Table, request: &CommitRequest) -> Result<Watermark, LakeError> {
    fence(table, request.epoch)?;
    let mut next = watermark_of(table)?;
    for range in &request.ranges {
        let at = next.entry(range.shard).or_insert(Seq::FIRST);
        continues(range, *at)?;
        *at = range.to_seq;
    }
    Ok(next)
}

/// Whether archiving goes by watermarks; `chaos` takes that away on purpose, to see its checker find it.
fn goes_by_watermark() -> bool {
    watershed_supervision::fail_point!("lake::skip_watermark", |_| false);
    true
}

/// Whether a range begins where its shard's archive ends.
fn continues(range: &StagedRange, watermark: Seq) -> Result<(), LakeError> {
    let is_next = range.from_seq == watermark && range.to_seq >= range.from_seq;
    if is_next || !goes_by_watermark() {
        return Ok(());
    }
    Err(LakeError::NotContiguous {
        shard: range.shard,
        from: range.from_seq,
        watermark,
    })
}

fn marks(request: &CommitRequest, next: &Watermark) -> Result<HashMap<String, String>, LakeError> {
    Ok(HashMap::from([
        (WATERMARK.to_owned(), serde_json::to_string(next)?),
        (EPOCH.to_owned(), request.epoch.to_string()),
        (COMMIT_ID.to_owned(), request.commit_id.to_string()),
    ]))
}
