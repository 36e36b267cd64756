//! The port to the hot tier; `node` fills it in.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use watershed_schema::proto::BatchHeader;
use watershed_schema::{EventBatch, Seq, ShardId, TenantId};

/// Committed events of the hot tier.
#[async_trait]
pub trait HotTier: Send + Sync + Debug {
    /// The range of each shard that may hold rows of `tenant` (of one trace, if named), after a read index: everything
    /// acknowledged before this call is below `to`.
    async fn tails(
        &self,
        tenant: &TenantId,
        trace: Option<&str>,
    ) -> Result<Vec<HotRange>, HotTierError>;

    /// Committed events from `request.from_seq` on. Blocks are the tenant's alone; they may begin before `from_seq`
    /// and hold rows that do not match.
    async fn page(&self, shard: ShardId, request: &HotRequest) -> Result<HotPage, HotTierError>;

    /// The headers of those batches, all at once and without opening a batch.
    async fn heads(
        &self,
        shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotHead>, HotTierError>;

    /// The time bounds of the batches that may match, in log order. The default knows no bounds.
    async fn time_bounds(
        &self,
        _shard: ShardId,
        request: &HotRequest,
    ) -> Result<Vec<HotTimeBounds>, HotTierError> {
        Ok(vec![HotTimeBounds {
            seqs: request.from_seq..request.to_seq_exclusive,
            min_us: i64::MIN,
            max_us: i64::MAX,
        }])
    }

    /// A position from which the hot tier has all of the shard's events that match, archived or not,
    /// and no deleted one, as of [`Self::tails`]. The request's own positions are ignored.
    async fn covered_from(&self, _shard: ShardId, _request: &HotRequest) -> Option<Seq> {
        None
    }

    /// The shards that get no further events of a tenant.
    fn left_shards(&self, _tenant: &TenantId) -> Vec<ShardId> {
        Vec::new()
    }

    /// The shard's record of the lake, as of its last read index. Without one, queries load the table.
    fn archived(&self, _shard: ShardId) -> Option<Archived> {
        None
    }

    /// The end of the events that retention has deleted, as of [`Self::tails`]; no tier has them.
    fn expired(&self, _shard: ShardId) -> Seq {
        Seq::FIRST
    }
}

/// The events of a shard that are in the lake.
#[derive(Clone, Copy, Debug)]
pub struct Archived {
    /// Their end.
    pub below: Seq,
    /// A time after the last deletion or replay of any of them.
    pub changed: Option<Instant>,
}

/// A time after the last change of a shard's archived events.
pub(crate) fn lake_changed(hot: &dyn HotTier, shard: ShardId) -> Option<Instant> {
    hot.archived(shard)
        .map_or_else(|| Some(Instant::now()), |archived| archived.changed)
}

/// The header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HotHead {
    /// The number of its first event, which may be before the requested range.
    pub first_seq: Seq,
    /// Its events.
    pub rows: u32,
    /// Their types, a bit mask.
    pub event_types: u32,
}

/// The range of a shard that is in the hot tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HotRange {
    /// The shard.
    pub shard: ShardId,
    /// First event still there.
    pub trimmed: Seq,
    /// Behind the last.
    pub to: Seq,
}

/// A read of a shard; conditions other than tenant and sequence may be ignored.
#[derive(Clone, Debug)]
pub struct HotRequest {
    /// Owner.
    pub tenant: TenantId,
    /// First event.
    pub from_seq: Seq,
    /// Behind the last.
    pub to_seq_exclusive: Seq,
    /// Only at or after, microseconds.
    pub from_us: Option<i64>,
    /// Only before, microseconds.
    pub to_us: Option<i64>,
    /// Only those that rules see at or after this time, microseconds.
    pub seen_from_us: Option<i64>,
    /// Event types as a bit mask; 0 = all.
    pub event_types: u32,
    /// Hashes of trace or session ids, any of; empty = all.
    pub keys: Vec<u64>,
    /// Hashes of event names, any of; empty = all.
    pub names: Vec<u64>,
    /// Hashes of actor ids, any of; empty = all.
    pub actors: Vec<u64>,
}

impl HotRequest {
    /// All of a tenant's events `[from_seq, to_seq_exclusive)`.
    #[must_use]
    pub fn all(tenant: &TenantId, from_seq: Seq, to_seq_exclusive: Seq) -> Self {
        Self {
            tenant: tenant.clone(),
            from_seq,
            to_seq_exclusive,
            from_us: None,
            to_us: None,
            seen_from_us: None,
            event_types: 0,
            keys: Vec::new(),
            names: Vec::new(),
            actors: Vec::new(),
        }
    }
}

/// Inclusive bounds of the timestamps of consecutive events.
#[derive(Clone, Debug)]
pub struct HotTimeBounds {
    pub seqs: Range<Seq>,
    pub min_us: i64,
    pub max_us: i64,
}

impl HotTimeBounds {
    /// The bounds of the batch that starts at `first_seq`.
    #[must_use]
    pub fn of(first_seq: Seq, header: &BatchHeader) -> Self {
        Self {
            seqs: first_seq..first_seq.advanced_by(header.rows),
            min_us: header.min_timestamp_us,
            max_us: header.max_timestamp_us,
        }
    }
}

/// One step of a scan.
#[derive(Clone, Debug)]
pub struct HotPage {
    /// Batches with the number of their first event.
    pub blocks: Vec<(Seq, Arc<EventBatch>)>,
    /// Where to go on.
    pub next: Seq,
}

/// Why the hot tier cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HotTierError {
    /// These events moved to the lake meanwhile.
    #[error("events of shard {shard} below {first} are trimmed")]
    Trimmed {
        /// The shard.
        shard: ShardId,
        /// First event still there.
        first: Seq,
    },
    /// Not now.
    #[error("hot tier: {0}")]
    Unavailable(String),
}

/// Name of the pseudo-column that says where a row was read: `hot` or `lake`.
pub const TIER: &str = "_tier";
