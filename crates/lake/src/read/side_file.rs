//! Reads and replaces small [side files](crate::format::side_files). No orphan rule matches their names.

use std::time::SystemTime;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;

use crate::format::side_files::{is_inside_data, path};
use crate::storage::failed;
use crate::{LakeError, Pinned};

/// Far more than the limits of keys, stored objects and usage allow.
const BYTES_MAX: u64 = 256 << 20;

impl Pinned {
    pub(crate) fn side_file_path(&self, name: &str) -> String {
        let table = self.table.metadata();
        path(table, name, is_inside_data(table))
    }

    /// Returns the content of a file beside this table, and the time at which it was written.
    pub(crate) async fn read_side_file(
        &self,
        name: &str,
    ) -> Result<Option<(Bytes, SystemTime)>, LakeError> {
        let path = self.side_file_path(name);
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

    /// Replaces such a file atomically.
    pub(crate) async fn write_side_file(
        &self,
        name: &str,
        content: Bytes,
    ) -> Result<(), LakeError> {
        let file = self.table.file_io().new_output(self.side_file_path(name))?;
        Ok(file.write(content).await?)
    }
}
