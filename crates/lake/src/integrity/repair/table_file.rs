//! Writes a table's current metadata file again, from the newest one that can be read.
//!
//! The lost commits are made again. The new file takes the place of the lost one in a single step,
//! and the catalog stays as it is.

use watershed_supervision::boxed;

use super::history::list_folder;
use super::lost_commit::next_snapshot;
use crate::catalog::pinned::with_metadata;
use crate::integrity::{metadata_version, peek_file};
use crate::{EventTable, Lake, LakeError, Pinned};

impl Lake {
    /// Rebuilds the current metadata file of each table if it is missing or damaged.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or no earlier metadata file can be read.
    #[boxed]
    pub async fn repair_table_files(&self) -> Result<(), LakeError> {
        if self.shared.repair_table_file().await? {
            for own in self.shared.own_tables(&self.shared.load().await?)? {
                own.repair_table_file().await?;
            }
        }
        Ok(())
    }
}

impl EventTable {
    /// Returns whether the table exists.
    async fn repair_table_file(&self) -> Result<bool, LakeError> {
        let error = match self.catalog.load_table(&self.ident).await {
            Ok(_) => return Ok(true),
            Err(_) if !self.catalog.table_exists(&self.ident).await? => return Ok(false),
            Err(error) => LakeError::from(error),
        };
        let Some(lost) = error.bad_file() else {
            return Err(error);
        };
        let (folder, _) = lost.file.rsplit_once('/').unwrap_or_default();
        let (io, version) = (self.files.io(), metadata_version(&lost.file));
        let mut stored = list_folder(&self.files, &io, folder).await?;
        stored.sort_by_key(|(path, file)| (metadata_version(path), file.last_modified));
        for (path, _) in stored.iter().rev() {
            let Some(earlier) = metadata_version(path).filter(|it| Some(*it) < version) else {
                continue;
            };
            let mut table = match peek_file(path, &self.files).await {
                Err(error) if error.bad_file().is_some() => continue,
                table => table?,
            };
            let mut commits = 0;
            while Some(earlier + commits) < version
                && let Some(next) = Box::pin(next_snapshot(&table)).await?
            {
                let builder = table.table.metadata().clone().into_builder(None);
                let mut updates = next.commit().1.into_iter();
                let builder = updates.try_fold(builder, |builder, one| one.apply(builder))?;
                let next = with_metadata(&table.table, builder.build()?.metadata)?;
                table = Pinned::current(next, &self.files)?;
                commits += 1;
            }
            let unknown = match Some(earlier + commits) < version {
                true => {
                    "; a deletion of which no file is left would be undone, so repeat the last one"
                }
                false => "",
            };
            tracing::error!(
                "{}: {}; the repair rebuilds it from {path} and {commits} later snapshots, \
                 and gives up later changes of the table's properties and columns{unknown}",
                lost.file,
                lost.reason
            );
            let json = serde_json::to_vec(table.table.metadata())?;
            io.new_output(&lost.file)?.write(json.into()).await?;
            self.files.damaged().forget(&lost.file);
            return Ok(true);
        }
        Err(error)
    }
}
