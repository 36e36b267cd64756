//! The catalog in a SQLite file.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::table::Table;
use iceberg::{
    Catalog, Error, ErrorKind, Namespace, NamespaceIdent, Result, TableCommit, TableCreation,
    TableIdent, TableRequirement, TableUpdate,
};
use rusqlite::params;
use watershed_supervision::boxed;

use crate::db::{Db, Guard, all, execute, first};
use crate::tables::{Pointers, Tables, no_table, taken};

/// PyIceberg's mark of a namespace without properties.
const EXISTS: &str = "exists";

/// A catalog in one SQLite file.
#[derive(Clone, Debug)]
pub struct SqliteCatalog {
    db: Db,
    name: String,
    tables: Tables,
}

impl SqliteCatalog {
    /// Opens or creates the file. `name` is the catalog's name inside it, `warehouse` the folder or address new tables go under.
    /// Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// When the file cannot be opened or is no such catalog.
    #[boxed]
    pub async fn open(path: &Path, name: &str, warehouse: &str, io: FileIO) -> Result<Self> {
        let catalog = Self::new(name, warehouse, io)?;
        catalog.connect(path).await?;
        Ok(catalog)
    }

    /// Creates a catalog whose operations fail until [`SqliteCatalog::connect`] is called.
    ///
    /// # Errors
    /// Outside a tokio runtime.
    pub fn new(name: &str, warehouse: &str, io: FileIO) -> Result<Self> {
        Ok(Self {
            db: Db::default(),
            name: name.to_owned(),
            tables: Tables::new(warehouse, io)?,
        })
    }

    /// Opens or creates the file for this catalog and all its clones, replacing an earlier one.
    ///
    /// # Errors
    /// When the file cannot be opened or is not a catalog.
    #[boxed]
    pub async fn connect(&self, path: &Path) -> Result<()> {
        self.tables.clear_cache();
        self.db.connect(path).await
    }

    /// Returns a clone whose operations fail while `guard` does.
    #[must_use]
    pub fn guarded(&self, guard: Guard) -> Self {
        let mut guarded = self.clone();
        guarded.db.guard = Some(guard);
        guarded
    }

    /// Points a table at a metadata file unconditionally, adding the table if necessary.
    ///
    /// # Errors
    /// When the catalog file cannot be written.
    #[boxed]
    pub async fn set_location(&self, namespace: &str, table: &str, location: &str) -> Result<()> {
        let values = [&self.name, namespace, table, location].map(str::to_owned);
        self.db
            .write(move |db| {
                let sql = "INSERT OR IGNORE INTO iceberg_namespace_properties VALUES (?1, ?2, ?3, 'true')";
                execute(db, sql, params![values[0], values[1], EXISTS])?;
                let sql = "INSERT OR REPLACE INTO iceberg_tables (catalog_name, table_namespace, table_name, metadata_location)
                           VALUES (?1, ?2, ?3, ?4)";
                execute(db, sql, values).map(drop)
            })
            .await
    }

    fn key(&self, table: &TableIdent) -> (String, String, String) {
        (
            self.name.clone(),
            table.namespace().join("."),
            table.name().to_owned(),
        )
    }

