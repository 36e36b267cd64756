//! One table of events, shared or a tenant's own, and the numbers kept in its properties.

pub(crate) mod erasure;
pub(crate) mod evolve;
pub(crate) mod fit;
pub(crate) mod hints;
pub(crate) mod lake;
pub(crate) mod own;
mod prepare;
mod progress;
pub(crate) mod repartition;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use backon::Retryable;
use iceberg::table::Table;
use iceberg::transaction::{ApplyTransactionAction, Transaction};
use iceberg::{Catalog, ErrorKind, TableCreation, TableIdent};
use watershed_schema::{Epoch, Seq, ShardId, TenantId};
use watershed_supervision::boxed;

use crate::catalog::commits::Commits;
use crate::catalog::pinned::PinnedCatalog;
use crate::catalog::refs::main_retention;
use crate::partitioning::Partitioning;
use crate::storage::Files;
use crate::{LakeError, schema, storage::backoff};

/// For each shard the first sequence number that is not in the lake.
pub type Watermark = BTreeMap<ShardId, Seq>;

pub(crate) const WATERMARK: &str = "watershed.watermark";
pub(crate) const EPOCH: &str = "watershed.epoch";
pub(crate) const COMMIT_ID: &str = "watershed.commit_id";
/// The tenant of a per-tenant table.
pub(crate) const TENANT: &str = "watershed.tenant";
/// When an own table was made, milliseconds since 1970: before, nothing can have been in it.
const MADE: &str = "watershed.made_ms";

/// A table of events in the catalog.
#[derive(Clone, Debug)]
pub struct EventTable {
    pub(crate) catalog: Arc<dyn Catalog>,
    pub(crate) ident: TableIdent,
    /// Its tenant; `None` for the shared table.
    pub(crate) tenant: Option<TenantId>,
    pub(crate) files: Files,
    pub(crate) updates: Option<Commits>,
}

impl EventTable {
    /// Its name in the catalog, without the namespace.
    #[must_use]
    pub fn name(&self) -> &str {
        self.ident.name()
    }

