//! The catalog whose pointers are in the control group.
//!
//! A table without a pointer is looked for in the warehouse. That is how a cluster takes over from
//! another catalog, and how it continues after a restore or a recovery, which drop the pointers.
//! Commands that run without a control group keep the pointers in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use iceberg::{Error, ErrorKind, Result, TableIdent};
use parking_lot::Mutex;
use watershed_actors::{TableLog, TableLogError, TablePointers};
use watershed_catalog::{PointerCatalog, Pointers};
use watershed_lake::integrity::metadata_version as version;
use watershed_lake::storage::Files;
use watershed_schema::proto::SwapTable;

use crate::bucket::{metadata_folder, newest};

#[derive(Clone, Debug)]
pub(crate) struct ClusterPointers {
    warehouse: String,
    files: Files,
    log: TableLog,
    offline: Arc<Mutex<BTreeMap<String, String>>>,
    /// With `adopt_lake`: the folders whose pointers were compared with the warehouse.
    adopted: Option<Arc<Mutex<BTreeSet<String>>>>,
    may_be_stale: bool,
}

impl ClusterPointers {
    pub(crate) fn new(warehouse: &str, files: &Files, log: TableLog, adopts: bool) -> Self {
        Self {
            warehouse: warehouse.to_owned(),
            files: files.clone(),
            log,
            offline: Arc::default(),
            adopted: adopts.then(Arc::default),
            may_be_stale: false,
        }
    }

    pub(crate) fn catalog(&self) -> Result<PointerCatalog> {
        PointerCatalog::new(&self.warehouse, self.files.io(), Arc::new(self.clone()))
    }

    /// For readers that prefer this node's copy to an error.
    pub(crate) fn stale(self) -> Self {
        Self {
            may_be_stale: true,
            ..self
        }
    }

    async fn newest(&self, folder: &str) -> Result<Option<String>> {
        let failed = |error| Error::new(ErrorKind::Unexpected, format!("{folder}: {error:#}"));
        Box::pin(newest(&self.files, folder)).await.map_err(failed)
    }

    async fn offline_location(&self, folder: String) -> Result<Option<String>> {
        let known = self.offline.lock().get(&folder).cloned();
        if known.is_some() {
            return Ok(known);
        }
        let found = self.newest(&folder).await?;
        Ok(found.map(|found| self.offline.lock().entry(folder).or_insert(found).clone()))
    }

    async fn logged_location(&self, log: &TablePointers, folder: String) -> Result<Option<String>> {
        if self.may_be_stale
            && let Some(location) = log.get_or_local(&folder).await
        {
            return Ok(Some(location));
        }
        let mut known = log.get(&folder).await.map_err(unavailable)?;
        let adopts = (self.adopted.as_ref()).is_some_and(|done| !done.lock().contains(&folder));
        if (known.is_none() || adopts)
            && let Some(location) = self.newest(&folder).await?
            && known.as_deref().and_then(version) < version(&location)
        {
            tracing::info!(location, "the catalog takes over a table of the warehouse");
            let swap = SwapTable {
                folder: folder.clone(),
                expected: known.unwrap_or_default(),
                location,
            };
            log.swap(swap).await.map_err(unavailable)?;
            known = log.get(&folder).await.map_err(unavailable)?;
        }
        if let Some(done) = self.adopted.as_ref().filter(|_| adopts) {
            done.lock().insert(folder);
        }
        Ok(known)
    }
}

/// Not a kind that a read repeats at once: it has already waited for an election.
#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn unavailable(error: TableLogError) -> Error {
    Error::new(ErrorKind::PreconditionFailed, error.to_string())
}

#[async_trait]
impl Pointers for ClusterPointers {
    async fn location(&self, table: &TableIdent) -> Result<Option<String>> {
        let folder = metadata_folder(&self.warehouse, table.name());
        match self.log.pointers() {
            Some(log) => self.logged_location(log, folder).await,
            None => self.offline_location(folder).await,
        }
    }

    async fn swap(&self, table: &TableIdent, previous: Option<&str>, next: &str) -> Result<bool> {
        let folder = metadata_folder(&self.warehouse, table.name());
        let Some(log) = self.log.pointers() else {
            let mut offline = self.offline.lock();
            let is_current = offline.get(&folder).map(String::as_str) == previous;
            offline.extend(is_current.then(|| (folder, next.to_owned())));
            return Ok(is_current);
        };
        let swap = SwapTable {
            folder,
            expected: previous.unwrap_or_default().to_owned(),
            location: next.to_owned(),
        };
        log.swap(swap).await.map_err(unavailable)
    }
}
