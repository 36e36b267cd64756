//! The stored objects in the control log: versions, limits, and the recognition of retries.
//!
//! Kinds are opaque here, so a new kind needs no new revision. A version is the proposer's clock
//! in microseconds, or the last version plus one if that is higher. Versions therefore do not
//! count other tenants' changes, and a restored cluster does not repeat those after its backup.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use watershed_schema::TenantId;
use watershed_schema::limits::{
    CLUSTER_OBJECT_BYTES_MAX, TENANT_OBJECT_BYTES_MAX, TENANT_OBJECTS_MAX,
};
use watershed_schema::proto::{
    Object, ObjectChange, ObjectsState, RecentObjectChange, TenantObjects,
};

use super::outcome::{Accepted, Outcome, Refusal, decode_outcome, encode_outcome};

/// The changes whose results are remembered.
pub(super) const RECENT_MAX: usize = 1_024;
/// Counted for each object besides its texts; more than its other fields take in a snapshot.
const OVERHEAD_BYTES: usize = 64;

/// The objects of all tenants. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Objects {
    tenants: Arc<BTreeMap<Arc<str>, Arc<Tenant>>>,
    last_version: u64,
    changes: u64,
    recent: Arc<VecDeque<RecentObjectChange>>,
}

/// The objects of one tenant, ordered by kind and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Tenant {
    objects: Vec<Arc<Object>>,
    bytes: usize,
}

impl Tenant {
    /// The index of an object, or the one at which it would be inserted.
    fn find(&self, kind: &str, name: &str) -> Result<usize, usize> {
        self.objects
            .binary_search_by(|object| (&*object.kind, &*object.name).cmp(&(kind, name)))
    }
}

impl Objects {
    /// Returns one object.
    #[must_use]
    pub fn get(&self, tenant: &TenantId, kind: &str, name: &str) -> Option<&Object> {
        let tenant = self.tenants.get(tenant.as_str())?;
        Some(&tenant.objects[tenant.find(kind, name).ok()?])
    }

    /// Returns a tenant's objects of one kind, ordered by name.
    pub fn list(&self, tenant: &TenantId, kind: &str) -> impl Iterator<Item = &Object> {
        let tenant = self.tenants.get(tenant.as_str()).into_iter();
        let all = tenant.flat_map(|tenant| &tenant.objects).map(Arc::as_ref);
        all.filter(move |object| object.kind == kind)
    }

    /// Returns the objects of all tenants, each with its tenant.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Object)> {
        let tenants = self.tenants.iter();
        tenants.flat_map(|(name, tenant)| tenant.objects.iter().map(|one| (&**name, &**one)))
    }

    /// The value for [`ObjectChange::after_changes`].
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Refusals are remembered too: a delayed attempt must not succeed after a later one was refused.
    pub(super) fn apply(&mut self, change: ObjectChange) -> Outcome {
        let request_id = change.request_id;
        if let Some(first) = self.recent.iter().find(|one| one.request_id == request_id) {
            return decode_outcome(&first.result);
        }
        if self.changes.saturating_sub(change.after_changes) > self.recent.len() as u64 {
            return Err(Refusal::Forgotten);
        }
        let outcome = self.change(change);
        let (recent, result) = (Arc::make_mut(&mut self.recent), encode_outcome(&outcome));
        if recent.len() == RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(RecentObjectChange { request_id, result });
        self.changes += 1;
        outcome
    }

    fn change(&mut self, change: ObjectChange) -> Outcome {
        let before = self.tenants.get(&*change.tenant).cloned();
        let before = before.unwrap_or_default();
        let found = before.find(&change.kind, &change.name);
        let current = found.map_or(0, |index| before.objects[index].version);
        if found.is_err() && change.value.is_none() {
            return Err(Refusal::NotFound);
        }
        if current != change.expected_version {
            let expected = change.expected_version;
            return Err(Refusal::Conflict { expected, current });
        }
        let mut after = Tenant::clone(&before);
        if let Ok(index) = found {
            after.bytes -= bytes_of(&change.tenant, &after.objects.remove(index));
        }
        let mut accepted = Accepted::Done;
        if let Some(value) = change.value {
            let version = (self.last_version + 1).max(change.at_us.try_into().unwrap_or(0));
            let object = Object {
                kind: change.kind,
                name: change.name,
                version,
                // A slice would keep the whole network buffer alive.
                value: Bytes::copy_from_slice(&value),
                updated_at_ms: change.at_us / 1_000,
            };
            after.bytes += bytes_of(&change.tenant, &object);
            let (Ok(index) | Err(index)) = found;
            after.objects.insert(index, Arc::new(object));
            self.check_limits(&before, &after)?;
            (self.last_version, accepted) = (version, Accepted::Version(version));
        }
        let tenants = Arc::make_mut(&mut self.tenants);
        if after.objects.is_empty() {
            tenants.remove(&*change.tenant);
        } else {
            tenants.insert(change.tenant.into(), Arc::new(after));
        }
        Ok(accepted)
    }

    /// A tenant grows to at most half of what the others leave, so it never takes the last space.
    fn check_limits(&self, before: &Tenant, after: &Tenant) -> Result<(), Refusal> {
        let (objects, bytes) = (after.objects.len(), after.bytes);
        let all: usize = self.tenants.values().map(|tenant| tenant.bytes).sum();
        let share = CLUSTER_OBJECT_BYTES_MAX.saturating_sub(all - before.bytes) / 2;
        if objects > TENANT_OBJECTS_MAX {
            let limit = TENANT_OBJECTS_MAX;
            Err(Refusal::TooManyObjects { objects, limit })
        } else if bytes > TENANT_OBJECT_BYTES_MAX {
            let limit = TENANT_OBJECT_BYTES_MAX;
            Err(Refusal::TenantFull { bytes, limit })
        } else if bytes > share.max(before.bytes) {
            let limit = share;
            Err(Refusal::ClusterFull { bytes, limit })
        } else {
            Ok(())
        }
    }

    pub(super) fn to_proto(&self) -> ObjectsState {
        let stored = |(name, tenant): (&Arc<str>, &Arc<Tenant>)| TenantObjects {
            tenant: name.to_string(),
            objects: Vec::from_iter(tenant.objects.iter().map(|one| Object::clone(one))),
        };
        ObjectsState {
            tenants: self.tenants.iter().map(stored).collect(),
            last_version: self.last_version,
            changes: self.changes,
            recent: self.recent.iter().cloned().collect(),
        }
    }

    pub(super) fn from_proto(state: ObjectsState) -> Self {
        let tenant = |TenantObjects { tenant, objects }| {
            let bytes = objects.iter().map(|one| bytes_of(&tenant, one)).sum();
            let objects = objects.into_iter().map(Arc::new).collect();
            (Arc::from(tenant), Arc::new(Tenant { objects, bytes }))
        };
        Self {
            tenants: Arc::new(state.tenants.into_iter().map(tenant).collect()),
            last_version: state.last_version,
            changes: state.changes,
            recent: Arc::new(state.recent.into()),
        }
    }
}

/// The size by which an object counts against the limits.
fn bytes_of(tenant: &str, object: &Object) -> usize {
    OVERHEAD_BYTES + tenant.len() + object.kind.len() + object.name.len() + object.value.len()
}
