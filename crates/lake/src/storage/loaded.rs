//! The newest state of each table that a REST catalog has sent to this process.
//!
//! Other catalogs need none of this: they compare a pointer, which costs no request.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use iceberg::TableIdent;
use iceberg::table::Table;
use iceberg_catalog_rest::StorageCredential;
use parking_lot::Mutex;
use watershed_supervision::Opaque;

use super::vended::CREDENTIALS;

/// The longest reuse of vended credentials.
const CREDENTIALS_AGE_MAX: Duration = Duration::from_secs(300);

/// Clones share the tables.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadedTables(Opaque<Mutex<BTreeMap<TableIdent, Arc<Slot>>>>);

#[derive(Debug, Default)]
pub(crate) struct Slot {
    newest: Mutex<Option<Loaded>>,
    /// Held by the reader that loads the table. It has the time and the text of the last failure.
    pub(crate) loading: tokio::sync::Mutex<Option<(Instant, String)>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Loaded {
    pub(crate) table: Table,
    /// The table has every commit that ended before this.
    pub(crate) requested: Instant,
    /// The table has no commit that began after this.
    pub(crate) received: Instant,
    credentials_until: Option<Instant>,
}

impl LoadedTables {
    /// `None` unless a REST catalog has sent the table.
    pub(crate) fn slot(&self, table: &TableIdent) -> Option<Arc<Slot>> {
        self.0.lock().get(table).cloned()
    }

    /// Records the response to a load.
    pub(crate) fn loaded(&self, table: &Table, requested: Instant) {
        let slot = Arc::clone(self.0.lock().entry(table.identifier().clone()).or_default());
        slot.put(
            table.clone(),
            requested,
            credentials_life(table).map(|life| requested + life),
        );
    }

    /// Records the response to a commit. It has no credentials, so those of the last load stay.
    pub(crate) fn committed(&self, table: &Table, requested: Instant) {
        if let Some(slot) = self.slot(table.identifier())
            && let Some(location) = table.metadata_location()
            && let Some(last) = slot.get()
            && let Ok(runtime) = iceberg::Runtime::try_current()
            && let Ok(table) = Table::builder()
                .identifier(table.identifier().clone())
                .file_io(last.table.file_io().clone())
                .metadata(table.metadata_ref())
                .metadata_location(location)
                .runtime(runtime)
                .build()
        {
            slot.put(table, requested, last.credentials_until);
        }
    }

    /// Returns whether any table is shared.
    pub(crate) fn forget(&self) -> bool {
        let slots = self.0.lock();
        for slot in slots.values() {
            *slot.newest.lock() = None;
        }
        !slots.is_empty()
    }
}

impl Slot {
    pub(crate) fn get(&self) -> Option<Loaded> {
        let newest = self.newest.lock().clone()?;
        newest
            .credentials_until
            .is_none_or(|end| Instant::now() < end)
            .then_some(newest)
    }

    fn put(&self, table: Table, requested: Instant, credentials_until: Option<Instant>) {
        let version = |table: &Table| {
            (
                table.metadata().last_sequence_number(),
                table.metadata().last_updated_ms(),
            )
        };
        let mut newest = self.newest.lock();
        let mut received = Instant::now();
        if let Some(last) = &*newest {
            // The responses to overlapping requests arrive in any order.
            if requested < last.received && version(&table) < version(&last.table) {
                return;
            }
            if table
                .metadata_location()
                .is_some_and(|at| Some(at) == last.table.metadata_location())
            {
                received = last.received;
            }
        }
        *newest = Some(Loaded {
            table,
            requested,
            received,
            credentials_until,
        });
    }
}

/// The time for which new queries may use a table's vended credentials: at most half of what they have left.
fn credentials_life(table: &Table) -> Option<Duration> {
    let properties = table.file_io().config().props();
    let scoped = properties
        .get(CREDENTIALS)
        .and_then(|json| serde_json::from_str(json).ok());
    let scoped: Vec<StorageCredential> = scoped.unwrap_or_default();
    let life = |config: &HashMap<String, String>| {
        config.get("s3.access-key-id")?;
        let end_ms = config
            .get("s3.session-token-expires-at-ms")
            .and_then(|ms| ms.parse().ok());
        let left_ms = end_ms
            .unwrap_or(i64::MAX)
            .saturating_sub(chrono::Utc::now().timestamp_millis());
        Some(Duration::from_millis(left_ms.max(0).unsigned_abs() / 2).min(CREDENTIALS_AGE_MAX))
    };
    scoped
        .iter()
        .map(|one| &one.config)
        .chain([properties])
        .filter_map(life)
        .min()
}
