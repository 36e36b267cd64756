//! The identity of an event: its tenant, its source and its id.
//!
//! Each is hashed for itself, with a seed of its own, for a writer meets them one after the other; so a batch knows the hashes
//! of its events when they are written, and only one that comes from the disk or from another node is walked for them.

use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::{GeneratedId, TenantId};

/// The hashes of an event's id and source, if the part has them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) id: Option<u128>,
    pub(crate) source: Option<u128>,
}

impl Identity {
    /// The event's, in a batch of this tenant.
    pub(crate) fn hash(self, tenant: u128) -> u128 {
        tenant ^ self.source.unwrap_or_else(|| of_source("")) ^ self.id.unwrap_or_else(|| of_id(""))
    }

    pub(crate) fn or(self, common: Self) -> Self {
        Self {
            id: self.id.or(common.id),
            source: self.source.or(common.source),
        }
    }
}

pub(crate) fn of_tenant(tenant: &TenantId) -> u128 {
    xxh3_128_with_seed(tenant.as_str().as_bytes(), 2)
}

pub(crate) fn of_source(source: &str) -> u128 {
    xxh3_128_with_seed(source.as_bytes(), 1)
}

pub(crate) fn of_id(id: &str) -> u128 {
    let uuid = GeneratedId::equivalent(id);
    xxh3_128_with_seed(uuid.as_ref().map_or(id, GeneratedId::as_str).as_bytes(), 0)
}
