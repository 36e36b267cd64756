//! Upper bounds of the timestamps and arrivals of trimmed events, by tenant and event type. The log has
//! every event with a later timestamp, however late it arrived.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use watershed_hot::{ScanRequest, Store};
use watershed_schema::limits::FUTURE_MICROS_MAX;
use watershed_schema::proto::horizon::Bound;
use watershed_schema::{Seq, key_hash, proto};

use crate::now_us;

/// Older bounds than these are merged into one.
const BOUNDS_MAX: usize = 256;
/// The events whose headers are in memory at once.
const STEP_EVENTS: u32 = 1 << 16;

#[derive(Clone, Debug)]
pub(crate) struct Horizon(pub(crate) proto::Horizon);

impl Horizon {
    /// For events of which only the limit that ingestion enforces is known.
    pub(super) fn unknown(below: Seq) -> Self {
        Self::arrived_by(below, 0)
    }

    /// The same for events that may have arrived after the time of this machine's clock.
    pub(crate) fn arrived_by(below: Seq, at_us: i64) -> Self {
        let newest_us = now_us().max(at_us).saturating_add(FUTURE_MICROS_MAX);
        Self(proto::Horizon {
            below_seq: below.0,
            bounds: Vec::new(),
            others_us: (below > Seq::FIRST).then_some(newest_us),
        })
    }

    /// That of a snapshot. Earlier releases did not record arrivals, but all of those are past.
    pub(super) fn stored(mut stored: proto::Horizon) -> Self {
        for bound in &mut stored.bounds {
            bound.max_seen_us = Some(seen_us(bound.max_seen_us, bound.newest_us));
        }
        Self(stored)
    }

    pub(super) fn below(&self) -> Seq {
        Seq(self.0.below_seq)
    }

    /// The horizon of the events before `end`.
    pub(super) fn extended(mut self, store: &Store, end: Seq) -> Self {
        while self.below() < end {
            let to = end.min(self.below().advanced_by(STEP_EVENTS));
            let request = ScanRequest {
                to_seq_exclusive: to,
                ..ScanRequest::from(self.below())
            };
            let Ok(heads) = store.heads(&request) else {
                return Self::unknown(end);
            };
            self.add(heads.iter().map(|(_, header)| Bound {
                tenant_hash: key_hash(&header.tenant),
                event_types: header.event_types,
                newest_us: header.max_timestamp_us,
                max_seen_us: Some(seen_us(header.max_seen_us, header.max_timestamp_us)),
            }));
            self.0.below_seq = to.0;
        }
        self
    }

    fn add(&mut self, more: impl Iterator<Item = Bound>) {
        let (bounds, mut newest) = (&mut self.0.bounds, BTreeMap::new());
        for bound in bounds.drain(..).chain(more) {
            let known = newest
                .entry((bound.tenant_hash, bound.event_types))
                .or_insert(bound);
            known.newest_us = known.newest_us.max(bound.newest_us);
            known.max_seen_us = known.max_seen_us.max(bound.max_seen_us);
        }
        bounds.extend(newest.into_values());
        bounds.sort_by_key(|bound| Reverse(bound.max_seen_us));
        self.0.others_us = self
            .0
            .others_us
            .max(bounds.get(BOUNDS_MAX).and_then(|bound| bound.max_seen_us));
        bounds.truncate(BOUNDS_MAX);
    }

    /// Whether one of its events may match.
    pub(super) fn may_match(&self, request: &ScanRequest) -> bool {
        let tenant = request
            .tenant
            .as_ref()
            .map(|tenant| key_hash(tenant.as_str()));
        let bounds = self.0.bounds.iter().filter(|bound| {
            tenant.is_none_or(|tenant| tenant == bound.tenant_hash)
                && (request.types == 0 || request.types & bound.event_types != 0)
        });
        let times = bounds.map(|bound| (bound.newest_us, bound.max_seen_us));
        let mut times = times.chain(self.0.others_us.map(|us| (us, Some(us))));
        times.any(|(newest_us, seen_us)| {
            Some(newest_us) >= request.min_ts_us && seen_us >= request.min_seen_us
        })
    }
}

fn seen_us(recorded_us: Option<i64>, newest_us: i64) -> i64 {
    recorded_us.unwrap_or_else(|| newest_us.max(now_us()))
}

#[cfg(test)]
mod tests {
    use watershed_schema::TenantId;

    use super::*;

    fn matches(horizon: &Horizon, tenant: i64, from_us: i64) -> bool {
        horizon.may_match(&ScanRequest {
            tenant: TenantId::new(&format!("t{tenant}")).ok(),
            min_ts_us: Some(from_us),
            ..ScanRequest::from(Seq::FIRST)
        })
    }

    #[test]
    fn late_events_are_not_hidden_from_rules() {
        let horizon = |max_seen_us| {
            Horizon::stored(proto::Horizon {
                bounds: vec![Bound {
                    max_seen_us,
                    ..Bound::default()
                }],
                ..proto::Horizon::default()
            })
        };
        let has = |max_seen_us, from_us| {
            horizon(max_seen_us).may_match(&ScanRequest {
                min_seen_us: Some(from_us),
                ..ScanRequest::from(Seq::FIRST)
            })
        };
        assert!(has(Some(9), 9) && !has(Some(9), 10));
        assert!(has(None, now_us()) && !has(None, now_us() + FUTURE_MICROS_MAX));
    }

    #[test]
    fn merged_and_unknown_bounds_hide_no_event() {
        let mut horizon = Horizon::unknown(Seq::FIRST);
        assert!(!matches(&horizon, 0, i64::MIN));
        horizon.add((0..1_000).map(|tenant| Bound {
            tenant_hash: key_hash(&format!("t{tenant}")),
            event_types: 1,
            newest_us: tenant,
            max_seen_us: Some(tenant),
        }));
        assert_eq!(horizon.0.bounds.len(), BOUNDS_MAX);
        assert!((0..1_000).all(|tenant| matches(&horizon, tenant, tenant)));
        assert!(!matches(&horizon, 900, 901));
        assert!(matches(
            &Horizon::unknown(Seq(2)),
            0,
            now_us() + FUTURE_MICROS_MAX / 2
        ));
    }
}