    /// Applies updates to a table that meets the requirements; what [`Catalog::update_table`] does, for updates that no
    /// transaction of the `iceberg` crate makes (its `TableCommit` cannot be built outside of it).
    ///
    /// # Errors
    /// [`ErrorKind::CatalogCommitConflicts`] when a requirement is not met or another was first: nothing is applied.
    #[boxed]
    pub async fn commit_updates(
        &self,
        ident: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<Table> {
        self.tables.commit(self, ident, requirements, updates).await
    }

    async fn put_namespace(
        &self,
        namespace: &NamespaceIdent,
        properties: HashMap<String, String>,
    ) -> Result<()> {
        let (name, ns) = (self.name.clone(), namespace.join("."));
        self.db
            .write(move |db| {
                let sql = "DELETE FROM iceberg_namespace_properties WHERE catalog_name = ?1 AND namespace = ?2";
                execute(db, sql, params![name, ns])?;
                let insert = "INSERT OR REPLACE INTO iceberg_namespace_properties VALUES (?1, ?2, ?3, ?4)";
                execute(db, insert, params![name, ns, EXISTS, "true"])?;
                let mut properties = properties.into_iter();
                properties.try_for_each(|(key, value)| execute(db, insert, params![name, ns, key, value]).map(drop))
            })
            .await
    }

    async fn properties(
        &self,
        namespace: &NamespaceIdent,
    ) -> Result<Option<HashMap<String, String>>> {
        let (name, ns) = (self.name.clone(), namespace.join("."));
        let sql = "SELECT property_key, property_value FROM iceberg_namespace_properties
                   WHERE catalog_name = ?1 AND namespace = ?2";
        let rows: Vec<(String, String)> = self
            .db
            .read(move |db| {
                all(db, sql, params![name, ns], |row| {
                    Ok((row.get(0)?, row.get(1)?))
                })
            })
            .await?;
        Ok((!rows.is_empty()).then(|| rows.into_iter().filter(|(key, _)| key != EXISTS).collect()))
    }
}

#[async_trait]
impl Pointers for SqliteCatalog {
    async fn location(&self, table: &TableIdent) -> Result<Option<String>> {
        let (name, ns, table) = self.key(table);
        let sql = "SELECT metadata_location FROM iceberg_tables
                   WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3";
        self.db
            .read(move |db| first(db, sql, params![name, ns, table], |row| row.get(0)))
            .await
    }

    async fn swap(&self, table: &TableIdent, previous: Option<&str>, next: &str) -> Result<bool> {
        let ((name, ns, table), next) = (self.key(table), next.to_owned());
        // Only the columns that both of PyIceberg's layouts have; a null `iceberg_type` means a table.
        let insert = "INSERT OR IGNORE INTO iceberg_tables (catalog_name, table_namespace, table_name, metadata_location)
                      VALUES (?1, ?2, ?3, ?4)";
        let update = "UPDATE iceberg_tables SET metadata_location = ?4, previous_metadata_location = ?5
                      WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3 AND metadata_location = ?5";
        let previous = previous.map(str::to_owned);
        let rows = self.db.write(move |db| match previous {
            None => execute(db, insert, params![name, ns, table, next]),
            Some(previous) => execute(db, update, params![name, ns, table, next, previous]),
        });
        Ok(rows.await? == 1)
    }
}

#[async_trait]
impl Catalog for SqliteCatalog {
    async fn list_namespaces(
        &self,
        parent: Option<&NamespaceIdent>,
    ) -> Result<Vec<NamespaceIdent>> {
        let name = self.name.clone();
        let sql =
            "SELECT DISTINCT namespace FROM iceberg_namespace_properties WHERE catalog_name = ?1";
        let names: Vec<String> = self
            .db
            .read(move |db| all(db, sql, params![name], |row| row.get(0)))
            .await?;
        let start = parent.map_or_else(String::new, |parent| parent.join(".") + ".");
        let below = names
            .iter()
            .filter_map(|name| Some(start.clone() + name.strip_prefix(&start)?.split('.').next()?));
        let below: BTreeSet<String> = below.collect();
        below
            .iter()
            .map(|name| NamespaceIdent::from_strs(name.split('.')))
            .collect()
    }

    async fn create_namespace(
        &self,
        namespace: &NamespaceIdent,
        properties: HashMap<String, String>,
    ) -> Result<Namespace> {
        if self.namespace_exists(namespace).await? {
            return Err(Error::new(
                ErrorKind::NamespaceAlreadyExists,
                format!("{namespace:?}"),
            ));
        }
        self.put_namespace(namespace, properties.clone()).await?;
        Ok(Namespace::with_properties(namespace.clone(), properties))
    }

    async fn get_namespace(&self, namespace: &NamespaceIdent) -> Result<Namespace> {
        let properties = self
            .properties(namespace)
            .await?
            .ok_or_else(|| no_namespace(namespace))?;
        Ok(Namespace::with_properties(namespace.clone(), properties))
    }

