//! Dead letters: rows that the lake rejects because of their content, stored with the reason.
//!
//! After `archive_attempts` their run is staged without them, so that later rows can be archived.
//! Storage and catalog failures never create dead letters; they are retried indefinitely.
//!
//! The files are in the shared table's location, as durable as the lake and readable by every node.
//! A dead letter exists once the shard's log names it, in the entry that stages its run, so it is
//! on all replicas or none. A file that no log names is an orphan. Spark's orphan removal skips
//! folders whose names begin with `_`.

mod file;
mod runs;

use std::sync::Arc;

use uuid::Uuid;
use watershed_schema::proto::DeadLetter;
use watershed_schema::{Row, Seq};
use watershed_supervision::boxed;

use crate::format::side_files::{DEAD_LETTER_ENDING, dead_letter_path};
use crate::{Lake, LakeError, Rows};

/// The reason is stored in the log and in every snapshot of the shard, so it is truncated.
const REASON_BYTES_MAX: usize = 1_024;
const TENANTS_MAX: usize = 16;

/// Why rows were given up.
#[derive(Clone, Copy, Debug)]
pub struct GivenUp<'a> {
    /// The last error.
    pub reason: &'a str,
    /// The number of failed attempts.
    pub attempts: u32,
    /// Microseconds since the epoch.
    pub since_us: i64,
}

/// The result of deleting rows from a dead letter.
#[derive(Clone, Debug, PartialEq)]
pub struct Struck {
    /// Rows deleted.
    pub rows: u64,
    /// The remaining dead letter, in a new file; `None` if no row is left.
    pub left: Option<DeadLetter>,
}

impl Lake {
    /// Keeps rows, durably, under a name that no other file has.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn put_dead_letter<'a>(
        &'a self,
        rows: &Rows,
        why: GivenUp<'a>,
    ) -> Result<DeadLetter, LakeError> {
        let rows = &without(rows, |_, _| false);
        let name = format!("{}-{}-{}", rows.shard, rows.from_seq, rows.to_seq);
        let dead_letter = DeadLetter {
            file: format!("{name}-{}{DEAD_LETTER_ENDING}", Uuid::now_v7()),
            name,
            shard: u32::from(rows.shard.0),
            from_seq_inclusive: rows.from_seq.0,
            to_seq_exclusive: rows.to_seq.0,
            rows: rows.len() as u64,
            reason: why.reason[..why.reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned(),
            attempts: why.attempts,
            since_us: why.since_us,
            tenants: rows
                .tenants()
                .into_iter()
                .take(TENANTS_MAX)
                .map(str::to_owned)
                .collect(),
        };
        let (io, path) = self.dead_letter_file(&dead_letter).await?;
        io.new_output(&path)?
            .write(file::encode(&dead_letter, rows))
            .await?;
        Ok(dead_letter)
    }

    /// Reads the rows of a dead letter.
    ///
    /// # Errors
    /// When the dead letter is damaged, or the catalog or the storage fails.
    #[boxed]
    pub async fn dead_letter(&self, dead_letter: &DeadLetter) -> Result<Rows, LakeError> {
        Ok(self.read_dead_letter(dead_letter).await?.1)
    }

    /// Reads the description of a dead letter from its file.
    ///
    /// # Errors
    /// As [`Self::dead_letter`].
    #[boxed]
    pub async fn describe_dead_letter(&self, file: &str) -> Result<DeadLetter, LakeError> {
        let named = DeadLetter {
            name: file.to_owned(),
            file: file.to_owned(),
            ..DeadLetter::default()
        };
        Ok(self.read_dead_letter(&named).await?.0)
    }

    async fn read_dead_letter(
        &self,
        dead_letter: &DeadLetter,
    ) -> Result<(DeadLetter, Rows), LakeError> {
        let (io, path) = self.dead_letter_file(dead_letter).await?;
        let bytes = io.new_input(&path)?.read().await?;
        file::decode(bytes).map_err(|reason| LakeError::DeadLetter {
            name: dead_letter.name.clone(),
            reason: reason.to_string(),
        })
    }

    /// Rewrites a dead letter without the rows that match with their positions. The caller removes
    /// the old file once the log names the new one.
    ///
    /// # Errors
    /// When the dead letter is damaged, or the catalog or the storage fails.
    pub async fn strike(
        &self,
        dead_letter: &DeadLetter,
        goes: impl Fn(u64, &Row<'_>) -> bool + Send,
    ) -> Result<Struck, LakeError> {
        let rows = self.dead_letter(dead_letter).await?;
        let left = without(&rows, goes);
        let gone = (rows.len() - left.len()) as u64;
        if gone == 0 || left.is_empty() {
            let left = (gone == 0).then(|| dead_letter.clone());
            return Ok(Struck { rows: gone, left });
        }
        let DeadLetter {
            reason,
            attempts,
            since_us,
            ..
        } = dead_letter;
        let why = GivenUp {
            reason,
            attempts: *attempts,
            since_us: *since_us,
        };
        Ok(Struck {
            rows: gone,
            left: Some(self.put_dead_letter(&left, why).await?),
        })
    }

    /// Removes the file of a dead letter, if it exists. The log must no longer name it.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn remove_dead_letter(&self, dead_letter: &DeadLetter) -> Result<(), LakeError> {
        let (io, path) = self.dead_letter_file(dead_letter).await?;
        Ok(io.delete(&path).await?)
    }

    async fn dead_letter_file(
        &self,
        dead_letter: &DeadLetter,
    ) -> Result<(iceberg::io::FileIO, String), LakeError> {
        let table = self.shared.load().await?;
        let path = dead_letter_path(table.metadata(), dead_letter);
        Ok((table.file_io().clone(), path))
    }
}

/// The run's rows that stay. A number is a row's place in its batch, so a batch is cut where rows go.
fn without(rows: &Rows, goes: impl Fn(u64, &Row<'_>) -> bool) -> Rows {
    let mut blocks = Vec::new();
    for (first, batch) in &rows.blocks {
        let kept = rows
            .inside(*first, batch)
            .filter(|row| !goes(rows.position(*first, *row), &batch.row(*row)))
            .collect::<Vec<_>>();
        if kept.len() == batch.len() {
            blocks.push((*first, Arc::clone(batch)));
            continue;
        }
        for run in kept.chunk_by(|one, next| one + 1 == *next) {
            blocks.extend(
                batch
                    .select(run)
                    .map(|part| (Seq(first.0 + run[0] as u64), part.into())),
            );
        }
    }
    Rows { blocks, ..*rows }
}
