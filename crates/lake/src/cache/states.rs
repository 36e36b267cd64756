//! The states of aggregates over data files, as bytes. Files never change, so no state becomes wrong.
//!
//! When it is full, the tenant that holds most gives way, with the state that it used least recently.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use hashlink::LinkedHashMap;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use super::{ENTRY_BYTES, counted, folder};

/// The default size.
pub const STATE_CACHE_BYTES_DEFAULT: usize = 128 << 20;
/// The largest state has this fraction of the size.
const STATE_SHARE: usize = 32;

/// A cache of states. Clones share it.
#[derive(Clone, Debug)]
pub struct States {
    bytes_max: usize,
    kept: Arc<Mutex<Kept>>,
}

#[derive(Debug, Default)]
struct Kept {
    tenants: HashMap<TenantId, OfTenant>,
    bytes: usize,
    claims: HashMap<u128, Weak<tokio::sync::Mutex<()>>>,
}

#[derive(Debug, Default)]
struct OfTenant {
    states: LinkedHashMap<u128, State>,
    bytes: usize,
}

#[derive(Debug)]
struct State {
    value: Bytes,
    /// The names of the files that it describes.
    files: Box<[u64]>,
}

impl State {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.value.len() + size_of_val(&*self.files)
    }
}

impl States {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            kept: Arc::default(),
        }
    }

    /// The size of the largest state that is worth keeping.
    #[must_use]
    pub fn state_bytes_max(&self) -> usize {
        self.bytes_max / STATE_SHARE
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.kept.lock().bytes
    }

    /// A state, which then is the last to go.
    #[must_use]
    pub fn get(&self, tenant: &TenantId, key: u128) -> Option<Bytes> {
        let mut kept = self.kept.lock();
        let own = kept.tenants.get_mut(tenant);
        let state = own.and_then(|own| own.states.to_back(&key));
        counted("states", state.map(|state| state.value.clone()))
    }

    /// Keeps the state of some files. One that `is_spare` is the first to go, unless it is used.
    pub fn insert<'a>(
        &self,
        (tenant, key): (&TenantId, u128),
        value: Bytes,
        paths: impl Iterator<Item = &'a str>,
        is_spare: bool,
    ) {
        let files = paths.map(folder::name).collect();
        let (state, kept) = (State { value, files }, &mut *self.kept.lock());
        let own = kept.tenants.entry(tenant.clone()).or_default();
        if own.states.contains_key(&key) {
            return;
        }
        own.bytes += state.bytes();
        kept.bytes += state.bytes();
        own.states.insert(key, state);
        if is_spare {
            own.states.to_front(&key);
        }
        while kept.bytes > self.bytes_max
            && let Some(largest) = kept.tenants.values_mut().max_by_key(|own| own.bytes)
            && let Some((_, oldest)) = largest.states.pop_front()
        {
            largest.bytes -= oldest.bytes();
            kept.bytes -= oldest.bytes();
        }
    }

    /// Waits until no other query computes this state. They wait in turn while the result lives.
    #[boxed]
    pub async fn claim(&self, key: u128) -> OwnedMutexGuard<()> {
        let turn = {
            let claims = &mut self.kept.lock().claims;
            claims.retain(|_, turn| turn.strong_count() > 0);
            let turn = claims.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            claims.insert(key, Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }

    /// Removes the states that describe any other file.
    pub(crate) fn retain(&self, files: &BTreeSet<u64>) {
        let kept = &mut *self.kept.lock();
        kept.tenants.retain(|_, own| {
            let is_current = |state: &State| state.files.iter().all(|file| files.contains(file));
            own.states.retain(|_, state| is_current(state));
            own.bytes = own.states.values().map(State::bytes).sum();
            own.bytes > 0
        });
        kept.bytes = kept.tenants.values().map(|own| own.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    const BYTES: usize = 1_000;

    fn tenant(name: &str) -> TenantId {
        TenantId::new(name).unwrap()
    }

    fn add(states: &States, name: &str, key: u128, is_spare: bool) {
        let (value, path) = (vec![0; BYTES - ENTRY_BYTES - 8], key.to_string());
        states.insert(
            (&tenant(name), key),
            value.into(),
            [&*path].into_iter(),
            is_spare,
        );
    }

    fn keys(states: &States, name: &str) -> Vec<u128> {
        Vec::from_iter((0..100).filter(|key| states.get(&tenant(name), *key).is_some()))
    }

    #[test]
    fn tenant_with_many_states_evicts_only_its_own() {
        let states = States::new(5 * BYTES);
        add(&states, "small", 0, false);
        (1..100).for_each(|key| add(&states, "large", key, false));
        assert_eq!(keys(&states, "small"), [0]);
        assert_eq!(keys(&states, "large"), [96, 97, 98, 99]);
        assert_eq!(states.bytes(), 5 * BYTES);
    }

    #[test]
    fn spare_state_stays_only_while_there_is_space_or_once_it_is_used() {
        let states = States::new(3 * BYTES);
        (1..4).for_each(|key| add(&states, "a", key, key > 1));
        assert!(states.get(&tenant("a"), 3).is_some());
        add(&states, "a", 4, false);
        add(&states, "a", 5, true);
        assert_eq!(keys(&states, "a"), [1, 3, 4]);
    }

    #[test]
    fn state_goes_with_its_file() {
        let states = States::new(5 * BYTES);
        (1..4).for_each(|key| add(&states, "a", key, false));
        states.retain(&[folder::name("2")].into());
        assert_eq!((keys(&states, "a"), states.bytes()), (vec![2], BYTES));
    }

    #[tokio::test]
    async fn one_query_at_a_time_computes_a_state() {
        let states = States::new(BYTES);
        let first = states.claim(1).await;
        let mut second = Box::pin(states.claim(1));
        assert!((&mut second).now_or_never().is_none());
        assert!(states.claim(2).now_or_never().is_some());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
