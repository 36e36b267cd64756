//! The file that records, outside the control log, that the cluster has had a key.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use watershed_lake::Lake;
use watershed_supervision::boxed;

use crate::rights::AUDIT_TENANT;

/// The file that exists once the cluster has had a key.
#[derive(Clone)]
pub struct Marker(PathBuf);

impl Marker {
    pub fn of(data_dir: &Path) -> Self {
        Self(data_dir.join("has-api-keys"))
    }

    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    pub fn write(&self) -> anyhow::Result<()> {
        if self.exists() {
            return Ok(());
        }
        watershed_storage::write_durably(&self.0, "").with_context(|| self.0.display().to_string())
    }

    /// Writes the file if the lake has the audit event of a new key.
    #[boxed]
    pub async fn recover_from(&self, lake: &Lake) -> anyhow::Result<()> {
        if !self.exists() && lake.may_have_success(AUDIT_TENANT, "key.created").await? {
            self.write()?;
        }
        Ok(())
    }
}
