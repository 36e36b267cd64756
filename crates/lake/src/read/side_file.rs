//! Reads and changes [side files](crate::format::side_files). No orphan rule matches their names.

use std::collections::BTreeSet;
use std::time::SystemTime;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::{ObjectMeta, ObjectStoreExt as _};
use watershed_supervision::boxed;

use crate::format::seal::{check_json, seal_json, unsealed_json};
use crate::format::side_files::{is_inside_data, path};
use crate::storage::{failed, health};
use crate::{Damage, LakeError, Pinned};

/// Far more than the limits of keys, stored objects, usage and source maps allow.
const BYTES_MAX: u64 = 256 << 20;

impl Pinned {
    /// The location of a file beside this table.
    #[must_use]
    pub fn side_file_path(&self, name: &str) -> String {
        let table = self.table.metadata();
        path(table, name, is_inside_data(table))
    }

    /// Returns the content of a JSON file beside this table.
    ///
    /// # Errors
    /// When the storage fails, or the file is damaged or too large.
    #[boxed]
    pub async fn read_side_file(&self, name: &str) -> Result<Option<Bytes>, LakeError> {
        let Some((content, _)) = self.read_unchecked(name).await? else {
            return Ok(None);
        };
        let text = unsealed_json(&content);
        // A source map without a checksum may have a line before its JSON.
        if text.len() < content.len() || text.first().is_none_or(|first| *first == b'{') {
            check_json(&content).map_err(|reason| Damage {
                file: self.side_file_path(name),
                reason: reason.to_owned(),
                remedy: "put a good copy back, or delete it, which gives up its source maps or its day of usage",
            })?;
        }
        Ok(Some(content.slice(..text.len())))
    }

    /// Returns the content of any such file, and the time at which it was written.
    pub(crate) async fn read_unchecked(
        &self,
        name: &str,
    ) -> Result<Option<(Bytes, SystemTime)>, LakeError> {
        let path = self.side_file_path(name);
        let place = self.place(&path)?;
        let file = match health::BUCKET.watch(place.store.get(&place.key)).await {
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

    /// The names of the files in a folder of such files.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn side_files(&self, folder: &str) -> Result<BTreeSet<String>, LakeError> {
        let example = self.side_file_path(&format!("{folder}/"));
        let (folder, ending) = example.rsplit_once('/').unwrap_or_default();
        let place = self.place(folder)?;
        let name = |file: ObjectMeta| {
            file.location
                .filename()
                .unwrap_or_default()
                .trim_end_matches(ending)
                .to_owned()
        };
        let names = place.store.list(Some(&place.key)).map_ok(name);
        let names = health::BUCKET.watch(names.try_collect()).await;
        Ok(names.map_err(|error| failed(folder, error))?)
    }

    /// Deletes such a file.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn delete_side_file(&self, name: &str) -> Result<(), LakeError> {
        Ok(self
            .table
            .file_io()
            .delete(self.side_file_path(name))
            .await?)
    }

    /// Replaces such a JSON file atomically.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn write_side_file(&self, name: &str, content: Bytes) -> Result<(), LakeError> {
        let mut content = Vec::from(content);
        seal_json(&mut content);
        self.write_unchecked(name, content.into()).await
    }

    pub(crate) async fn write_unchecked(
        &self,
        name: &str,
        content: Bytes,
    ) -> Result<(), LakeError> {
        let file = self.table.file_io().new_output(self.side_file_path(name))?;
        Ok(file.write(content).await?)
    }
}
