//! The tenant and actor of a remembered id, by which a deletion finds it.
//!
//! They are short hashes. A collision only makes a deletion forget one more id.

use watershed_schema::proto::Erasure;
use watershed_schema::{Column, EventBatch, Projection, Walk, actor_hash, key_hash};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(super) tenant: u32,
    /// 0 for an event without this column.
    pub(super) actor: u32,
    pub(super) anonymous: u32,
}

/// Never 0 or 1.
#[expect(
    clippy::cast_possible_truncation,
    reason = "only the low bits are kept"
)]
fn short(hash: u64) -> u32 {
    (hash as u32).max(2)
}

pub(super) fn tenant_hash(tenant: &str) -> u32 {
    short(key_hash(tenant))
}

impl Owner {
    /// The owner of deleted events.
    pub(super) const ERASED: Self = Self::of_tenant(0);
    /// Earlier releases saved ids alone. Every deletion forgets them, so that no event is dropped.
    pub(crate) const UNKNOWN: Self = Self::of_tenant(1);

    const fn of_tenant(tenant: u32) -> Self {
        Self {
            tenant,
            actor: 0,
            anonymous: 0,
        }
    }

    /// The owner of each event of a batch.
    pub(crate) fn of_events(batch: &EventBatch) -> Vec<Self> {
        let tenant = Self::of_tenant(tenant_hash(batch.tenant().as_str()));
        let mut owners = vec![tenant; batch.len()];
        if batch.header().is_without_actors {
            return owners;
        }
        let actors = Projection::new(&[Column::ActorId, Column::AnonymousId]);
        let mut walk = Walk::default();
        for (row, owner) in batch.rows().zip(&mut owners) {
            let mut hashes = [0; 2];
            row.visit_next(&actors, &mut walk, |slot, value| {
                hashes[slot] = value.as_str().map_or(0, |id| short(actor_hash(id)));
            })
            .expect("invariant: a batch was checked when it was built");
            [owner.actor, owner.anonymous] = hashes;
        }
        owners
    }

    /// Returns a test for the owners whose events were deleted.
    pub(super) fn matcher(erasure: &Erasure) -> impl Fn(Self) -> bool + use<> {
        let (tenant, actor) = (tenant_hash(&erasure.tenant), erasure.actor_hash.map(short));
        move |owner| {
            let is_actor = |actor| owner.actor == actor || owner.anonymous == actor;
            owner == Self::UNKNOWN || owner.tenant == tenant && actor.is_none_or(is_actor)
        }
    }
}
