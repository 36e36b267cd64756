//! Writes committed rows to data files and records them in the shard's log.

use std::sync::Arc;
use std::time::Duration;

use watershed_hot::ScanRequest;
use watershed_lake::{Lake, LakeError, Rows, Staged};
use watershed_schema::{Epoch, Seq, Term};

use super::{ArchiveError, Archiver, Due};
use crate::common::background;
use crate::shard::ShardHandle;
use crate::shard::replica::{Replica, StagedFiles};

impl Archiver {
    /// Stages what is due of a shard, file set by file set.
    pub(super) async fn stage(
        &mut self,
        shard: &ShardHandle,
        here: &Replica,
        everything: bool,
    ) -> Result<(), ArchiveError> {
        let Some(term) = here.leads_in() else {
            return Ok(());
        };
        watershed_supervision::fail_point!("archive::lead_unconfirmed", everything, |_| Ok(()));
        let end = here.positions().tail();
        // The positions of a replica that was closed meanwhile no longer advance.
        while here.leads_in() == Some(term)
            && let Some(from_seq) = self.next_run(here, end, everything)
        {
            let turn = self.lake.turn().await;
            let rows = collect(shard, from_seq, end, self.limits()).await?;
            let range = self.write(here, term, rows.with_few_files()).await?;
            drop(turn);
            watershed_supervision::fail_point!("archive::before_staged");
            shard.stage(&range).await?;
            watershed_supervision::fail_point!("archive::after_staged");
        }
        Ok(())
    }

    /// The limits of a run. The lake may be on this node's disk, and space comes back only after a
    /// commit: on a full disk each shard stages one run at a time, in a part of the free space.
    fn limits(&self) -> Due {
        let space = self.check.storage.space();
        if !space.is_low() {
            return self.due;
        }
        let is_waiting =
            |shard: &&ShardHandle| shard.positions().archived() < shard.positions().tail();
        let shards = self.shards.all().iter().filter(is_waiting).count().max(1);
        let free = usize::try_from(space.available_bytes()).unwrap_or(usize::MAX);
        Due {
            bytes: (free / 3 / shards).min(self.due.bytes).max(1),
            ..self.due
        }
    }

    /// The start of the next run, if one is due.
    fn next_run(&self, here: &Replica, end: Seq, everything: bool) -> Option<Seq> {
        let staged = here.positions().staged();
        let waiting = end.0.saturating_sub(staged.0);
        let old = || {
            here.unstaged_since()
                .is_some_and(|since| since.elapsed() >= self.due.interval)
        };
        if self.check.storage.space().is_low() {
            return (waiting > 0 && staged == here.positions().archived()).then_some(staged);
        }
        (waiting > 0
            && (everything || waiting >= self.due.rows || old() || here.holds_up_erasure()))
        .then_some(staged)
    }

    /// Writes the files of a run. Rows that are permanently refused often enough become a dead letter.
    async fn write(
        &mut self,
        here: &Replica,
        term: Term,
        rows: Rows,
    ) -> Result<StagedFiles, ArchiveError> {
        let (shard, from_seq, to_seq) = (rows.shard, rows.from_seq, rows.to_seq);
        let (files, dead_letter) = match write(&self.lake, rows.clone(), term).await {
            Err(ArchiveError::Lake(error)) if error.is_permanent() => {
                self.refused(here, term, rows, error).await?
            }
            done => (done?, None),
        };
        self.refused.remove(&shard);
        Ok(StagedFiles {
            from_seq,
            to_seq,
            files: files.into(),
            dead_letter: dead_letter.map(Box::new),
        })
    }
}

/// A run of rows that becomes one file set.
pub(super) async fn collect(
    shard: &ShardHandle,
    from_seq: Seq,
    end: Seq,
    due: Due,
) -> Result<Rows, ArchiveError> {
    let mut rows = Rows {
        shard: shard.id(),
        from_seq,
        to_seq: from_seq,
        blocks: Vec::new(),
    };
    let mut bytes = 0;
    while rows.to_seq < end && rows.to_seq.0 - from_seq.0 < due.rows && bytes < due.bytes {
        let mut request = ScanRequest::from(rows.to_seq);
        request.to_seq_exclusive = end;
        request.bytes_max = request.bytes_max.min(due.bytes - bytes);
        let page = shard.read(request).await?;
        bytes += page
            .blocks
            .iter()
            .map(|(_, batch)| batch.body().len())
            .sum::<usize>();
        rows.blocks.extend(page.blocks);
        rows.to_seq = page.next;
    }
    Ok(rows)
}

/// File names contain the shard leader's term: a deposed leader may still be writing the same run.
async fn write(lake: &Arc<Lake>, rows: Rows, term: Term) -> Result<Staged, ArchiveError> {
    on_thread(lake, async move |lake: &Lake| {
        lake.write(&rows, Epoch(term.0)).await
    })
    .await
}

/// Splits a refused run into good and bad rows; if no single row is at fault, all are bad.
pub(super) fn split_refused(rows: Rows) -> (Rows, Rows) {
    let (good, bad) = rows.sift();
    if bad.is_empty() {
        (bad, good)
    } else {
        (good, bad)
    }
}

/// Writes the files of a staged range again, without the rows of its dead letter.
pub(super) async fn write_again(
    lake: &Arc<Lake>,
    shard: &ShardHandle,
    range: &StagedFiles,
    epoch: Epoch,
) -> Result<Staged, ArchiveError> {
    let whole = Due {
        interval: Duration::ZERO,
        rows: u64::MAX,
        bytes: usize::MAX,
        attempts: 0,
    };
    let _turn = lake.turn().await;
    let mut rows = collect(shard, range.from_seq, range.to_seq, whole).await?;
    if range.dead_letter.is_some() {
        rows = split_refused(rows).0;
    }
    let lost = Arc::clone(&range.files);
    on_thread(lake, async move |lake: &Lake| {
        lake.restage(&rows, &lost, epoch).await
    })
    .await
}

/// Writes a part of a run, under unique file names.
pub(super) async fn write_apart(
    lake: &Arc<Lake>,
    rows: Rows,
    term: Term,
) -> Result<Staged, ArchiveError> {
    on_thread(lake, async move |lake: &Lake| {
        lake.write_apart(&rows, Epoch(term.0)).await
    })
    .await
}

/// Columns and Parquet are CPU work that no acknowledgement waits for.
pub(super) async fn on_thread(
    lake: &Arc<Lake>,
    work: impl AsyncFnOnce(&Lake) -> Result<Staged, LakeError> + Send + 'static,
) -> Result<Staged, ArchiveError> {
    let (lake, runtime) = (Arc::clone(lake), tokio::runtime::Handle::current());
    let files = background::run("archive", move || runtime.block_on(work(&lake))).await;
    Ok(files.map_err(ArchiveError::Thread)??)
}
