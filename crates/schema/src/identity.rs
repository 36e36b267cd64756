//! The identity of an event: its tenant, its source and its id.
//!
//! Each is hashed for itself, with a seed of its own, for a writer meets them one after the other; so a batch knows the hashes
//! of its events when they are written, and only one that comes from the disk or from another node is walked for them.
//!
//! The id of a metric point names only its series and time, so that it compresses. Its identity also
//! covers the row's own part: the same point is a retry, and another value is another event.
//!
//! The id of an action counts within its target, because objects number their own actions. That
//! holds only for rows with `resource_name`, which no release before 0.1.3 writes for an action:
//! replicas must agree on the duplicates of every entry in the log.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

use crate::wire::{Fields, SHARED_FIELD};
use crate::{Column, GeneratedId, PointTime, TenantId};

/// The `event_source` of actions.
pub const ACTION_SOURCE: &str = "do_action";

/// The hashes of an event's id and source, if the part has them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Identity {
    id: Option<u128>,
    source: Option<u128>,
    has_point_id: bool,
    /// A sender can choose an id of that form, but cannot set `metric_series`.
    has_series: bool,
    is_action: bool,
    has_resource_name: bool,
    target: u64,
}

impl Identity {
    /// The columns that [`Self::note`] reads.
    pub(crate) const COLUMNS: [Column; 5] = [
        Column::Id,
        Column::EventSource,
        Column::MetricSeries,
        Column::ResourceName,
        Column::ActionTarget,
    ];

    #[inline]
    pub(crate) fn note(&mut self, column: Column, value: &str) {
        match column {
            Column::Id => {
                self.id = Some(of_id(value));
                self.has_point_id = PointTime::of_id(value).is_some();
            }
            Column::EventSource => {
                self.source = Some(of_source(value));
                self.is_action = value == ACTION_SOURCE;
            }
            Column::ResourceName => self.has_resource_name = true,
            Column::ActionTarget => self.target = xxh3_64(value.as_bytes()),
            Column::MetricSeries => self.has_series = true,
            _ => {}
        }
    }

    /// The event's, in a batch of this tenant. `own` is the row's own part.
    pub(crate) fn hash(self, tenant: u128, own: &[u8]) -> u128 {
        let id = self.id.unwrap_or_else(|| of_id(""));
        let id = if self.has_point_id && self.has_series {
            of_content(own)
        } else if self.is_action && self.has_resource_name {
            xxh3_128_with_seed(&id.to_le_bytes(), self.target)
        } else {
            id
        };
        tenant ^ self.source.unwrap_or_else(|| of_source("")) ^ id
    }
}

/// Covers the id too, but not the number of the shared part, which depends on the request.
fn of_content(own: &[u8]) -> u128 {
    let mut fields = Fields::new(own);
    let content = match fields.next_field() {
        Ok(Some((SHARED_FIELD, _))) => &own[own.len() - fields.remaining()..],
        _ => own,
    };
    xxh3_128_with_seed(content, 3)
}

pub(crate) fn of_tenant(tenant: &TenantId) -> u128 {
    xxh3_128_with_seed(tenant.as_str().as_bytes(), 2)
}

fn of_source(source: &str) -> u128 {
    xxh3_128_with_seed(source.as_bytes(), 1)
}

pub(crate) fn of_id(id: &str) -> u128 {
    let uuid = GeneratedId::equivalent(id);
    xxh3_128_with_seed(uuid.as_ref().map_or(id, GeneratedId::as_str).as_bytes(), 0)
}
