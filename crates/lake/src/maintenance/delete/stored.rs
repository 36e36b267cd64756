//! The ids of an unfinished deletion, in a file beside the shared table.
//!
//! They may take megabytes, and must be gone afterwards, so they are not in the control log.

use bytes::Bytes;
use iceberg::io::FileIO;
use watershed_supervision::boxed;

use crate::format::seal::{check_message, seal_message};
use crate::format::side_files::{is_inside_data, path};
use crate::{Damage, Lake, LakeError};

impl Lake {
    /// Stores the request of a deletion.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn store_deletion(&self, id: &str, request: Bytes) -> Result<(), LakeError> {
        let (io, path) = self.deletion_file(id).await?;
        Ok(io
            .new_output(path)?
            .write(seal_message(&request).into())
            .await?)
    }

    /// The request of a deletion, if it is stored.
    ///
    /// # Errors
    /// When the catalog or the storage fails, or the file is damaged.
    #[boxed]
    pub async fn stored_deletion(&self, id: &str) -> Result<Option<Bytes>, LakeError> {
        let (io, path) = self.deletion_file(id).await?;
        if !io.exists(&path).await? {
            return Ok(None);
        }
        let content = io.new_input(&path)?.read().await?;
        let from = check_message(&content).map_err(|reason| Damage {
            file: path,
            reason: reason.to_owned(),
            remedy: "delete it, which ends the deletion, and request the deletion again",
        })?;
        Ok(Some(content.slice(from..)))
    }

    /// Deletes the request of a deletion. Returns its path if the store keeps it.
    ///
    /// # Errors
    /// When the catalog fails.
    #[boxed]
    pub async fn remove_deletion(&self, id: &str) -> Result<Vec<String>, LakeError> {
        let (io, path) = self.deletion_file(id).await?;
        Ok(crate::maintenance::expire::gone::delete(&io, [path])
            .await
            .1)
    }

    async fn deletion_file(&self, id: &str) -> Result<(FileIO, String), LakeError> {
        let table = self.shared.load().await?;
        let metadata = table.metadata();
        let path = path(
            metadata,
            &format!("_deletions/{id}"),
            is_inside_data(metadata),
        );
        Ok((table.file_io().clone(), path))
    }
}
