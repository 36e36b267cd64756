//! A catalog that keeps showing the table that was examined, so that its compare-and-swap guards the examination.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::TableUpdate;
use iceberg::spec::TableMetadata;
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, Namespace, NamespaceIdent, Result, TableCommit, TableCreation,
    TableIdent,
};

use super::commits::{Commits, undated};
use super::refs::{main_retention, unchanged};

#[derive(Debug)]
pub(crate) struct PinnedCatalog {
    pub(crate) inner: Arc<dyn Catalog>,
    pub(crate) table: Table,
    /// Set for transactions without a snapshot, to add the requirements that iceberg-rust omits for them,
    /// for a branch with settings, which it would drop, and where it would date the commit wrongly.
    /// Such a commit returns the pinned table.
    pub(crate) guard: Option<Commits>,
}

/// `chaos` takes the pin out on purpose, to see its checker find it.
fn is_unpinned() -> bool {
    watershed_supervision::fail_point!("lake::unpinned", |_| true);
    false
}

fn refused<T>() -> Result<T> {
    Err(Error::new(
        ErrorKind::FeatureUnsupported,
        "a pinned catalog only commits",
    ))
}

#[async_trait]
impl Catalog for PinnedCatalog {
    async fn load_table(&self, table: &TableIdent) -> Result<Table> {
        if is_unpinned() {
            return self.inner.load_table(table).await;
        }
        match undated(self.table.metadata())? {
            Some(metadata) => with_metadata(&self.table, metadata),
            None => Ok(self.table.clone()),
        }
    }
    async fn update_table(&self, mut commit: TableCommit) -> Result<Table> {
        let result = match &self.guard {
            None => self.inner.update_table(commit).await,
            Some(guard) => {
                let requirements = [unchanged(&self.table), commit.take_requirements()].concat();
                let mut updates = commit.take_updates();
                for update in &mut updates {
                    if let TableUpdate::SetSnapshotRef { reference, .. } = update
                        && let Some(retention) = main_retention(self.table.metadata())?
                    {
                        reference.retention = retention;
                    }
                }
                let result = guard.update(&self.table, requirements, updates).await;
                result.map(|()| self.table.clone())
            }
        };
        // Turns off the transaction's own retries: the caller must examine the table again first.
        result.map_err(|error| error.with_retryable(false))
    }
    async fn list_namespaces(
        &self,
        _parent: Option<&NamespaceIdent>,
    ) -> Result<Vec<NamespaceIdent>> {
        refused()
    }
    async fn create_namespace(
        &self,
        _name: &NamespaceIdent,
        _: HashMap<String, String>,
    ) -> Result<Namespace> {
        refused()
    }
    async fn get_namespace(&self, _namespace: &NamespaceIdent) -> Result<Namespace> {
        refused()
    }
    async fn namespace_exists(&self, _namespace: &NamespaceIdent) -> Result<bool> {
        refused()
    }
    async fn update_namespace(
        &self,
        _name: &NamespaceIdent,
        _: HashMap<String, String>,
    ) -> Result<()> {
        refused()
    }
    async fn drop_namespace(&self, _namespace: &NamespaceIdent) -> Result<()> {
        refused()
    }
    async fn list_tables(&self, _namespace: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        refused()
    }
    async fn create_table(
        &self,
        _namespace: &NamespaceIdent,
        _creation: TableCreation,
    ) -> Result<Table> {
        refused()
    }
    async fn drop_table(&self, _table: &TableIdent) -> Result<()> {
        refused()
    }
    async fn purge_table(&self, _table: &TableIdent) -> Result<()> {
        refused()
    }
    async fn table_exists(&self, _table: &TableIdent) -> Result<bool> {
        refused()
    }
    async fn rename_table(&self, _from: &TableIdent, _to: &TableIdent) -> Result<()> {
        refused()
    }
    async fn register_table(&self, _table: &TableIdent, _location: String) -> Result<Table> {
        refused()
    }
}

/// The table with other metadata, to show to a transaction.
pub(crate) fn with_metadata(table: &Table, metadata: TableMetadata) -> Result<Table> {
    Table::builder()
        .metadata(metadata)
        .file_io(table.file_io().clone())
        .identifier(table.identifier().clone())
        .runtime(iceberg::Runtime::try_current()?)
        .metadata_location(table.metadata_location_result()?)
        .build()
}
