//! Time travel: finds and describes earlier snapshots.

use iceberg::spec::{Snapshot, SnapshotRef};
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use crate::catalog::timeline::Timeline;
use crate::read::Pinned;
use crate::table::erasure;
use crate::table::{WATERMARK, Watermark, made_ms};
use crate::{EventTable, LakeError};

/// A moment of a table's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The snapshot that was current at this time.
    Time {
        /// Milliseconds since 1970, as snapshots have it.
        at_ms: i64,
    },
    /// The snapshot of this number.
    Snapshot(i64),
}

impl Moment {
    fn describe(self) -> String {
        match self {
            Self::Snapshot(id) => format!("with the number {id}"),
            Self::Time { at_ms } => format!("at {}", time(at_ms)),
        }
    }
}

/// A snapshot's summary. Counts that its writer omitted are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Its number.
    pub id: i64,
    /// Milliseconds since 1970.
    pub at_ms: i64,
    /// `append`, `replace`, `overwrite`, `delete`.
    pub operation: String,
    /// Whether it is what queries read now.
    pub is_current: bool,
    /// Rows of the table.
    pub rows: Option<u64>,
    /// Rows that it added.
    pub rows_added: Option<u64>,
    /// Data files of the table.
    pub files: Option<u64>,
    /// Bytes of these files.
    pub bytes: Option<u64>,
    /// Rows below are in it.
    pub watermark: Watermark,
}

impl EventTable {
    /// Snapshots that are not expired, newest first.
    ///
    /// # Errors
    /// When the catalog fails, or a watermark is malformed.
    #[boxed]
    pub async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, LakeError> {
        let table = self.load().await?;
        let current = table.metadata().current_snapshot_id();
        let timeline = Timeline::of(table.metadata());
        let mut all = Vec::from_iter(table.metadata().snapshots());
        all.sort_by_key(|one| std::cmp::Reverse((one.sequence_number(), one.timestamp_ms())));
        let info = |one: &SnapshotRef| info(one, timeline.made_ms(one), current);
        all.into_iter().map(info).collect()
    }
}

impl Pinned {
    /// The table as it was, as far as this snapshot knows of it.
    ///
    /// # Errors
    /// [`LakeError::NoSnapshot`] when there was none yet or it is expired.
    pub fn at(&self, moment: Moment) -> Result<Self, LakeError> {
        let metadata = self.table.metadata();
        let id = match moment {
            Moment::Snapshot(id) => Some(id),
            Moment::Time { at_ms } => Timeline::of(metadata).current_at(at_ms),
        };
        let found = id
            .and_then(|id| metadata.snapshot_by_id(id))
            .ok_or_else(|| self.unknown(moment))?;
        let watermark = watermark(found)?;
        Ok(Self {
            snapshot_id: Some(found.snapshot_id()),
            watermark,
            ..self.clone()
        })
    }

    /// The moment in this table's history at which a snapshot of `owner` was made; `None` if the
    /// owner has none of that number.
    pub(crate) fn moment_of(&self, owner: &Self, id: i64) -> Option<Moment> {
        let (ours, theirs) = (self.table.metadata(), owner.table.metadata());
        let (snapshot, timeline) = (theirs.snapshot_by_id(id)?, Timeline::of(theirs));
        if ours.snapshot_by_id(id).is_some() {
            return Some(Moment::Snapshot(id));
        }
        if timeline.is_misdated(snapshot)
            && let Some(id) = Timeline::of(ours).current_beside(snapshot)
        {
            return Some(Moment::Snapshot(id));
        }
        let at_ms = timeline.made_ms(snapshot);
        Some(Moment::Time { at_ms })
    }

    /// The oldest snapshot, and the time at which it was made.
    fn oldest(&self) -> Option<(&SnapshotRef, i64)> {
        let metadata = self.table.metadata();
        let order = |one: &&SnapshotRef| (one.sequence_number(), one.timestamp_ms());
        let oldest = metadata.snapshots().min_by_key(order)?;
        Some((oldest, Timeline::of(metadata).made_ms(oldest)))
    }

    /// Whether the table had nothing yet at a time: it was made afterwards, or its first snapshot was.
    pub(crate) fn is_younger(&self, at_ms: i64) -> bool {
        self.oldest().is_none_or(|(oldest, oldest_ms)| {
            at_ms < oldest_ms
                && (oldest.parent_snapshot_id().is_none()
                    || made_ms(&self.table).is_some_and(|made_ms| at_ms < made_ms))
        })
    }

    /// Refuses a snapshot that may have rows which the tenant has deleted since.
    pub(crate) fn check_not_erased(
        &self,
        tenant: &TenantId,
        moment: Moment,
    ) -> Result<(), LakeError> {
        let metadata = self.table.metadata();
        let is_erased =
            |snapshot: &Snapshot| erasure::precedes(metadata, snapshot, tenant.as_str());
        let pinned = self.snapshot_id.and_then(|id| metadata.snapshot_by_id(id));
        if !pinned.is_some_and(|snapshot| is_erased(snapshot)) {
            return Ok(());
        }
        let later = metadata.snapshots().filter(|snapshot| !is_erased(snapshot));
        let timeline = Timeline::of(metadata);
        let since = later.map(|snapshot| timeline.made_ms(snapshot)).min();
        Err(LakeError::NoSnapshot {
            request: moment.describe(),
            oldest: format!(
                "rows of this tenant were deleted, so its history begins at {}",
                time(since.unwrap_or(metadata.last_updated_ms()))
            ),
        })
    }

    fn unknown(&self, moment: Moment) -> LakeError {
        let request = moment.describe();
        let oldest = self.oldest().map_or_else(
            || "there is none".to_owned(),
            |(oldest, at_ms)| format!("the oldest is {} of {}", oldest.snapshot_id(), time(at_ms)),
        );
        LakeError::NoSnapshot { request, oldest }
    }
}

fn time(at_ms: i64) -> String {
    let time = chrono::DateTime::from_timestamp_millis(at_ms);
    time.map_or_else(
        || at_ms.to_string(),
        |time| time.to_rfc3339_opts(chrono::SecondsFormat::Millis, true),
    )
}

fn info(snapshot: &Snapshot, at_ms: i64, current: Option<i64>) -> Result<SnapshotInfo, LakeError> {
    let summary = snapshot.summary();
    let count = |name: &str| {
        summary
            .additional_properties
            .get(name)
            .and_then(|text| text.parse().ok())
    };
    Ok(SnapshotInfo {
        id: snapshot.snapshot_id(),
        at_ms,
        operation: summary.operation.as_str().to_owned(),
        is_current: current == Some(snapshot.snapshot_id()),
        rows: count("total-records"),
        rows_added: count("added-records"),
        files: count("total-data-files"),
        bytes: count("total-files-size"),
        watermark: watermark(snapshot)?,
    })
}

pub(super) fn watermark(snapshot: &Snapshot) -> Result<Watermark, LakeError> {
    let text = snapshot.summary().additional_properties.get(WATERMARK);
    text.map_or_else(
        || Ok(Watermark::new()),
        |text| Ok(serde_json::from_str(text)?),
    )
}
