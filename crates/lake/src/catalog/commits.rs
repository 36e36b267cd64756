//! Gives each commit a time that the table accepts, whatever the clock says.
//!
//! Iceberg refuses a commit that is dated more than a minute before the table's last one. Libraries
//! and catalog servers date a commit by its snapshot, and by their own clock if it has none. So a
//! snapshot is never dated before the table, and a commit without one adds and removes a placeholder.
//! [`super::timeline`] reads the real times.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use iceberg::spec::{Operation, Snapshot, Summary, TableMetadata, TableMetadataBuilder};
use iceberg::table::Table;
use iceberg::{Result, TableRequirement, TableUpdate};
use parking_lot::RwLock;

use super::Updates;
use super::refs::unchanged;
use super::timeline::{COMMITTED, SKEW_MS_MAX};

/// Up to this difference, a commit that is dated by this machine's clock is accepted.
const SLACK_MS: i64 = SKEW_MS_MAX / 2;
/// A timestamp that is later than its commit by no more than this needs no correction.
const ERROR_MS_MAX: i64 = 1_000;
const PLACEHOLDER_ID: i64 = i64::MAX;

type Clock = Box<dyn Fn() -> i64 + Send + Sync>;

/// The way of all updates into the catalog. Clones share their clock.
#[derive(Clone)]
pub(crate) struct Commits {
    catalog: Arc<dyn Updates>,
    clock: Arc<RwLock<Clock>>,
}

impl fmt::Debug for Commits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.catalog.fmt(f)
    }
}

impl Commits {
    pub(crate) fn new(catalog: Arc<dyn Updates>) -> Self {
        let clock = Arc::new(RwLock::new(Box::new(wall_ms) as Clock));
        Self { catalog, clock }
    }

    pub(crate) fn set_clock(&self, now_ms: Clock) {
        *self.clock.write() = now_ms;
    }

    fn now_ms(&self) -> i64 {
        (self.clock.read())()
    }

    /// Whether this machine's clock must not date the table's next commit.
    pub(crate) fn must_date(&self, metadata: &TableMetadata) -> bool {
        is_unusual(metadata, self.now_ms())
    }

    /// Applies all updates to the table if it meets all requirements, else none.
    pub(crate) async fn update(
        &self,
        table: &Table,
        mut requirements: Vec<TableRequirement>,
        mut updates: Vec<TableUpdate>,
    ) -> Result<()> {
        let (metadata, now_ms) = (table.metadata(), self.now_ms());
        let is_unusual = is_unusual(metadata, now_ms);
        let at_ms = now_ms.max(latest_ms(metadata).saturating_add(is_unusual.into()));
        let mut has_snapshot = false;
        for update in &mut updates {
            if let TableUpdate::AddSnapshot { snapshot } = update {
                (*snapshot, has_snapshot) = (dated(snapshot, at_ms, now_ms), true);
            }
        }
        if is_unusual && !has_snapshot {
            // The placeholder would otherwise undo the sequence number of a concurrent commit.
            let mut missing = unchanged(table);
            missing.retain(|one| !requirements.contains(one));
            requirements.extend(missing);
            updates.splice(..0, placeholder(metadata, at_ms));
        }
        let ident = table.identifier();
        self.catalog.update(ident, requirements, updates).await
    }
}

fn wall_ms() -> i64 {
    chrono::Utc::now().timestamp_millis()
}

/// The latest time that Iceberg compares a commit with.
fn latest_ms(metadata: &TableMetadata) -> i64 {
    let snapshot = metadata.history().last().map(|one| one.timestamp_ms);
    let file = metadata.metadata_log().last().map(|one| one.timestamp_ms);
    (snapshot.into_iter().chain(file)).fold(metadata.last_updated_ms(), i64::max)
}

/// Whether the table is ahead of the time, or this machine's clock differs from it.
fn is_unusual(metadata: &TableMetadata, now_ms: i64) -> bool {
    let wall_ms = wall_ms();
    latest_ms(metadata).saturating_sub(now_ms.min(wall_ms)) > SLACK_MS
        || (wall_ms - now_ms).abs() > SLACK_MS
}

fn dated(snapshot: &Snapshot, at_ms: i64, now_ms: i64) -> Snapshot {
    let mut summary = snapshot.summary().clone();
    let properties = &mut summary.additional_properties;
    properties.remove(COMMITTED);
    if at_ms - now_ms > ERROR_MS_MAX {
        properties.insert(COMMITTED.to_owned(), now_ms.to_string());
    }
    Snapshot::builder()
        .with_snapshot_id(snapshot.snapshot_id())
        .with_parent_snapshot_id(snapshot.parent_snapshot_id())
        .with_sequence_number(snapshot.sequence_number())
        .with_manifest_list(snapshot.manifest_list())
        .schema_id_opt(snapshot.schema_id())
        .with_summary(summary)
        .with_timestamp_ms(at_ms)
        .build()
}

/// Updates that change nothing but the time of their commit. A snapshot without a parent needs no
/// new sequence number.
fn placeholder(metadata: &TableMetadata, at_ms: i64) -> [TableUpdate; 2] {
    let snapshot = Snapshot::builder()
        .with_snapshot_id(PLACEHOLDER_ID)
        .with_sequence_number(metadata.last_sequence_number())
        .with_manifest_list(format!("{}/metadata/none.avro", metadata.location()))
        .with_schema_id(metadata.current_schema_id())
        .with_summary(Summary {
            operation: Operation::Append,
            additional_properties: HashMap::new(),
        })
        .with_timestamp_ms(at_ms)
        .build();
    let snapshot_ids = vec![PLACEHOLDER_ID];
    [
        TableUpdate::AddSnapshot { snapshot },
        TableUpdate::RemoveSnapshots { snapshot_ids },
    ]
}

/// A builder for a changed copy of the metadata, which is not dated before the original.
pub(crate) fn edit(metadata: &TableMetadata) -> Result<TableMetadataBuilder> {
    let (builder, latest_ms) = (metadata.clone().into_builder(None), latest_ms(metadata));
    if latest_ms <= wall_ms() {
        return Ok(builder);
    }
    let mut updates = placeholder(metadata, latest_ms).into_iter();
    updates.try_fold(builder, |builder, update| update.apply(builder))
}

/// The metadata without the times that a transaction would object to, if it has any. A transaction
/// tries its updates on a copy, with this machine's clock.
pub(super) fn undated(metadata: &TableMetadata) -> Result<Option<TableMetadata>> {
    if latest_ms(metadata).saturating_sub(wall_ms()) <= SLACK_MS {
        return Ok(None);
    }
    let mut json = serde_json::to_value(metadata)?;
    json["last-updated-ms"] = 0.into();
    for log in ["snapshot-log", "metadata-log"] {
        let entries = json.get_mut(log).and_then(serde_json::Value::as_array_mut);
        for entry in entries.into_iter().flatten() {
            entry["timestamp-ms"] = 0.into();
        }
    }
    Ok(Some(serde_json::from_value(json)?))
}
