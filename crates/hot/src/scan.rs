//! Requests and results of scans over the log.

use watershed_schema::proto::{BatchHeader, SealedBatch};
use watershed_schema::{KeyFilter, Seq, TenantId};

/// A scan. Batches that cannot match are skipped; returned batches may still contain rows that do not match.
#[derive(Clone, Debug)]
pub struct ScanRequest {
    /// First event wanted.
    pub from_seq: Seq,
    /// First event not wanted.
    pub to_seq_exclusive: Seq,
    /// Only this tenant's.
    pub tenant: Option<TenantId>,
    /// Only at or after this time, microseconds.
    pub min_ts_us: Option<i64>,
    /// Only at or before this time, microseconds.
    pub max_ts_us: Option<i64>,
    /// Only those that rules see at or after this time, microseconds.
    pub min_seen_us: Option<i64>,
    /// Only these event types (bit mask); 0 = all.
    pub types: u32,
    /// Only with one of these trace or session hashes; empty = all.
    pub keys: Vec<u64>,
    /// Only with one of these event-name hashes; empty = all.
    pub names: Vec<u64>,
    /// Only with one of these actor hashes; empty = all.
    pub actors: Vec<u64>,
    /// Stop after so many bytes of payload; at least one entry is read.
    pub bytes_max: usize,
}

impl ScanRequest {
    /// Everything from `from_seq` on, a mebibyte at a time.
    #[must_use]
    pub fn from(from_seq: Seq) -> Self {
        Self {
            from_seq,
            to_seq_exclusive: Seq(u64::MAX),
            tenant: None,
            min_ts_us: None,
            max_ts_us: None,
            min_seen_us: None,
            types: 0,
            keys: Vec::new(),
            names: Vec::new(),
            actors: Vec::new(),
            bytes_max: 1024 * 1024,
        }
    }

    /// Whether a batch with this header may hold a wanted event.
    #[must_use]
    pub fn may_match(&self, header: &BatchHeader) -> bool {
        let tenant = self
            .tenant
            .as_ref()
            .is_none_or(|tenant| tenant.as_str() == header.tenant);
        let types = self.types == 0 || self.types & header.event_types != 0;
        let late_enough = self
            .min_ts_us
            .is_none_or(|min| header.max_timestamp_us >= min)
            && header
                .max_seen_us
                .is_none_or(|us| Some(us) >= self.min_seen_us);
        let early_enough = self
            .max_ts_us
            .is_none_or(|max| header.min_timestamp_us <= max);
        let has_events = !crate::is_lost(header);
        has_events && tenant && types && late_enough && early_enough && self.may_hold(header)
    }

    fn may_hold(&self, header: &BatchHeader) -> bool {
        let actors = if header.filter_has_actors {
            &self.actors[..]
        } else {
            &[]
        };
        if self.keys.is_empty() && self.names.is_empty() && actors.is_empty() {
            return true;
        }
        let filter = KeyFilter::open(&header.filter);
        let any =
            |wanted: &[u64]| wanted.is_empty() || wanted.iter().any(|key| filter.may_hold(*key));
        any(&self.keys) && any(&self.names) && any(actors)
    }
}

/// A batch and the number of its first event.
#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    /// Number of the batch's first event; may be below what was requested.
    pub first_seq: Seq,
    /// Still compressed.
    pub batch: SealedBatch,
}

/// One step of a scan.
#[derive(Clone, Debug, PartialEq)]
pub struct ScanPage {
    /// Batches that may match, in order.
    pub blocks: Vec<Block>,
    /// The position to continue at; there is no matching event between the last block and it.
    pub next_seq: Seq,
}

#[cfg(test)]
mod tests {
    use watershed_schema::{BatchBuilder, Column, EventBatch, actor_hash};

    use super::*;

    #[test]
    fn batches_are_skipped_by_actor_only_if_their_filter_has_actors() {
        let mut builder = BatchBuilder::new(TenantId::default(), 0);
        let shared = builder.shared(|row| {
            row.str(Column::Id, "1");
            row.str(Column::EventType, "log");
            row.str(Column::EventName, "absent");
            row.int(Column::Timestamp, 1);
            row.str(Column::ActorId, "shared");
        });
        builder.row(Some(shared), |_| {});
        builder.row(Some(shared), |row| row.str(Column::ActorId, "own"));
        let built = builder.finish().unwrap();
        let decoded = EventBatch::decode(TenantId::default(), built.body().clone()).unwrap();
        let matches = |header: &BatchHeader| {
            ["shared", "own", "absent"].map(|actor| {
                let mut request = ScanRequest::from(Seq::FIRST);
                request.actors.push(actor_hash(actor));
                request.may_match(header)
            })
        };
        assert_eq!(matches(built.header()), [true, true, false]);
        assert_eq!(matches(decoded.header()), [true, true, false]);
        let mut released = built.header().clone();
        released.filter_has_actors = false;
        assert_eq!(matches(&released), [true; 3]);
    }
}
