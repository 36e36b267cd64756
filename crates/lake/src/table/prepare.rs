//! Deferred creation and upgrade of the tables, so that a node can start without its catalog.
//!
//! Writes complete the preparation first. Reads do not need it.

use std::collections::BTreeSet;

use object_store::{Error, ObjectStoreExt as _};

use crate::format::side_files::{INSIDE_DATA, OWNER_FILE, is_inside_data, path};
use crate::storage::failed;
use crate::table::own::table_name;
use crate::table::watermark_of;
use crate::{EventTable, Lake, LakeError};

impl Lake {
    /// Creates missing tables, adds missing columns and applies the partitioning. After a failure the
    /// next call continues; after a success it does nothing.
    ///
    /// # Errors
    /// [`LakeError::Foreign`] for an incompatible table; when the catalog or the storage fails.
    pub async fn prepare(&self) -> Result<(), LakeError> {
        let mut state = self.preparation.lock().await;
        if !state.is_complete {
            Box::pin(self.prepare_tables(&mut state.tables)).await?;
            state.is_complete = true;
        }
        Ok(())
    }

    async fn prepare_tables(&self, done: &mut BTreeSet<String>) -> Result<(), LakeError> {
        let mut configured = vec![self.shared.clone()];
        for tenant in &self.listed {
            configured.push(self.shared.beside(&table_name(tenant)?, tenant.clone()));
        }
        configured.retain(|table| !done.contains(table.name()));
        for table in configured {
            table.create(self.by).await?;
            self.upgrade(&table).await?;
            if table.tenant.is_some() {
                self.shared.name_own(&table).await?;
            } else {
                table.place_side_files().await?;
            }
            done.insert(table.name().to_owned());
        }
        // Tables of tenants that are no longer configured are still read and maintained.
        for table in self.shared.own_tables(&self.shared.load().await?)? {
            if !done.contains(table.name()) && table.catalog.table_exists(&table.ident).await? {
                self.upgrade(&table).await?;
                done.insert(table.name().to_owned());
            }
        }
        Ok(())
    }

    async fn upgrade(&self, table: &EventTable) -> Result<(), LakeError> {
        table.add_missing(&crate::schema::fields()).await?;
        table.change_to(self.by).await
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
