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

/// Most keys of a cluster.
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
        keys.insert(id, key);
        (keys.len() <= KEYS_MAX).then_some(())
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
