//! The file with a copy of the control state, beside the owner file. Its content has a checksum.

use std::time::SystemTime;

use bytes::Bytes;
use watershed_supervision::boxed;

use crate::integrity::{local_path, peek};
use crate::{Lake, LakeError, Pinned};

const NAME: &str = "_control.bin";

impl Lake {
    /// Pins the shared table if it exists, without creating or changing anything.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn pin_existing(&self) -> Result<Option<Pinned>, LakeError> {
        peek(self.shared.catalog.clone(), &self.shared.files).await
    }
}

impl Pinned {
    /// The location of the control file of the shared table.
    #[must_use]
    pub fn control_path(&self) -> String {
        self.side_file_path(NAME)
    }

    /// Returns the content of the control file, and the time at which it was written.
    ///
    /// # Errors
    /// When the storage fails or the file is too large.
    #[boxed]
    pub async fn read_control(&self) -> Result<Option<(Bytes, SystemTime)>, LakeError> {
        self.read_unchecked(NAME).await
    }

    /// Replaces the control file atomically.
    ///
    /// # Errors
    /// When the storage fails.
    #[boxed]
    pub async fn write_control(&self, content: Bytes) -> Result<(), LakeError> {
        let path = self.control_path();
        // The partial file of a killed node would keep an old state.
        if let Some(partial) = local_path(&format!("{path}#1")) {
            drop(std::fs::remove_file(partial));
        }
        self.write_unchecked(NAME, content).await
    }
}
