//! The API keys in the control log.
//!
//! Every change is idempotent, so a proposal with an unknown outcome can be repeated. Times come
//! from the commands, never from a local clock. A node of a version without keys stores these
//! entries and skips them; it applies them when it replays its log after the upgrade.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use watershed_schema::proto::key_change::Change;
use watershed_schema::proto::{AddKey, ApiKey, KeyChange, StoredKey};

/// Up to this number of keys in a cluster, any tenant can add one.
pub const KEYS_MAX: usize = 10_000;
/// A revoked or expired key stays listed for this long, unless its place is needed.
const ENDED_KEPT_MS: i64 = 30 * 24 * 3_600_000;

/// A key and the hash of its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// Rights and timestamps.
    pub record: ApiKey,
    /// SHA-256 of the whole key.
    pub sha256: Bytes,
}

impl Key {
    /// Whether the key was revoked or had expired at this time.
    fn ended_by(&self, at_ms: i64) -> bool {
        [self.record.revoked_at_ms, self.record.expires_at_ms]
            .iter()
            .any(|end| (1..=at_ms).contains(end))
    }

    /// `*` counts as a tenant of its own.
    fn shares_tenant(&self, other: &Self) -> bool {
        let is_shared = |tenant| other.record.tenants.contains(tenant);
        self.record.tenants.iter().any(is_shared)
    }
}

/// All keys by id. Cheap to clone. Once it has had a key, it is never empty again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys(Arc<BTreeMap<Arc<str>, Arc<Key>>>);

impl Keys {
    /// Returns the key with this id, even if it is revoked or expired.
    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Key>> {
        self.0.get(id)
    }

    /// Returns all keys, ordered by id.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Key>> {
        self.0.values()
    }

    /// Whether no key was ever created.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns `None` for a refused change; the caller then discards this copy.
    pub(super) fn apply(&mut self, change: KeyChange) -> Option<()> {
        match change.change? {
            Change::Add(add) => self.add(add, change.at_ms)?,
            Change::Revoke(id) => {
                let record = self.record_mut(&id)?;
                if record.revoked_at_ms == 0 {
                    record.revoked_at_ms = change.at_ms.max(1);
                }
            }
            Change::Used(used) => {
                for id in &used.ids {
                    if let Some(record) = self.record_mut(id) {
                        record.last_used_at_ms = record.last_used_at_ms.max(change.at_ms);
                    }
                }
            }
        }
        Some(())
    }

    fn add(&mut self, add: AddKey, at_ms: i64) -> Option<()> {
        let (id, key) = entry(add.key?).filter(|(id, _)| !self.0.contains_key(id))?;
        if !add.replaces.is_empty() {
            let old = self.record_mut(&add.replaces)?;
            if old.revoked_at_ms != 0 || !old.replaced_by.is_empty() {
                return None;
            }
            old.replaced_by = id.to_string();
            if !(1..add.overlap_until_ms).contains(&old.expires_at_ms) {
                old.expires_at_ms = add.overlap_until_ms;
            }
        }
        let keys = Arc::make_mut(&mut self.0);
        let kept_ms = if keys.len() < KEYS_MAX {
            ENDED_KEPT_MS
        } else {
            0
        };
        keys.retain(|_, key| !key.ended_by(at_ms - kept_ms));
        let fits = match add.capacity as usize {
            0 => keys.len() < KEYS_MAX,
            // A tenant takes at most half of what the others leave, so it never takes the last place.
            capacity => {
                let own = keys.values().filter(|other| other.shares_tenant(&key));
                keys.len() + own.count() < capacity
            }
        };
        keys.insert(id, key);
        fits.then_some(())
    }

    fn record_mut(&mut self, id: &str) -> Option<&mut ApiKey> {
        let key = Arc::make_mut(&mut self.0).get_mut(id)?;
        Some(&mut Arc::make_mut(key).record)
    }

    pub(super) fn to_proto(&self) -> Vec<StoredKey> {
        let stored = |key: &Arc<Key>| StoredKey {
            record: Some(key.record.clone()),
            sha256: key.sha256.clone(),
        };
        self.iter().map(stored).collect()
    }

    pub(super) fn from_proto(keys: Vec<StoredKey>) -> Self {
        Self(Arc::new(keys.into_iter().filter_map(entry).collect()))
    }
}

fn entry(stored: StoredKey) -> Option<(Arc<str>, Arc<Key>)> {
    let record = stored.record?;
    // A slice would keep the whole network buffer alive.
    let sha256 = Bytes::copy_from_slice(&stored.sha256);
    Some((record.id.as_str().into(), Arc::new(Key { record, sha256 })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(tenant: &str, number: usize) -> StoredKey {
        let record = ApiKey {
            id: format!("{tenant}-{number}"),
            tenants: vec![tenant.to_owned()],
            ..ApiKey::default()
        };
        StoredKey {
            record: Some(record),
            sha256: Bytes::new(),
        }
    }

    fn accepts(counts: &[(&str, usize)], tenant: &str, capacity: u32) -> bool {
        let stored = counts
            .iter()
            .flat_map(|(tenant, count)| (1..=*count).map(move |number| key(tenant, number)));
        let add = AddKey {
            key: Some(key(tenant, 0)),
            capacity,
            ..AddKey::default()
        };
        Keys::from_proto(stored.collect()).add(add, 1).is_some()
    }

    #[test]
    fn add_leaves_keys_for_other_tenants() {
        assert!(accepts(&[("a", 9_999)], "a", 20_000));
        assert!(!accepts(&[("a", 10_000)], "a", 20_000));
        assert!(accepts(&[("a", 10_000), ("b", 4_999)], "b", 20_000));
        assert!(!accepts(&[("a", 10_000), ("b", 5_000)], "b", 20_000));
        assert!(accepts(&[("a", 10_000), ("b", 5_000)], "c", 20_000));
    }

    #[test]
    fn add_without_capacity_follows_the_released_rule() {
        assert!(accepts(&[("a", 9_999)], "b", 0));
        assert!(!accepts(&[("a", 10_000)], "b", 0));
    }
}