    async fn namespace_exists(&self, namespace: &NamespaceIdent) -> Result<bool> {
        Ok(self.properties(namespace).await?.is_some())
    }

    async fn update_namespace(
        &self,
        namespace: &NamespaceIdent,
        properties: HashMap<String, String>,
    ) -> Result<()> {
        self.get_namespace(namespace).await?;
        self.put_namespace(namespace, properties).await
    }

    async fn drop_namespace(&self, namespace: &NamespaceIdent) -> Result<()> {
        if !self.list_tables(namespace).await?.is_empty() {
            return Err(Error::new(
                ErrorKind::DataInvalid,
                format!("{namespace:?} is not empty"),
            ));
        }
        let (name, ns) = (self.name.clone(), namespace.join("."));
        let sql =
            "DELETE FROM iceberg_namespace_properties WHERE catalog_name = ?1 AND namespace = ?2";
        self.db
            .write(move |db| execute(db, sql, params![name, ns]).map(drop))
            .await
    }

    async fn list_tables(&self, namespace: &NamespaceIdent) -> Result<Vec<TableIdent>> {
        self.get_namespace(namespace).await?;
        let (name, ns) = (self.name.clone(), namespace.join("."));
        let sql = "SELECT table_name FROM iceberg_tables WHERE catalog_name = ?1 AND table_namespace = ?2 ORDER BY 1";
        let names: Vec<String> = self
            .db
            .read(move |db| all(db, sql, params![name, ns], |row| row.get(0)))
            .await?;
        Ok(names
            .into_iter()
            .map(|name| TableIdent::new(namespace.clone(), name))
            .collect())
    }

    async fn create_table(
        &self,
        namespace: &NamespaceIdent,
        creation: TableCreation,
    ) -> Result<Table> {
        self.get_namespace(namespace).await?;
        self.tables.create(self, namespace, creation).await
    }

    async fn load_table(&self, ident: &TableIdent) -> Result<Table> {
        self.tables.load(self, ident).await
    }

    async fn drop_table(&self, ident: &TableIdent) -> Result<()> {
        let (name, ns, table) = self.key(ident);
        let sql = "DELETE FROM iceberg_tables WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3";
        let rows = self
            .db
            .write(move |db| execute(db, sql, params![name, ns, table]))
            .await?;
        if rows == 1 {
            Ok(())
        } else {
            Err(no_table(ident))
        }
    }

    async fn purge_table(&self, _table: &TableIdent) -> Result<()> {
        Err(Error::new(
            ErrorKind::FeatureUnsupported,
            "this catalog deletes no data",
        ))
    }

    async fn table_exists(&self, ident: &TableIdent) -> Result<bool> {
        Ok(self.location(ident).await?.is_some())
    }

    async fn rename_table(&self, from: &TableIdent, to: &TableIdent) -> Result<()> {
        self.get_namespace(to.namespace()).await?;
        let ((name, ns, table), (_, to_ns, to_table)) = (self.key(from), self.key(to));
        let sql = "UPDATE OR IGNORE iceberg_tables SET table_namespace = ?4, table_name = ?5
                   WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3";
        let exists = self.table_exists(from).await?;
        let rows = self
            .db
            .write(move |db| execute(db, sql, params![name, ns, table, to_ns, to_table]))
            .await?;
        match (exists, rows) {
            (_, 1) => Ok(()),
            (true, _) => Err(taken(to)),
            (false, _) => Err(no_table(from)),
        }
    }

    async fn register_table(&self, ident: &TableIdent, location: String) -> Result<Table> {
        self.get_namespace(ident.namespace()).await?;
        self.tables.register(self, ident, location).await
    }

    async fn update_table(&self, mut commit: TableCommit) -> Result<Table> {
        let (requirements, updates) = (commit.take_requirements(), commit.take_updates());
        self.commit_updates(commit.identifier(), requirements, updates)
            .await
    }
}

fn no_namespace(namespace: &NamespaceIdent) -> Error {
    Error::new(ErrorKind::NamespaceNotFound, format!("{namespace:?}"))
}
