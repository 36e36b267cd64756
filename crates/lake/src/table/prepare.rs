//! Deferred creation and upgrade of the tables, so that a node can start without its catalog.
//!
//! Writes complete the preparation first. Reads do not need it.

use object_store::{Error, ObjectStoreExt as _};
use watershed_supervision::boxed;

use crate::format::s3_tables::{S3_TABLES_WARNING, is_in_s3_tables};
use crate::format::side_files::{INSIDE_DATA, OWNER_FILE, is_inside_data, path};
use crate::storage::failed;
use crate::table::own::table_name;
use crate::table::progress::Preparation;
use crate::table::watermark_of;
use crate::{EventTable, Lake, LakeError};

impl Lake {
    /// Creates missing tables, adds missing columns and applies the partitioning. After a failure the
    /// next call continues; after a success it does nothing.
    ///
    /// # Errors
    /// [`LakeError::Foreign`] for an incompatible table; when the catalog or the storage fails.
    #[boxed]
    pub async fn prepare(&self) -> Result<(), LakeError> {
        let mut state = self.preparation.lock().await;
        if !state.is_complete {
            Box::pin(self.prepare_tables(&mut state)).await?;
            state.is_complete = true;
        }
        Ok(())
    }

    async fn prepare_tables(&self, state: &mut Preparation) -> Result<(), LakeError> {
        let mut configured = vec![self.shared.clone()];
        for tenant in &self.listed {
            configured.push(self.shared.beside(&table_name(tenant)?, tenant.clone()));
        }
        for table in &configured {
            if !state.tables.contains(table.name()) {
                table.create(self.by).await?;
                self.upgrade(table, state).await?;
            }
        }
        if !self.listed.is_empty() {
            self.shared.name_own(&configured[1..]).await?;
        }
        let shared = self.shared.load().await?;
        // Tables of tenants that are no longer configured are still read and maintained.
        for table in self.shared.own_tables(&shared)? {
            if !state.tables.contains(table.name())
                && table.catalog.table_exists(&table.ident).await?
            {
                self.upgrade(&table, state).await?;
            }
        }
        if is_in_s3_tables(shared.metadata().location()) {
            tracing::warn!("{S3_TABLES_WARNING}");
        }
        Ok(())
    }

    async fn upgrade(&self, table: &EventTable, state: &mut Preparation) -> Result<(), LakeError> {
        table
            .add_missing(&crate::schema::fields(), &mut state.refused_hints)
            .await?;
        table.change_to(self.by).await?;
        if table.tenant.is_none() {
            table.place_side_files().await?;
        }
        state.tables.insert(table.name().to_owned());
        Ok(())
    }
}

impl EventTable {
    /// Chooses the locations for a table without rows, by asking its bucket for the owner file.
    async fn place_side_files(&self) -> Result<(), LakeError> {
        let table = self.load().await?;
        if is_inside_data(table.metadata()) || !watermark_of(&table)?.is_empty() {
            return Ok(());
        }
        let [beside, inside] = [false, true].map(|at| path(table.metadata(), OWNER_FILE, at));
        let place = self.files.find(table.file_io(), &beside)?;
        if place.bucket.is_none() {
            return Ok(());
        }
        let denied = match place.store.get(&place.key).await {
            Ok(_) | Err(Error::NotFound { .. }) => return Ok(()),
            Err(denied @ Error::PermissionDenied { .. }) => denied,
            Err(error) => return Err(failed(&beside, error).into()),
        };
        let place = self.files.find(table.file_io(), &inside)?;
        match place.store.head(&place.key).await {
            Ok(_) | Err(Error::NotFound { .. }) => self.set(table, &[(INSIDE_DATA, "true")]).await,
            Err(_also_refused) => Err(failed(&beside, denied).into()),
        }
    }
}
