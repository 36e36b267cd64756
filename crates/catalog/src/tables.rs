//! Reads and writes the metadata files of tables, whatever store points to the current ones.

use std::collections::HashMap;
use std::fmt::Debug;
use std::str::FromStr as _;
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::io::FileIO;
use iceberg::spec::{TableMetadata, TableMetadataBuilder, TableMetadataRef};
use iceberg::table::Table;
use iceberg::{
    Error, ErrorKind, MetadataLocation, NamespaceIdent, Result, Runtime, TableCreation, TableIdent,
    TableRequirement, TableUpdate,
};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// A store for the location of each table's current metadata file.
#[async_trait]
pub trait Pointers: Debug + Send + Sync {
    /// The location, if the table exists.
    async fn location(&self, table: &TableIdent) -> Result<Option<String>>;

    /// Points the table at `next` if it points at `previous`. After `false` it does not point at
    /// `next` and never will; after an error the outcome is unknown.
    async fn swap(&self, table: &TableIdent, previous: Option<&str>, next: &str) -> Result<bool>;
}

/// Concurrent readers of a metadata file wait for the first one.
type Parsed = Arc<OnceCell<TableMetadataRef>>;

#[derive(Clone, Debug)]
pub(crate) struct Tables {
    warehouse: String,
    io: FileIO,
    runtime: Runtime,
    /// The last metadata file of each table. Every query needs it, and it never changes.
    newest: Arc<Mutex<HashMap<TableIdent, (String, Parsed)>>>,
}

impl Tables {
    pub(crate) fn new(warehouse: &str, io: FileIO) -> Result<Self> {
        Ok(Self {
            warehouse: warehouse.trim_end_matches('/').to_owned(),
            io,
            runtime: Runtime::try_current()?,
            newest: Arc::default(),
        })
    }

    pub(crate) fn clear_cache(&self) {
        self.newest.lock().clear();
    }

    pub(crate) async fn load(&self, pointers: &dyn Pointers, ident: &TableIdent) -> Result<Table> {
        let location = pointers.location(ident).await?;
        let location = location.ok_or_else(|| no_table(ident))?;
        let read = || async {
            let read = TableMetadata::read_from(&self.io, &location).await;
            read.map(Arc::new).map_err(|error| match error.kind() {
                // Not damage for certain: another engine may use features that are unknown here.
                ErrorKind::DataInvalid => error.with_context("file", &location).with_context(
                    "if it is damaged",
                    "move it away and start once with the setting adopt_lake=true",
                ),
                _ => error,
            })
        };
        let metadata = Arc::clone(self.parsed(ident, &location).get_or_try_init(read).await?);
        self.table(ident, metadata, location)
    }

    fn parsed(&self, ident: &TableIdent, location: &str) -> Parsed {
        let mut newest = self.newest.lock();
        let entry = newest.entry(ident.clone()).or_default();
        if entry.0 != location {
            *entry = (location.to_owned(), Parsed::default());
        }
        Arc::clone(&entry.1)
    }

    pub(crate) async fn create(
        &self,
        pointers: &dyn Pointers,
        namespace: &NamespaceIdent,
        mut creation: TableCreation,
    ) -> Result<Table> {
        let ident = TableIdent::new(namespace.clone(), creation.name.clone());
        let default = || {
            format!(
                "{}/{}/{}",
                self.warehouse,
                namespace.join("/"),
                ident.name()
            )
        };
        creation.location.get_or_insert_with(default);
        let built = TableMetadataBuilder::from_table_creation(creation)?.build()?;
        let first = MetadataLocation::try_new_with_metadata(&built.metadata)?;
        let table = self.publish(pointers, &ident, None, &first, built.metadata);
        table.await?.ok_or_else(|| taken(&ident))
    }

