//! Commits the staged ranges of all shards as one snapshot, then records that in the shards' logs.

use uuid::Uuid;
use watershed_lake::integrity::archived_below;
use watershed_lake::{
    CommitRequest, Committed, Lake, Pinned, Staged, StagedRange, Watermark, steps,
};
use watershed_schema::Epoch;

use super::check::LakeCheck;
use super::waiting::Waiting;
use super::{ArchiveError, stage};
use crate::common::background;
use crate::shard::ShardHandle;
use crate::shard::replica::StagedFiles;

/// The files of a commit, unless one range has more; each has about 30 KB of column metrics in memory.
const COMMIT_FILES_MAX: usize = 1_024;

/// Records commits in the logs that the previous committer made just before it stopped.
pub(super) async fn recover(shards: &[ShardHandle], lake: &Lake) -> Result<(), ArchiveError> {
    let watermark = known(&lake.pin().await?);
    for shard in shards {
        record_archived(shard, &watermark).await?;
    }
    Ok(())
}

/// Commits every staged range: in one commit, unless there are too many files or `lake.own_tables`
/// changed between two ranges. The ranges of `together` are of other shards than those staged, and
/// stay in one commit. Returns the number of commits.
pub(super) async fn commit(
    check: &LakeCheck,
    pinned: Pinned,
    shards: &[Waiting],
    together: Vec<StagedRange>,
    epoch: Epoch,
) -> Result<usize, ArchiveError> {
    let (mut watermark, mut ranges) = (known(&pinned), Vec::new());
    for Waiting {
        shard,
        ranges: staged,
        ..
    } in shards
    {
        let archived = archived_below(&watermark, shard.id());
        for mut range in staged.clone() {
            // A node that has no lake yet may have extended the expired range since its commit.
            if *range.files == Staged::default() {
                range.from_seq = range.from_seq.max(archived);
            }
            if range.to_seq > archived {
                ranges.push(with_files(check, &pinned, shard, &range, epoch).await?);
            }
        }
    }
    let mut commits = Vec::from_iter(steps(ranges).into_iter().flat_map(with_few_files));
    match commits.first_mut() {
        Some(first) => first.extend(together),
        None => commits.extend((!together.is_empty()).then_some(together)),
    }
    let (count, mut loaded) = (commits.len(), Some(pinned));
    for ranges in commits {
        watermark.extend(ranges.iter().map(|range| (range.shard, range.to_seq)));
        let request = CommitRequest {
            ranges,
            replayed: Staged::default(),
            epoch,
            commit_id: Uuid::now_v7(),
        };
        let ranges = request.ranges.len();
        let snapshot = committed(&check.lake, loaded.take(), request)
            .await?
            .snapshot_id
            .unwrap_or_default();
        watershed_supervision::fail_point!("archive::before_archived");
        tracing::debug!(snapshot, ranges, "committed");
    }
    let is_behind =
        |of: &&Waiting| archived_below(&watermark, of.shard.id()) > of.positions.archived();
    let mut result = Ok(count);
    for Waiting { shard, .. } in shards.iter().filter(is_behind) {
        match record_archived(shard, &watermark).await {
            Ok(true) => watershed_supervision::fail_point!("archive::after_archived"),
            Ok(false) => {}
            Err(error) => result = Err(error),
        }
    }
    result
}

/// Splits ranges into consecutive commits.
fn with_few_files(ranges: Vec<StagedRange>) -> Vec<Vec<StagedRange>> {
    let (mut commits, mut files) = (Vec::<Vec<_>>::new(), 0);
    for range in ranges {
        let more = range.files.all().count();
        files += more;
        match commits.last_mut() {
            Some(last) if files <= COMMIT_FILES_MAX => last.push(range),
            _ => {
                files = more;
                commits.push(vec![range]);
            }
        }
    }
    commits
}

/// A staged range with files that are in the lake: its own, or new ones if those are not.
async fn with_files(
    check: &LakeCheck,
    pinned: &Pinned,
    shard: &ShardHandle,
    range: &StagedFiles,
    epoch: Epoch,
) -> Result<StagedRange, ArchiveError> {
    let (from_seq, to_seq) = (range.from_seq, range.to_seq);
    let files = if check.lake.holds_staged(pinned, &range.files).await? {
        Staged::clone(&range.files)
    } else {
        if !range.files.is_reservation() {
            tracing::warn!(shard = %shard.id(), %from_seq, %to_seq, "staged files are not in the lake, writing them again");
        }
        Box::pin(stage::write_again(&check.lake, shard, range, epoch)).await?
    };
    Ok(StagedRange {
        shard: shard.id(),
        from_seq,
        to_seq,
        files,
    })
}

/// Runs on a background thread, because a commit merges small files.
pub(super) async fn committed(
    lake: &Lake,
    loaded: Option<Pinned>,
    request: CommitRequest,
) -> Result<Committed, ArchiveError> {
    let (lake, runtime) = (lake.clone(), tokio::runtime::Handle::current());
    let done = background::run("commit", move || {
        runtime.block_on(Box::pin(lake.commit_on(loaded, &request)))
    })
    .await;
    Ok(done.map_err(ArchiveError::Thread)??)
}

/// Returns whether the shard's log was behind the watermark.
async fn record_archived(shard: &ShardHandle, watermark: &Watermark) -> Result<bool, ArchiveError> {
    let at = archived_below(watermark, shard.id());
    let is_behind = at > shard.read_index().await?.archived();
    if is_behind {
        shard.archived(at, 0).await?;
    }
    Ok(is_behind)
}

/// The watermark, which decides whether a commit before a crash took place.
fn known(pinned: &Pinned) -> Watermark {
    watershed_supervision::fail_point!("lake::skip_watermark", |_| Watermark::new());
    pinned.watermark.clone()
}

#[cfg(test)]
mod tests {
    use watershed_lake::StagedFile;
    use watershed_schema::{Seq, ShardId};

    use super::*;

    #[test]
    fn commit_takes_whole_ranges_in_order_up_to_its_file_limit() {
        let range = |files| StagedRange {
            shard: ShardId(0),
            from_seq: Seq::FIRST,
            to_seq: Seq::FIRST,
            files: Staged {
                shared: vec![StagedFile(String::new()); files],
                ..Staged::default()
            },
        };
        let commits = with_few_files([1_000, 24, 1, 2_000, 2, 3].map(range).into());
        let files = commits
            .iter()
            .map(|ranges| Vec::from_iter(ranges.iter().map(|range| range.files.shared.len())));
        let expected = [vec![1_000, 24], vec![1], vec![2_000], vec![2, 3]];
        assert_eq!(files.collect::<Vec<_>>(), expected);
    }
}
