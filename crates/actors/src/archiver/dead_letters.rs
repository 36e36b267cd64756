//! Turns permanently refused rows into dead letters, so that later rows can be archived, and replays them.
//!
//! The rows are stored next to the lake and listed in the shard's log, so a dead letter exists on all
//! replicas or on none.

use std::path::Path;

use futures::future::try_join_all;
use watershed_lake::{GivenUp, Lake, LakeError, Rows, Staged};
use watershed_schema::DeletedRows;
use watershed_schema::proto::{DeadLetter, PeerDeleteFilter, Purged, Replayed, UpkeepStep};
use watershed_schema::{Column, Row, Term, Value};

use super::{ArchiveError, Archiver, commit, stage};
use crate::now_us;
use crate::shard::ShardHandle;
use crate::shard::replica::Replica;

/// More refusals in one shard indicate a general problem: further rows wait in the hot tier, where they can
/// be queried.
const DEAD_LETTERS_MAX: usize = 32;
/// The name that selects all dead letters.
const ALL: &str = "*";
/// The job's name in maintenance steps.
const JOB: &str = "dead-letters";

/// A dead letter and its shard.
type Found = (ShardHandle, DeadLetter);

impl Archiver {
    /// Counts a refusal of a run. After the last attempt, returns the files of its good rows and a
    /// dead letter with the others.
    pub(super) async fn refused(
        &mut self,
        here: &Replica,
        term: Term,
        rows: Rows,
        error: LakeError,
    ) -> Result<(Staged, Option<DeadLetter>), ArchiveError> {
        let before = self
            .refused
            .get(&rows.shard)
            .filter(|(at, _)| *at == rows.from_seq)
            .map_or(0, |(_, attempts)| *attempts);
        let attempts = before + 1;
        self.refused.insert(rows.shard, (rows.from_seq, attempts));
        if attempts < self.due.attempts || here.dead_letters().len() >= DEAD_LETTERS_MAX {
            return Err(error.into());
        }
        let (good, bad) = stage::split_refused(rows);
        let files = stage::write_apart(&self.lake, good, term).await?;
        let reason = error.to_string();
        let dead_letter = self
            .lake
            .put_dead_letter(
                &bad,
                GivenUp {
                    reason: &reason,
                    attempts,
                    since_us: now_us(),
                },
            )
            .await?;
        metrics::counter!("watershed_dead_letters_total").increment(1);
        tracing::error!(dead_letter = dead_letter.name, rows = dead_letter.rows, %error, "the lake refuses these rows: kept as a dead letter");
        Ok((files, Some(dead_letter)))
    }

    /// Replays dead letters; all if `names` is empty. Those that are refused again stay.
    pub(super) async fn replay(&mut self, names: &[String]) -> Result<Vec<Replayed>, ArchiveError> {
        let (found, unknown) = self
            .named(if names.is_empty() { None } else { Some(names) })
            .await?;
        // A dead letter exists once its run is staged, but can be replayed only after that run is committed.
        let _turn = self.maintenance.commits.lock().await;
        let (waiting, answered) = super::Waiting::of(self.shards.all()).await;
        answered?;
        let pinned = self.check.run().await?;
        commit::commit(&self.check, pinned, &waiting, Vec::new(), self.epoch()).await?;
        let mut replayed = Vec::new();
        for (shard, dead_letter) in found {
            let refused = self
                .replay_one(&shard, &dead_letter)
                .await
                .err()
                .map(|error| error.to_string());
            replayed.push(Replayed {
                name: dead_letter.name,
                refused: refused.unwrap_or_default(),
            });
        }
        replayed.extend(unknown.into_iter().map(|name| Replayed {
            name,
            refused: no_such(),
        }));
        Ok(replayed)
    }

    async fn replay_one(
        &self,
        shard: &ShardHandle,
        dead_letter: &DeadLetter,
    ) -> Result<(), ArchiveError> {
        let rows = self.lake.dead_letter(dead_letter).await?;
        self.lake.replay(&rows, self.epoch()).await?;
        watershed_supervision::fail_point!("archive::after_replay");
        change(shard, &self.lake, dead_letter, None).await
    }

    /// Deletes dead letters.
    pub(super) async fn purge(&self, names: &[String]) -> Result<Vec<Purged>, ArchiveError> {
        let (found, unknown) = self
            .named((!names.iter().any(|name| name == ALL)).then_some(names))
            .await?;
        let mut purged = Vec::new();
        for (shard, dead_letter) in found {
            let refused = change(&shard, &self.lake, &dead_letter, None)
                .await
                .err()
                .map(|error| error.to_string());
            if refused.is_none() {
                metrics::counter!("watershed_dead_letters_purged_rows_total")
                    .increment(dead_letter.rows);
                tracing::warn!(
                    dead_letter = dead_letter.name,
                    rows = dead_letter.rows,
                    "purged a dead letter: its rows are permanently deleted"
                );
            }
            purged.push(Purged {
                rows: dead_letter.rows,
                name: dead_letter.name,
                refused: refused.unwrap_or_default(),
            });
        }
        purged.extend(unknown.into_iter().map(|name| Purged {
            name,
            rows: 0,
            refused: no_such(),
        }));
        Ok(purged)
    }

