//! Writes the rows of lost data files again, as far as the hot tier has them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use uuid::Uuid;
use watershed_schema::{Epoch, Seq, ShardId};

use super::plan::Plan;
use super::row_set::{RowSet, ranges_of};
use crate::commit::staged::under_one_spec;
use crate::table::archived_below;
use crate::{EventTable, FileName, LakeError, Rows};

/// The logs of the shards.
#[async_trait]
pub trait HotRows: Sync {
    /// The first run within the range; `None` if no row is left. It has only rows that were archived to
    /// a table, and that no deletion or retention has looked at since.
    async fn first_run(&self, shard: ShardId, range: Range<Seq>)
    -> Result<Option<Rows>, LakeError>;
}

/// Adds to the plan at this place the rows that are within the ranges of its lost files and in no table.
pub(super) async fn refill(
    table: &EventTable,
    plans: &mut [Plan],
    at: usize,
    hot: &dyn HotRows,
    epoch: Epoch,
) -> Result<(), LakeError> {
    let mut refilled = 0;
    for (shard, mut range) in lost_ranges(&plans[at]) {
        while !range.is_empty()
            && let Some(run) = hot.first_run(shard, range.clone()).await?
        {
            range.start = run.to_seq;
            let (mut present, ranges) = (RowSet::default(), [(shard, run.from_seq..run.to_seq)]);
            for plan in &*plans {
                present.add_files(&plan.pinned, &plan.kept, &ranges).await?;
            }
            let name = FileName {
                shard,
                from_seq: run.from_seq,
                to_seq: run.to_seq,
                epoch,
                apart: Some(Uuid::now_v7()),
            };
            let run = match table.tenant() {
                Some(tenant) => run.of(tenant),
                None => run,
            };
            let staged = table.write(None, &absent(&run, &present), name).await?;
            if staged.is_empty() {
                continue;
            }
            let (shown, files) = under_one_spec(table.load().await?, staged.iter())?;
            for file in files {
                refilled += file.record_count();
                plans[at].add(Arc::clone(shown.metadata().default_partition_spec()), file);
            }
        }
    }
    plans[at].refilled_rows = Some(refilled);
    Ok(())
}

fn lost_ranges(plan: &Plan) -> BTreeMap<ShardId, Range<Seq>> {
    let watermark = &plan.pinned.watermark;
    if plan.unfound_rows != Some(0) {
        let whole = watermark.iter();
        return whole
            .map(|(shard, end)| (*shard, Seq::FIRST..*end))
            .collect();
    }
    let mut ranges = BTreeMap::new();
    for (shard, range) in plan.lost.iter().flat_map(|(entry, _)| ranges_of(entry)) {
        let end = range.end.min(archived_below(watermark, shard));
        let all = ranges.entry(shard).or_insert(range.start..end);
        *all = all.start.min(range.start)..all.end.max(end);
    }
    ranges
}

/// The rows that are not `present`, as runs of adjacent ones.
fn absent(run: &Rows, present: &RowSet) -> Vec<Rows> {
    let mut runs = Vec::new();
    for (first, batch) in &run.blocks {
        let rows = run.inside(*first, batch);
        let rows = rows.filter(|row| !present.contains(run.position(*first, *row)));
        let seqs = Vec::from_iter(rows.map(|row| first.0 + row as u64));
        runs.extend(seqs.chunk_by(|a, b| a + 1 == *b).map(|adjacent| Rows {
            shard: run.shard,
            from_seq: Seq(adjacent[0]),
            to_seq: Seq(adjacent[0] + adjacent.len() as u64),
            blocks: vec![(*first, Arc::clone(batch))],
        }));
    }
    runs
}
