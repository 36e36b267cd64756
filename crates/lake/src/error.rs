//! Errors of the lake.

use std::error::Error;

use iceberg::ErrorKind;
use parquet::errors::ParquetError;
use watershed_schema::{Epoch, Seq, ShardId, TenantId};

/// Why the lake did not do it.
#[derive(Debug, thiserror::Error)]
pub enum LakeError {
    /// The table format, the catalog or the storage failed; for a commit the outcome is unknown.
    #[error("iceberg: {0}")]
    Iceberg(#[source] iceberg::Error),
    /// A file does not have the bytes that were written.
    #[error(transparent)]
    Damaged(#[from] Damage),
    /// The catalog or the storage does not serve reads now.
    #[error("the lake is unavailable: {0}")]
    Unavailable(String),
    /// A data file cannot be read or is no Parquet.
    #[error("parquet: {0}")]
    Parquet(#[source] ParquetError),
    /// Columns do not fit the table.
    #[error("arrow: {0}")]
    Arrow(#[from] arrow::error::ArrowError),
    /// A row is damaged.
    #[error("row: {0}")]
    Row(#[from] watershed_schema::wire::Malformed),
    /// A watermark could not be read or written as JSON.
    #[error("watermark: {0}")]
    Watermark(#[from] serde_json::Error),
    /// The table knows a newer owner.
    #[error("fenced: epoch {ours} is older than {stored}")]
    Fenced {
        /// Epoch of the request.
        ours: Epoch,
        /// Epoch in the table.
        stored: Epoch,
    },
    /// A range does not start where the shard's archive ends.
    #[error("shard {shard}: range starts at {from}, watermark is {watermark}")]
    NotContiguous {
        /// The shard.
        shard: ShardId,
        /// First sequence number of the range.
        from: Seq,
        /// First sequence number that is not yet in the lake.
        watermark: Seq,
    },
    /// A dead letter's run is not below the watermark yet; replayed now, its rows would be read
    /// twice.
    #[error("shard {shard}: rows below {to} are not archived yet, watermark is {watermark}")]
    NotArchived {
        /// The shard.
        shard: ShardId,
        /// Behind the last row.
        to: Seq,
        /// First sequence number that is not yet in the lake.
        watermark: Seq,
    },
    /// A dead letter cannot be read.
    #[error("dead letter {name}: {reason}")]
    DeadLetter {
        /// Its name.
        name: String,
        /// The defect.
        reason: String,
    },
    /// Ranges of a shard that are for different tables, in one commit.
    #[error("shard {shard}: ranges of one commit are for different tables")]
    Mixed {
        /// The shard.
        shard: ShardId,
    },
    /// Files are staged for a tenant's own table, and the shared one does not name it.
    #[error("files are staged for a table of tenant {0}, which the shared table does not name")]
    NoTable(TenantId),
    /// A tenant cannot have a table of its own.
    #[error(transparent)]
    TableName(TableNameTooLong),
    /// There is no table of that name.
    #[error("no table {request}: there are {known}")]
    UnknownTable {
        /// The requested name.
        request: String,
        /// Those there are.
        known: String,
    },
    /// There is a table of our name that is not like ours.
    #[error("table does not fit: {0}")]
    Foreign(String),
    /// Another commit came before ours: nothing is changed, what was written for it is removed.
    #[error("another commit came first")]
    Overtaken,
    /// A table that cannot be kept in shape, or not by way of this catalog.
    #[error("maintenance: {0}")]
    NotCompactable(String),
    /// The table is partitioned otherwise, and its catalog takes no updates of ours.
    #[error("partitioned by {from}: this catalog offers no way to change that to {to}")]
    NotPartitionable {
        /// The current partitioning.
        from: &'static str,
        /// The configured partitioning.
        to: &'static str,
    },
    /// No snapshot of that time or number, or none any more.
    #[error("no snapshot {request}: {oldest}")]
    NoSnapshot {
        /// The requested time or id.
        request: String,
        /// The oldest there is.
        oldest: String,
    },
    /// A number in the table's properties is no number.
    #[error("table property {0} is malformed")]
    Property(&'static str),
}

/// The remedy for a file of a table that is lost or damaged.
pub const REPAIR: &str = "put a good copy back (`watershed restore BACKUP --files` does that for data files), \
    or start once with the setting adopt_lake=true to repair the table; `watershed doctor` says what that gives up";

/// A file of the lake that does not have the bytes that were written.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{file} is damaged in the lake ({reason}): {remedy}")]
pub struct Damage {
    /// Its location.
    pub file: String,
    /// The observation.
    pub reason: String,
    /// The operator's next step.
    pub remedy: &'static str,
}

impl Damage {
    /// Of a data file or a metadata file.
    pub(crate) fn of_table(file: &str, reason: impl ToString) -> Self {
        Self {
            file: file.to_owned(),
            reason: reason.to_string(),
            remedy: REPAIR,
        }
    }
}

/// A file of a table that the store does not have whole. Its snapshot may just have expired, so a read is repeated.
#[derive(Debug, thiserror::Error)]
#[error("{0} is missing or truncated: {REPAIR}")]
pub(crate) struct MissingFile(pub(crate) String);

fn cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    std::iter::successors(Some(error), |error| (*error).source()).find_map(|it| it.downcast_ref())
}

impl From<iceberg::Error> for LakeError {
    fn from(error: iceberg::Error) -> Self {
        match cause::<Damage>(&error) {
            Some(damage) => Self::Damaged(damage.clone()),
            None => Self::Iceberg(error),
        }
    }
}

impl From<ParquetError> for LakeError {
    fn from(error: ParquetError) -> Self {
        match cause(&error) {
            Some(Self::Damaged(damage)) => Self::Damaged(damage.clone()),
            _ => Self::Parquet(error),
        }
    }
}

impl LakeError {
    /// The error of reading a manifest or a manifest list. One without a checksum shows its damage only when it is decoded.
    pub(crate) fn in_file(file: &str, error: iceberg::Error) -> Self {
        match error.kind() {
            ErrorKind::DataInvalid => Damage::of_table(file, error).into(),
            _ => error.into(),
        }
    }

    /// The file that is damaged or missing, if that is the cause.
    #[must_use]
    pub fn bad_file(&self) -> Option<Damage> {
        match self {
            Self::Damaged(damage) => Some(damage.clone()),
            _ => cause(self).map(|MissingFile(file)| Damage::of_table(file, "it is missing")),
        }
    }

    /// Whether the same request may succeed later; a commit looks for its id first.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Iceberg(_) | Self::Unavailable(_) | Self::Damaged(_)
        )
    }

    /// Whether the catalog or the storage has failed, as opposed to the table being absent or unfit.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.is_retryable() && !self.is_no_table()
    }

    /// A copy of its message, for readers that share the error.
    #[must_use]
    pub fn to_unavailable(&self) -> Self {
        match self {
            Self::Unavailable(reason) => Self::Unavailable(reason.clone()),
            Self::Damaged(damage) => Self::Damaged(damage.clone()),
            other => Self::Unavailable(other.to_string()),
        }
    }

    /// Whether the catalog has no such table.
    pub(crate) fn is_no_table(&self) -> bool {
        matches!(self, Self::Iceberg(error) if error.kind() == ErrorKind::TableNotFound)
    }

    /// Whether an immediate retry of a read may succeed.
    pub(crate) fn is_passing(&self) -> bool {
        matches!(self, Self::Iceberg(error) if error.kind() == ErrorKind::Unexpected)
    }

    /// Whether these very rows are the trouble, so that trying again as they are is in vain. Columns that do not fit the
    /// table are no such case: all rows would be refused, and are better kept waiting in the hot tier.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Row(_) => true,
            Self::Iceberg(error) => matches!(
                error.kind(),
                ErrorKind::DataInvalid | ErrorKind::FeatureUnsupported
            ),
            Self::Parquet(_)
            | Self::Arrow(_)
            | Self::Unavailable(_)
            | Self::Damaged(_)
            | Self::Watermark(_)
            | Self::Fenced { .. }
            | Self::NotContiguous { .. } => false,
            Self::NotArchived { .. }
            | Self::DeadLetter { .. }
            | Self::Foreign(_)
            | Self::Property(_) => false,
            Self::Mixed { .. }
            | Self::NoTable(_)
            | Self::TableName(_)
            | Self::UnknownTable { .. } => false,
            Self::Overtaken
            | Self::NotCompactable(_)
            | Self::NotPartitionable { .. }
            | Self::NoSnapshot { .. } => false,
        }
    }
}

/// Folders of a file system end at 255 bytes, and so do names in most catalogs.
pub(crate) const NAME_BYTES_MAX: usize = 200;

/// A tenant whose name is too long for a table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "tenant {tenant}: the name of its table would have {bytes} bytes, at most {NAME_BYTES_MAX} are allowed"
)]
pub struct TableNameTooLong {
    /// The tenant.
    pub tenant: TenantId,
    /// Length of the name.
    pub bytes: usize,
}