    pub(crate) async fn register(
        &self,
        pointers: &dyn Pointers,
        ident: &TableIdent,
        location: String,
    ) -> Result<Table> {
        let metadata = TableMetadata::read_from(&self.io, &location).await?;
        if pointers.swap(ident, None, &location).await? {
            self.table(ident, metadata.into(), location)
        } else {
            Err(taken(ident))
        }
    }

    /// Applies updates to a table that meets the requirements.
    pub(crate) async fn commit(
        &self,
        pointers: &dyn Pointers,
        ident: &TableIdent,
        requirements: Vec<TableRequirement>,
        updates: Vec<TableUpdate>,
    ) -> Result<Table> {
        let current = self.load(pointers, ident).await?;
        for requirement in &requirements {
            requirement.check(Some(current.metadata()))?;
        }
        let previous = current.metadata_location_result()?;
        let mut builder = (current.metadata().clone()).into_builder(Some(previous.to_owned()));
        for update in updates {
            builder = update.apply(builder)?;
        }
        let built = builder.build()?;
        let next = next_location(previous, &built.metadata)?;
        let table = self.publish(pointers, ident, Some(previous), &next, built.metadata);
        let table = table.await?.ok_or_else(|| {
            let reason = format!("{ident} moved on");
            Error::new(ErrorKind::CatalogCommitConflicts, reason).with_retryable(true)
        })?;
        if deletes_metadata(table.metadata()) {
            for expired in &built.expired_metadata_logs {
                self.delete(&expired.metadata_file).await;
            }
        }
        Ok(table)
    }

    /// Writes a metadata file and points the table at it; `None` if another writer was first.
    async fn publish(
        &self,
        pointers: &dyn Pointers,
        ident: &TableIdent,
        previous: Option<&str>,
        next: &MetadataLocation,
        metadata: TableMetadata,
    ) -> Result<Option<Table>> {
        metadata.write_to(&self.io, next).await?;
        let location = next.to_string();
        if pointers.swap(ident, previous, &location).await? {
            let metadata = Arc::new(metadata);
            // A reader may have been first.
            drop(self.parsed(ident, &location).set(Arc::clone(&metadata)));
            return self.table(ident, metadata, location).map(Some);
        }
        // A lost pointer is restored from the newest file, which must not be this one.
        self.delete(&location).await;
        Ok(None)
    }

    /// A failure does not affect the commit.
    async fn delete(&self, file: &str) {
        if let Err(error) = self.io.delete(file).await {
            tracing::warn!(file, %error, "cannot delete an unused metadata file");
        }
    }

    fn table(&self, ident: &TableIdent, metadata: TableMetadataRef, at: String) -> Result<Table> {
        Table::builder()
            .identifier(ident.clone())
            .metadata(metadata)
            .metadata_location(at)
            .file_io(self.io.clone())
            .runtime(self.runtime.clone())
            .build()
    }
}

/// The next version stays in the folder of the previous one, where a lost pointer is looked for.
fn next_location(previous: &str, metadata: &TableMetadata) -> Result<MetadataLocation> {
    let next = MetadataLocation::from_str(previous)?.with_next_version();
    let next = next.try_with_new_metadata(metadata)?.to_string();
    let (folder, _) = previous.rsplit_once('/').unwrap_or_default();
    let (_, name) = next.rsplit_once('/').unwrap_or_default();
    MetadataLocation::from_str(&format!("{folder}/{name}"))
}

/// `write.metadata.delete-after-commit.enabled`; how many old files stay is `write.metadata.previous-versions-max` (100).
fn deletes_metadata(metadata: &TableMetadata) -> bool {
    let value = metadata
        .properties()
        .get("write.metadata.delete-after-commit.enabled");
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

pub(crate) fn no_table(table: &TableIdent) -> Error {
    Error::new(ErrorKind::TableNotFound, table.to_string())
}

pub(crate) fn taken(table: &TableIdent) -> Error {
    Error::new(ErrorKind::TableAlreadyExists, table.to_string())
}