    /// Removes rows of a tenant from all dead letters. Failed steps show where rows
    /// may remain.
    pub(super) async fn forget(&self, delete_filter: &PeerDeleteFilter) -> Vec<UpkeepStep> {
        let mut done = UpkeepStep {
            job: JOB.to_owned(),
            ..UpkeepStep::default()
        };
        let mut steps = Vec::new();
        for shard in self.shards.all() {
            if let Err(error) = self.forget_of(shard, delete_filter, &mut done).await {
                let failed = format!(
                    "shard {}: rows in its dead letters may remain, delete again: {error}",
                    shard.id()
                );
                steps.push(UpkeepStep {
                    job: JOB.to_owned(),
                    failed,
                    ..UpkeepStep::default()
                });
            }
        }
        steps.extend((done.rows_removed > 0).then_some(done));
        steps
    }

    async fn forget_of(
        &self,
        shard: &ShardHandle,
        delete_filter: &PeerDeleteFilter,
        done: &mut UpkeepStep,
    ) -> Result<(), ArchiveError> {
        for dead_letter in shard.dead_letters().await?.iter() {
            let struck = self
                .lake
                .strike(dead_letter, matcher(delete_filter))
                .await?;
            if struck.rows > 0 {
                done.files_removed += u64::from(struck.left.is_none());
                change(shard, &self.lake, dead_letter, struck.left).await?;
                done.rows_removed += struck.rows;
            }
        }
        Ok(())
    }

    /// The dead letters with these names (all for `None`), and the unknown names.
    async fn named(
        &self,
        names: Option<&[String]>,
    ) -> Result<(Vec<Found>, Vec<String>), ArchiveError> {
        let mut found = of_all(self.shards.all()).await?;
        let Some(names) = names else {
            return Ok((found, Vec::new()));
        };
        found.retain(|(_, dead_letter)| names.contains(&dead_letter.name));
        let unknown = names
            .iter()
            .filter(|name| {
                !found
                    .iter()
                    .any(|(_, dead_letter)| dead_letter.name == **name)
            })
            .cloned()
            .collect();
        Ok((found, unknown))
    }
}

/// The dead letters of all shards.
pub(super) async fn of_all(shards: &[ShardHandle]) -> Result<Vec<Found>, ArchiveError> {
    let of_shard = async |shard: &ShardHandle| {
        let dead_letters = shard.dead_letters().await?;
        Ok::<_, ArchiveError>(
            dead_letters
                .iter()
                .map(|dead_letter| (shard.clone(), dead_letter.clone()))
                .collect::<Vec<_>>(),
        )
    };
    Ok(try_join_all(shards.iter().map(of_shard)).await?.concat())
}

/// Finishes replays that a crash interrupted, before the snapshots that record them expire.
pub(super) async fn recover(shards: &[ShardHandle], lake: &Lake) -> Result<(), ArchiveError> {
    for (shard, dead_letter) in of_all(shards).await? {
        if lake.has_replayed(&dead_letter).await? {
            change(&shard, lake, &dead_letter, None).await?;
        }
    }
    Ok(())
}

/// Reports dead letters in the data folder, where early versions kept them.
pub(super) fn report_legacy_folder(data_dir: &Path) {
    let folder = data_dir.join("dead-letters");
    if folder
        .read_dir()
        .is_ok_and(|mut files| files.next().is_some())
    {
        tracing::error!(folder = %folder.display(), "found dead letters of an older version, which this version cannot read");
    }
}

/// Changes the log first, so that it never lists a deleted file. A file that remains is removed as an
/// orphan.
async fn change(
    shard: &ShardHandle,
    lake: &Lake,
    dead_letter: &DeadLetter,
    now: Option<DeadLetter>,
) -> Result<(), ArchiveError> {
    if !shard.change_dead_letter(&dead_letter.file, now).await? {
        return Err(ArchiveError::DeadLetterChanged(dead_letter.name.clone()));
    }
    if let Err(error) = lake.remove_dead_letter(dead_letter).await {
        tracing::warn!(dead_letter = dead_letter.name, %error, "cannot delete the file of a dead letter, it remains as an orphan");
    }
    Ok(())
}

/// Returns a test for the rows to delete, with their positions.
fn matcher(delete_filter: &PeerDeleteFilter) -> impl Fn(u64, &Row<'_>) -> bool + Sync {
    let rows = DeletedRows::of(delete_filter);
    move |position, row| may_be_of(&delete_filter.tenant, row) && rows.matches_row(position, row)
}

/// A row whose tenant cannot be read may be of any.
pub(super) fn may_be_of(tenant: &str, row: &Row<'_>) -> bool {
    (row.get(Column::Ns).ok()).is_none_or(|ns| ns.and_then(Value::as_str) == Some(tenant))
}

fn no_such() -> String {
    "there is no such dead letter".to_owned()
}
