//! Messages for operators about tables that Watershed cannot use as they are.

use std::time::Duration;

use iceberg::spec::MAIN_BRANCH;
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::catalog::refs::refs;
use crate::format::s3_tables::{S3_TABLES_WARNING, is_in_s3_tables};
use crate::maintenance::expire::{collectable, history};
use crate::table::fit::{
    check_deletes, check_format, check_identity, check_required, partitioning,
};
use crate::table::{TENANT, erasure};
use crate::{Lake, LakeError, Pinned, table_name};

impl Lake {
    /// The [`Pinned::problems`] of all tables, and that of their store, as of at most `age_max` ago.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn problems(&self, age_max: Duration) -> Result<Vec<String>, LakeError> {
        let mut problems = Vec::new();
        for table in self.pin_all_recent(age_max).await? {
            problems.extend(table.problems().await?);
            let metadata = table.table.metadata();
            if is_in_s3_tables(metadata.location()) && !metadata.properties().contains_key(TENANT) {
                problems.push(S3_TABLES_WARNING.to_owned());
            }
        }
        Ok(problems)
    }
}

impl Pinned {
    /// Messages for operators about everything that keeps Watershed from archiving to this table,
    /// maintaining it or reading it correctly.
    ///
    /// # Errors
    /// When the manifest list cannot be read.
    #[boxed]
    pub async fn problems(&self) -> Result<Vec<String>, LakeError> {
        let metadata = self.table.metadata();
        let checks = [
            check_identity(metadata),
            check_required(metadata.current_schema()),
            partitioning(metadata).map(drop),
            check_format(metadata),
            self.manifests().await?.iter().try_for_each(check_deletes),
            self.check_erasure(),
        ];
        let tenant = metadata.properties().get(TENANT);
        let name = tenant.and_then(|name| table_name(&TenantId::new(name).ok()?).ok());
        let name = name.as_deref().unwrap_or("events");
        let message = |error| match error {
            LakeError::Foreign(text) | LakeError::NotCompactable(text) => {
                format!("table {name}: {text}")
            }
            other => format!("table {name}: {other}"),
        };
        Ok(checks
            .into_iter()
            .filter_map(Result::err)
            .map(message)
            .collect())
    }

    fn check_erasure(&self) -> Result<(), LakeError> {
        let metadata = self.table.metadata();
        let Some(last) = erasure::recorded(metadata).map(|(_, number)| number).max() else {
            return Ok(());
        };
        let kept = |by: String| {
            Err(LakeError::Foreign(format!(
                "the files of deleted rows cannot be removed because of {by}"
            )))
        };
        if collectable(&self.table).is_err() {
            return kept("the property gc.enabled: set it to true".to_owned());
        }
        for (name, reference) in refs(metadata)? {
            let mut held = history::held_by(metadata, &reference);
            let is_older = |id| {
                let snapshot = metadata.snapshot_by_id(id);
                snapshot.is_some_and(|snapshot| snapshot.sequence_number() < last)
            };
            if name != MAIN_BRANCH && held.any(is_older) {
                return kept(format!("the tag or branch {name}: remove it"));
            }
        }
        Ok(())
    }
}
