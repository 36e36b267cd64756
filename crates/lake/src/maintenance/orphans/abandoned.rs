//! Unreferenced files of Watershed's own writers that no later commit can use.
//!
//! A merge or a commit is based on the snapshot that was current before it wrote its files, and
//! fails once that one has expired. A staged range fails once the watermark is past its start.
//! Times are compared on the store's clock only.

use chrono::{DateTime, Utc};
use iceberg::table::Table;
use object_store::ObjectStoreExt as _;
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use crate::catalog::timeline::Timeline;
use crate::format::paths::FileName;
use crate::maintenance::compact::files::{Name, SETTLED};
use crate::storage::{Files, failed};
use crate::table::{archived_below, watermark_of};
use crate::{LakeError, Watermark};

pub(super) struct Abandoned {
    /// The time at which the oldest snapshot was written.
    before: DateTime<Utc>,
    watermark: Watermark,
}

impl Abandoned {
    /// `None` for a table without snapshots, and if the store's clock was ahead when the oldest was
    /// written: files of a running commit would seem to precede it.
    pub(super) async fn of(
        table: &Table,
        files: &Files,
        now: DateTime<Utc>,
    ) -> Result<Option<Self>, LakeError> {
        let snapshots = table.metadata().snapshots();
        let Some(oldest) = snapshots.min_by_key(|one| one.sequence_number()) else {
            return Ok(None);
        };
        let list = files.find(table.file_io(), oldest.manifest_list())?;
        let head = list.store.head(&list.key).await;
        let head = head.map_err(|error| failed(oldest.manifest_list(), error))?;
        if head.last_modified > now || Timeline::of(table.metadata()).is_misdated(oldest) {
            return Ok(None);
        }
        Ok(Some(Self {
            before: head.last_modified,
            watermark: watermark_of(table)?,
        }))
    }

    pub(super) fn includes(&self, name: &str, modified: DateTime<Utc>) -> bool {
        let is_passed = |it: FileName| it.from_seq < archived_below(&self.watermark, it.shard);
        modified < self.before && (is_of_commit(name) || FileName::of(name).is_some_and(is_passed))
    }
}

/// Merged files and manifests have a UUID of version 7; those of other engines are random.
fn is_of_commit(name: &str) -> bool {
    let parts = Name::of(name);
    let id = match parts.kind {
        "compacted" | SETTLED | "joined" | "manifest" => parts.rest,
        _ if name.ends_with(".avro") => name,
        _ => return false,
    };
    let id = id.get(..Hyphenated::LENGTH).map(Uuid::try_parse);
    matches!(id, Some(Ok(id)) if id.get_version_num() == 7)
}
