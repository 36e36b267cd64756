//! The file with a copy of the control state, beside the owner file. No orphan rule matches its name.

use std::time::SystemTime;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;

use crate::format::side_files::{is_inside_data, path};
use crate::integrity::{local_path, peek};
use crate::storage::failed;
use crate::{Lake, LakeError, Pinned};

const NAME: &str = "_control.bin";
/// Far more than the limits of keys and stored objects allow.
const BYTES_MAX: u64 = 256 << 20;

impl Lake {
    /// Pins the shared table if it exists, without creating or changing anything.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    pub async fn pin_existing(&self) -> Result<Option<Pinned>, LakeError> {
        peek(self.shared.catalog.clone(), &self.shared.files).await
    }
}

impl Pinned {
    /// The location of the control file of the shared table.
    #[must_use]
    pub fn control_path(&self) -> String {
        let table = self.table.metadata();
        path(table, NAME, is_inside_data(table))
    }

    /// Returns the content of the control file, and the time at which it was written.
    ///
    /// # Errors
    /// When the storage fails or the file is too large.
    pub async fn read_control(&self) -> Result<Option<(Bytes, SystemTime)>, LakeError> {
        let path = self.control_path();
        let place = self.place(&path)?;
        let file = match place.store.get(&place.key).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            file => file.map_err(|error| failed(&path, error))?,
        };
        let (bytes, written) = (file.meta.size, file.meta.last_modified);
        if bytes > BYTES_MAX {
            return Err(LakeError::Foreign(format!(
                "{path} has {bytes} bytes, limit {BYTES_MAX}: delete it"
            )));
        }
        let content = file.bytes().await.map_err(|error| failed(&path, error))?;
        Ok(Some((content, written.into())))
    }

    /// Replaces the control file atomically.
    ///
    /// # Errors
    /// When the storage fails.
    pub async fn write_control(&self, content: Bytes) -> Result<(), LakeError> {
        let path = self.control_path();
        // The partial file of a killed node would keep an old state.
        if let Some(partial) = local_path(&format!("{path}#1")) {
            drop(std::fs::remove_file(partial));
        }
        let file = self.table.file_io().new_output(path)?;
        Ok(file.write(content).await?)
    }
}
