//! The lake: one table that all tenants share, and one for each tenant that has its own.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use backon::Retryable;
use iceberg::{Catalog, NamespaceIdent, TableIdent};
use parking_lot::Mutex;
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::catalog::commits::Commits;
use crate::error::TableNameTooLong;
use crate::partitioning::Partitioning;
use crate::storage::Files;
use crate::storage::turns::Turn;
use crate::table::EventTable;
use crate::table::own::table_name;
use crate::table::progress::{Fenced, Preparation};
use crate::{LakeError, Updates, Watermark, storage::backoff};

const NAMESPACE: &str = "watershed";
const SHARED: &str = "events";

/// The tables `watershed.events` and `watershed.events_…`.
#[derive(Clone, Debug)]
pub struct Lake {
    pub(crate) shared: EventTable,
    /// The tenants whose new rows go to their own table.
    pub(crate) listed: BTreeSet<TenantId>,
    /// The partitioning of new tables.
    pub(super) by: Partitioning,
    pub(super) preparation: Arc<tokio::sync::Mutex<Preparation>>,
    pub(crate) fenced: Arc<Mutex<Fenced>>,
    /// The catalog for queries, if they have their own.
    query_catalog: Option<Arc<dyn Catalog>>,
    /// The longest time for which queries share a loaded table.
    pub(crate) table_age_max: Duration,
}

impl Lake {
    /// Creates the lake without contacting the catalog; [`Lake::prepare`] or the first write does that.
    #[must_use]
    pub fn new(catalog: Arc<dyn Catalog>, by: Partitioning) -> Self {
        let ident = TableIdent::new(NamespaceIdent::new(NAMESPACE.to_owned()), SHARED.to_owned());
        let shared = EventTable {
            catalog,
            ident,
            tenant: None,
            files: Files::default(),
            updates: None,
        };
        Self {
            shared,
            listed: BTreeSet::new(),
            by,
            preparation: Arc::default(),
            fenced: Arc::default(),
            query_catalog: None,
            table_age_max: Duration::ZERO,
        }
    }

    /// Like [`Lake::with_own_tables`], but leaves the creation of the tables to [`Lake::prepare`].
    #[must_use]
    pub fn listing(self, tenants: impl IntoIterator<Item = TenantId>) -> Self {
        Self {
            listed: tenants.into_iter().collect(),
            preparation: Arc::default(),
            ..self
        }
    }

    /// Opens all tables; creates namespace, shared table and columns where they are missing. A table of ours stays
    /// partitioned as it is, a new one is by hour.
    ///
    /// # Errors
    /// [`LakeError::Foreign`] for a table that is not like ours, else when the catalog or the storage fails.
    #[boxed]
    pub async fn open(catalog: Arc<dyn Catalog>) -> Result<Self, LakeError> {
        Self::open_by(catalog, Partitioning::default()).await
    }

    /// Like [`Lake::open`]; a table that is not there yet is partitioned like this. Those that are there:
    /// [`Lake::partition_by`].
    ///
    /// # Errors
    /// Like [`Lake::open`].
    #[boxed]
    pub async fn open_by(catalog: Arc<dyn Catalog>, by: Partitioning) -> Result<Self, LakeError> {
        let lake = Self::new(catalog, by);
        lake.shared.open(by).await?;
        lake.preparation.lock().await.is_complete = true;
        for table in lake.tables().await? {
            table.evolve(&crate::schema::fields()).await?;
        }
        Ok(lake)
    }

    /// The same lake; rows of these tenants go to a table of their own from now on, which is made where it is missing.
    /// Those of others go to the shared one, also where a table of their own is left from before.
    ///
    /// # Errors
    /// Like [`Lake::open`]; [`LakeError::TableName`].
    pub async fn with_own_tables(
        self,
        tenants: impl IntoIterator<Item = TenantId>,
    ) -> Result<Self, LakeError> {
        let listed: BTreeSet<TenantId> = tenants.into_iter().collect();
        for tenant in &listed {
            let name = table_name(tenant)?;
            let own = self.shared.beside(&name, tenant.clone());
            own.open(self.by).await?;
            (|| self.shared.name_own(std::slice::from_ref(&own)))
                .retry(backoff::commit())
                .when(LakeError::is_retryable)
                .await?;
        }
        Ok(Self { listed, ..self })
    }

    /// The same lake for readers of files in buckets that are reached like this ([`crate::Pinned::place`]).
    #[must_use]
    pub fn with_files(self, files: Files) -> Self {
        Self {
            shared: EventTable {
                files,
                ..self.shared
            },
            ..self
        }
    }

    /// The same lake with the way into its catalog that compaction takes ([`Lake::compact`]).
    #[must_use]
    pub fn with_updates(self, updates: Arc<dyn Updates>) -> Self {
        Self {
            shared: EventTable {
                updates: Some(Commits::new(updates)),
                ..self.shared
            },
            ..self
        }
    }

    /// Dates the commits of this lake and its clones by `now_ms` instead of this machine's clock.
    pub fn set_clock(&self, now_ms: impl Fn() -> i64 + Send + Sync + 'static) {
        if let Some(commits) = &self.shared.updates {
            commits.set_clock(Box::new(now_ms));
        }
    }

    /// The same lake with a catalog that prefers an outdated table to an error.
    #[must_use]
    pub fn with_query_catalog(mut self, catalog: Arc<dyn Catalog>) -> Self {
        self.query_catalog = Some(catalog);
        self
    }

    /// The lake for queries. They check the watermark against the shards themselves.
    #[must_use]
    pub fn for_queries(&self, table_age_max: Duration) -> Self {
        let mut lake = self.clone();
        lake.table_age_max = table_age_max;
        if let Some(catalog) = &self.query_catalog {
            lake.shared.catalog = Arc::clone(catalog);
        }
        lake
    }

    /// Waits for the turn to hold many rows in memory. Call it before reading a run; merges take
    /// their own turns.
    #[boxed]
    pub async fn turn(&self) -> Turn {
        self.shared.files.turns().next().await
    }

    /// All tables that there are, the shared one first.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn tables(&self) -> Result<Vec<EventTable>, LakeError> {
        let mut tables = vec![self.shared.clone()];
        for own in self.shared.own_tables(&self.shared.load().await?)? {
            if own.exists().await? {
                tables.push(own);
            } else {
                tracing::warn!(
                    table = own.name(),
                    "a tenant's table is missing from the catalog: its rows cannot be read"
                );
            }
        }
        Ok(tables)
    }

    /// The position up to which each shard is archived: that of the shared table, which is
    /// committed last.
    ///
    /// # Errors
    /// When the catalog or the storage fails.
    #[boxed]
    pub async fn watermark(&self) -> Result<Watermark, LakeError> {
        self.prepare().await?;
        self.shared.watermark().await
    }

    /// Whether the catalog is a file, so that loading a table costs no request to a server.
    #[must_use]
    pub fn has_local_catalog(&self) -> bool {
        self.shared.files.guard().is_some()
    }
}

impl From<TableNameTooLong> for LakeError {
    fn from(error: TableNameTooLong) -> Self {
        Self::TableName(error)
    }
}