    /// Its tenant; `None` for the shared table.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantId> {
        self.tenant.as_ref()
    }

    /// Makes namespace, table and columns where they are missing. A table of ours stays partitioned as it is.
    pub(crate) async fn open(&self, by: Partitioning) -> Result<(), LakeError> {
        (|| self.create(by))
            .retry(backoff::commit())
            .when(LakeError::is_retryable)
            .await?;
        self.evolve(&schema::fields()).await?;
        fit::partitioning(self.load().await?.metadata()).map(drop)
    }

    async fn create(&self, by: Partitioning) -> Result<(), LakeError> {
        if self.catalog.table_exists(&self.ident).await? {
            return Ok(());
        }
        let namespace = self.ident.namespace();
        // The shared table comes first, so the others find the namespace.
        let mut without_namespace = None;
        if self.tenant.is_none() {
            let created = self.catalog.create_namespace(namespace, HashMap::new());
            without_namespace = unless(ErrorKind::NamespaceAlreadyExists, created.await).err();
        }
        let created = self.catalog.create_table(namespace, self.creation(by)?);
        match (created.await, without_namespace) {
            (Err(error), Some(cause)) if error.kind() == ErrorKind::NamespaceNotFound => Err(cause),
            (created, _) => unless(ErrorKind::TableAlreadyExists, created),
        }
    }

    fn creation(&self, by: Partitioning) -> iceberg::Result<TableCreation> {
        let now = chrono::Utc::now().timestamp_millis().to_string();
        let own = self
            .tenant
            .iter()
            .flat_map(|tenant| [(TENANT, tenant.as_str()), (MADE, now.as_str())]);
        Ok(TableCreation::builder()
            .name(self.name().to_owned())
            .schema(schema::events()?)
            .partition_spec(by.spec()?)
            .sort_order(schema::initial_sort_order())
            .properties(own.map(|(key, value)| (key.to_owned(), value.to_owned())))
            .build())
    }

    /// The newest watermark.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn watermark(&self) -> Result<Watermark, LakeError> {
        watermark_of(&self.load().await?)
    }

    /// Whether the catalog has the table. Transient failures are retried, as for a load.
    async fn exists(&self) -> Result<bool, LakeError> {
        let exists = || async { Ok(self.catalog.table_exists(&self.ident).await?) };
        exists
            .retry(backoff::read())
            .when(LakeError::is_passing)
            .await
    }

    /// The table as it is now.
    pub(crate) async fn load(&self) -> Result<Table, LakeError> {
        let load = || async { Ok(self.catalog.load_table(&self.ident).await?) };
        let table = load
            .retry(backoff::read())
            .when(LakeError::is_passing)
            .await?;
        let theirs = table
            .metadata()
            .properties()
            .get(TENANT)
            .map(String::as_str);
        if theirs == self.tenant.as_ref().map(TenantId::as_str) {
            return Ok(table);
        }
        let (name, ours) = (
            self.name(),
            self.tenant.as_ref().map_or("unset", TenantId::as_str),
        );
        Err(LakeError::Foreign(format!(
            "{name}: its property {TENANT} is {theirs:?}, it should be {ours}"
        )))
    }

    /// Sets properties of the table as it was read, or nothing.
    pub(crate) async fn set(
        &self,
        table: Table,
        properties: &[(&str, &str)],
    ) -> Result<(), LakeError> {
        let transaction = Transaction::new(&table);
        let update = transaction.update_table_properties();
        let update = properties.iter().fold(update, |update, (key, value)| {
            update.set((*key).to_owned(), (*value).to_owned())
        });
        self.commit_metadata(table, update.apply(transaction)?)
            .await
    }

    /// The catalog for a transaction that appends to the table as it was loaded.
    pub(crate) fn appending(&self, table: Table) -> Result<PinnedCatalog, LakeError> {
        let has_settings = main_retention(table.metadata())?.is_some();
        let is_needed = |commits: &Commits| has_settings || commits.must_date(table.metadata());
        Ok(PinnedCatalog {
            inner: Arc::clone(&self.catalog),
            guard: self.updates.clone().filter(is_needed),
            table,
        })
    }

    /// Commits a transaction that adds no snapshot, unless the table has changed since it was loaded.
    async fn commit_metadata(
        &self,
        table: Table,
        transaction: Transaction,
    ) -> Result<(), LakeError> {
        transaction
            .commit(&PinnedCatalog {
                inner: Arc::clone(&self.catalog),
                table,
                guard: self.updates.clone(),
            })
            .await?;
        Ok(())
    }
}

/// Another node may create it at the same time: that is as good.
fn unless<T>(fine: ErrorKind, result: iceberg::Result<T>) -> Result<(), LakeError> {
    match result {
        Err(error) if error.kind() != fine => Err(error.into()),
        _ => Ok(()),
    }
}

/// The first sequence number of a shard that is not in the lake.
#[must_use]
pub fn archived_below(watermark: &Watermark, shard: ShardId) -> Seq {
    watermark.get(&shard).copied().unwrap_or(Seq::FIRST)
}

pub(crate) fn watermark_of(table: &Table) -> Result<Watermark, LakeError> {
    let text = table.metadata().properties().get(WATERMARK);
    text.map_or_else(
        || Ok(Watermark::new()),
        |text| Ok(serde_json::from_str(text)?),
    )
}

pub(crate) fn made_ms(table: &Table) -> Option<i64> {
    table.metadata().properties().get(MADE)?.parse().ok()
}

pub(crate) fn epoch_of(table: &Table) -> Result<Epoch, LakeError> {
    let Some(text) = table.metadata().properties().get(EPOCH) else {
        return Ok(Epoch(0));
    };
    text.parse()
        .map(Epoch)
        .map_err(|_no_number: std::num::ParseIntError| LakeError::Property(EPOCH))
}

/// Only the newest owner changes the table: its archiver and its maintenance.
pub(crate) fn fence(table: &Table, ours: Epoch) -> Result<(), LakeError> {
    let stored = epoch_of(table)?;
    if ours < stored {
        Err(LakeError::Fenced { ours, stored })
    } else {
        Ok(())
    }
}
