//! A catalog that consists of pointers alone.

use std::collections::HashMap;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, Namespace, NamespaceIdent, Result, TableCommit, TableCreation,
    TableIdent, TableRequirement, TableUpdate,
};
use watershed_supervision::boxed;

use crate::tables::{Pointers, Tables};

/// Creates, loads and updates tables. Every namespace exists, and nothing is listed or dropped.
#[derive(Clone, Debug)]
pub struct PointerCatalog {
    tables: Tables,
    pointers: Arc<dyn Pointers>,
}

impl PointerCatalog {
    /// A catalog whose new tables go under `warehouse`.
    ///
    /// # Errors
    /// Outside a tokio runtime.
    pub fn new(warehouse: &str, io: FileIO, pointers: Arc<dyn Pointers>) -> Result<Self> {
        let tables = Tables::new(warehouse, io)?;
        Ok(Self { tables, pointers })
    }

    /// The same catalog and cache with other pointers.
    #[must_use]
    pub fn with_pointers(&self, pointers: Arc<dyn Pointers>) -> Self {
        let tables = self.tables.clone();
        Self { tables, pointers }
    }

    /// Like [`crate::SqliteCatalog::commit_updates`].
    ///
    /// # Errors
    /// [`ErrorKind::CatalogCommitConflicts`] when a requirement is not met or another was first.
    #[boxed]
    pub async fn commit_updates(
        &self,
        ident: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<Table> {
        let (tables, pointers) = (&self.tables, &*self.pointers);
        tables.commit(pointers, ident, requirements, updates).await
    }
}

fn unsupported<T>() -> Result<T> {
    let reason = "this catalog only creates, loads and updates tables";
    Err(Error::new(ErrorKind::FeatureUnsupported, reason))
}

type Properties = HashMap<String, String>;

#[async_trait]
impl Catalog for PointerCatalog {
    async fn create_table(&self, name: &NamespaceIdent, table: TableCreation) -> Result<Table> {
        self.tables.create(&*self.pointers, name, table).await
    }
    async fn load_table(&self, ident: &TableIdent) -> Result<Table> {
        self.tables.load(&*self.pointers, ident).await
    }
    async fn table_exists(&self, ident: &TableIdent) -> Result<bool> {
        Ok(self.pointers.location(ident).await?.is_some())
    }
    async fn update_table(&self, mut commit: TableCommit) -> Result<Table> {
        let (requirements, updates) = (commit.take_requirements(), commit.take_updates());
        self.commit_updates(commit.identifier(), requirements, updates)
            .await
    }
    async fn create_namespace(&self, name: &NamespaceIdent, _: Properties) -> Result<Namespace> {
        self.get_namespace(name).await
    }
    async fn get_namespace(&self, name: &NamespaceIdent) -> Result<Namespace> {
        Ok(Namespace::new(name.clone()))
    }
    async fn namespace_exists(&self, _: &NamespaceIdent) -> Result<bool> {
        Ok(true)
    }
    async fn list_namespaces(&self, _: Option<&NamespaceIdent>) -> Result<Vec<NamespaceIdent>> {
        unsupported()
    }
    async fn update_namespace(&self, _: &NamespaceIdent, _: Properties) -> Result<()> {
        unsupported()
    }
    async fn drop_namespace(&self, _: &NamespaceIdent) -> Result<()> {
        unsupported()
    }
    async fn list_tables(&self, _: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        unsupported()
    }
    async fn drop_table(&self, _: &TableIdent) -> Result<()> {
        unsupported()
    }
    async fn purge_table(&self, _: &TableIdent) -> Result<()> {
        unsupported()
    }
    async fn rename_table(&self, _: &TableIdent, _: &TableIdent) -> Result<()> {
        unsupported()
    }
    async fn register_table(&self, _: &TableIdent, _: String) -> Result<Table> {
        unsupported()
    }
}
