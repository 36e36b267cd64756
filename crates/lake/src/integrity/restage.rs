//! Staged files that cannot be committed: they were lost, or written before the lake was moved.
//!
//! Their rows are still in the hot tier, so the committer writes them again.

use serde::Deserialize;
use watershed_schema::{Epoch, TenantId};
use watershed_supervision::boxed;

use super::local_path;
use crate::{Lake, LakeError, Pinned, Rows, Staged, StagedFile};

#[derive(Deserialize)]
struct Listed {
    file_path: String,
    file_size_in_bytes: u64,
}

impl Lake {
    /// Whether all files are in the location of their table. Files in a folder must exist, too;
    /// a bucket has confirmed the upload.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn holds_staged(&self, shared: &Pinned, staged: &Staged) -> Result<bool, LakeError> {
        if local_path(shared.table.metadata().location()).is_some() {
            for own in self.shared.own_tables(&shared.table)? {
                let files = own
                    .tenant
                    .as_ref()
                    .and_then(|tenant| staged.own.get(tenant.as_str()));
                if let Some(files) = files.filter(|files| !files.is_empty())
                    && !holds(&own.pin().await?, files).await?
                {
                    return Ok(false);
                }
            }
        }
        holds(shared, &staged.shared).await
    }

    /// Writes the rows of `lost` again, for the same tables and under new names.
    ///
    /// # Errors
    /// As [`Lake::write`].
    #[boxed]
    pub async fn restage(
        &self,
        rows: &Rows,
        lost: &Staged,
        epoch: Epoch,
    ) -> Result<Staged, LakeError> {
        let mut lake = self.clone();
        lake.listed = lost
            .own
            .keys()
            .filter_map(|name| TenantId::new(name).ok())
            .collect();
        lake.write_apart(rows, epoch).await
    }
}

async fn holds(table: &Pinned, files: &[StagedFile]) -> Result<bool, LakeError> {
    let location = format!(
        "{}/",
        table.table.metadata().location().trim_end_matches('/')
    );
    for file in files {
        let file: Listed = serde_json::from_str(&file.0)?;
        if !file.file_path.starts_with(&location)
            || local_path(&location).is_some()
                && table.length(&file.file_path).await? != Some(file.file_size_in_bytes)
        {
            return Ok(false);
        }
    }
    Ok(true)
}
