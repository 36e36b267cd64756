//! The flush of all shards on the committer's clock.
//!
//! A busy shard's leader writes files whenever it has enough rows. For the others the committer writes
//! common files, so a quiet cluster makes a file for each event type and one commit, whatever its shards.
//! Their logs only reserve the ranges. If the commit does not follow, each range is written again alone.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use watershed_lake::{Pinned, Rows, StagedRange};
use watershed_schema::{Seq, ShardId};

use super::waiting::Waiting;
use super::{ArchiveError, Archiver, Due, TICK, stage};
use crate::shard::ShardHandle;
use crate::shard::replica::StagedFiles;

/// The sets of files that the committer writes in a flush. Further shards are left to their leaders.
const SETS_MAX: usize = 4;
/// The least time by which the committer's clock is ahead of the leaders' own.
const LEAD: Duration = Duration::from_secs(4);

/// The time of the next flush.
pub(super) struct Clock {
    interval: Duration,
    /// When rows began to wait, and the shards' ends at that time.
    started: Option<(Instant, BTreeMap<ShardId, Seq>)>,
}

impl Clock {
    /// `flush_interval` ends at the commit, so files are started earlier.
    pub(super) fn new(flush_interval: Duration) -> Self {
        Self {
            interval: (flush_interval - flush_interval / 12).saturating_sub(TICK),
            started: None,
        }
    }

    /// The age at which a shard's leader stages rows that the committer has not taken.
    pub(super) fn fallback(&self) -> Duration {
        self.interval + LEAD.max(self.interval / 5)
    }

    /// If a flush is due, returns the shards that will not reach `rows_max` meanwhile, smallest first.
    pub(super) fn quiet_if_due<'a>(
        &mut self,
        shards: &'a [Waiting],
        rows_max: u64,
    ) -> Option<Vec<&'a Waiting>> {
        if shards.iter().all(|of| of.unstaged() == 0) {
            self.started = None;
            return None;
        }
        let tails = shards.iter().map(|of| (of.shard.id(), of.positions.tail()));
        self.started.get_or_insert_with(|| {
            let replicas = shards.iter().filter_map(|of| of.shard.replica());
            let since = replicas
                .filter_map(|replica| replica.unstaged_since())
                .min();
            (since.unwrap_or_else(Instant::now), tails.collect())
        });
        let (_, tails) = self
            .started
            .take_if(|(since, _)| since.elapsed() >= self.interval)?;
        let is_quiet = |of: &&Waiting| {
            let before = tails.get(&of.shard.id()).unwrap_or(&Seq::FIRST);
            let new = of.positions.tail().0.saturating_sub(before.0);
            of.unstaged() > 0 && of.ranges.is_empty() && new.max(of.unstaged()) < rows_max / 4 * 3
        };
        let mut quiet = Vec::from_iter(shards.iter().filter(is_quiet));
        quiet.sort_by_key(|of| of.unstaged());
        Some(quiet)
    }
}

impl Archiver {
    /// Writes common files for these shards, and returns the ranges that must be committed at once.
    pub(super) async fn stage_together(
        &self,
        pinned: &Pinned,
        quiet: &[&Waiting],
    ) -> Result<Vec<StagedRange>, ArchiveError> {
        let (mut quiet, mut ranges) = (quiet.iter().peekable(), Vec::new());
        for _ in 0..SETS_MAX {
            let turn = self.lake.turn().await;
            let (mut left, mut runs) = (self.due, Vec::new());
            while let Some(of) = quiet.next_if(|of| of.unstaged() <= left.rows && left.bytes > 0) {
                let (from_seq, end) = (of.positions.staged(), of.positions.tail());
                let run = stage::collect(&of.shard, from_seq, end, left)
                    .await?
                    .with_few_files();
                let bytes = run.blocks.iter().map(|(_, batch)| batch.body().len()).sum();
                left = Due {
                    rows: left.rows - of.unstaged(),
                    bytes: left.bytes.saturating_sub(bytes),
                    ..left
                };
                runs.push(run);
            }
            if runs.is_empty() {
                break;
            }
            let bounds = Vec::from_iter(runs.iter().map(|run| Rows {
                blocks: Vec::new(),
                ..*run
            }));
            let (pinned, epoch) = (pinned.clone(), self.epoch());
            let writing = stage::on_thread(&self.lake, async move |lake| {
                lake.write_together(&pinned, &runs, epoch).await
            });
            let mut files = match writing.await {
                // The leaders find the rows that are at fault.
                Err(ArchiveError::Lake(error)) if error.is_permanent() => continue,
                written => written?,
            };
            drop(turn);
            watershed_supervision::fail_point!("archive::before_staged");
            let reserve = |run: &Rows| {
                let range = StagedFiles {
                    from_seq: run.from_seq,
                    to_seq: run.to_seq,
                    files: files.reservation().into(),
                    dead_letter: None,
                };
                reserve(self.shards.get(run.shard).clone(), range)
            };
            if join_all(Vec::from_iter(bounds.iter().map(reserve)))
                .await
                .contains(&false)
            {
                continue;
            }
            watershed_supervision::fail_point!("archive::after_staged");
            for Rows {
                shard,
                from_seq,
                to_seq,
                ..
            } in bounds
            {
                let none = files.emptied();
                ranges.push(StagedRange {
                    shard,
                    from_seq,
                    to_seq,
                    files: std::mem::replace(&mut files, none),
                });
            }
        }
        Ok(ranges)
    }
}

/// `false` if the shard's leader came first, or the outcome is unknown.
async fn reserve(shard: ShardHandle, range: StagedFiles) -> bool {
    shard.stage(&range).await.unwrap_or(false)
}
