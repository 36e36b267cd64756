//! The states of aggregates over data files, as bytes. Files never change, so no state becomes wrong.
//!
//! When the memory is full, the tenant that holds most gives way, with the state that it used least
//! recently. The [`disk`] has copies, which outlive a restart.

mod disk;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use hashlink::LinkedHashMap;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::task::spawn_blocking;
use watershed_schema::TenantId;
use watershed_supervision::boxed;

use super::folder::{self, DiskCache, Folder};
use super::{ENTRY_BYTES, counted};
use disk::Disk;

/// The default size.
pub const STATE_CACHE_BYTES_DEFAULT: usize = 128 << 20;
/// The largest state has this fraction of the size.
const STATE_SHARE: usize = 32;
/// A state of several files may be as large as those of this many.
const FILES_MAX: usize = 4;

/// A cache of states. Clones share it.
#[derive(Clone, Debug)]
pub struct States {
    bytes_max: usize,
    kept: Arc<Mutex<Kept>>,
    disk: Option<Arc<Disk>>,
    disk_bytes_max: u64,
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

#[derive(Clone, Debug)]
struct State {
    value: Bytes,
    /// The names of the files that it describes.
    files: Arc<[u64]>,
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
            disk: None,
            disk_bytes_max: 0,
        }
    }

    pub(crate) fn open_folder(&mut self, disk: DiskCache, build: u64) {
        self.disk_bytes_max = disk.bytes_max;
        self.disk = Folder::open(disk, "states").map(|folder| Arc::new(Disk { folder, build }));
    }

    /// The size of the largest state of one file that is worth keeping.
    #[must_use]
    pub fn state_bytes_max(&self) -> usize {
        self.bytes_max / STATE_SHARE
    }

    /// The size of all states that it can hold.
    #[must_use]
    pub fn capacity_bytes(&self) -> u64 {
        (self.disk.as_ref()).map_or(self.bytes_max as u64, |_| self.disk_bytes_max)
    }

    /// The memory in use.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.kept.lock().bytes
    }

    /// A state, which then is the last to go.
    #[boxed]
    pub async fn get(&self, tenant: &TenantId, key: u128) -> Option<Bytes> {
        let mut state = self.in_memory(tenant, key);
        if let Some(disk) = self.disk.clone() {
            let id = disk.id(tenant, key);
            match (&state, disk.folder.has(id.name)) {
                (Some(used), false) => self.write(tenant, key, used.clone()).await,
                (None, true) => {
                    state = spawn_blocking(move || disk.read(id)).await.ok().flatten();
                    if let Some(read) = &state {
                        self.remember(tenant, key, read.clone(), false);
                    }
                }
                _ => {}
            }
        }
        counted("states", state.map(|state| state.value))
    }

    /// Keeps the state of some files, and returns `false` if it is too large for that. Until it is
    /// used, one that `is_spare` is only in memory and the first to go.
    #[boxed]
    pub async fn insert(
        &self,
        tenant: &TenantId,
        key: u128,
        value: Bytes,
        paths: &[String],
        is_spare: bool,
    ) -> bool {
        if value.len() > self.state_bytes_max() * paths.len().clamp(1, FILES_MAX) {
            return false;
        }
        let files = paths.iter().map(|path| folder::name(path)).collect();
        let state = State { value, files };
        self.remember(tenant, key, state.clone(), is_spare);
        if !is_spare {
            self.write(tenant, key, state).await;
        }
        true
    }

    /// Whether a state is on disk, or in memory if there is no disk. That does not count as a use.
    #[must_use]
    pub fn has(&self, tenant: &TenantId, key: u128) -> bool {
        match &self.disk {
            Some(disk) => disk.folder.has(disk.id(tenant, key).name),
            None => (self.kept.lock().tenants.get(tenant))
                .is_some_and(|own| own.states.contains_key(&key)),
        }
    }

    /// Frees the memory of a state that is on disk, and unless it `stays` there, its file too.
    #[boxed]
    pub async fn release(&self, tenant: &TenantId, key: u128, stays: bool) {
        let Some(disk) = self.disk.clone().filter(|_| self.has(tenant, key)) else {
            return;
        };
        if !stays {
            let name = disk.id(tenant, key).name;
            drop(spawn_blocking(move || disk.folder.remove(name)).await);
        }
        let kept = &mut *self.kept.lock();
        if let Some(own) = kept.tenants.get_mut(tenant)
            && let Some(state) = own.states.remove(&key)
        {
            own.bytes -= state.bytes();
            kept.bytes -= state.bytes();
        }
    }

    async fn write(&self, tenant: &TenantId, key: u128, state: State) {
        if let Some(disk) = self.disk.clone().filter(|disk| !disk.folder.rests()) {
            let id = disk.id(tenant, key);
            // It fails only when the process ends.
            drop(spawn_blocking(move || disk.write(id, &state)).await);
        }
    }

    fn in_memory(&self, tenant: &TenantId, key: u128) -> Option<State> {
        let mut kept = self.kept.lock();
        kept.tenants.get_mut(tenant)?.states.to_back(&key).cloned()
    }

    fn remember(&self, tenant: &TenantId, key: u128, state: State, is_spare: bool) {
        let kept = &mut *self.kept.lock();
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

    /// Removes the states that describe any other file. Blocks.
    pub(crate) fn retain(&self, files: &BTreeSet<u64>) {
        if let Some(disk) = &self.disk {
            disk.retain(files);
        }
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
        let state = State {
            value: value.into(),
            files: [folder::name(&path)].into(),
        };
        states.remember(&tenant(name), key, state, is_spare);
    }

    fn keys(states: &States, name: &str) -> Vec<u128> {
        Vec::from_iter((0..100).filter(|key| states.in_memory(&tenant(name), *key).is_some()))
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
        assert!(states.in_memory(&tenant("a"), 3).is_some());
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

    /// The cache after a start, with space for four small states on disk.
    fn started(dir: &tempfile::TempDir, build: u64) -> States {
        let disk = DiskCache {
            folder: dir.path().to_owned(),
            bytes_max: 16 << 10,
            free_bytes_min: 0,
        };
        let mut states = States::new(100 * BYTES);
        states.open_folder(disk, build);
        states
    }

    async fn store(states: &States, key: u128, is_spare: bool) {
        let (owner, paths) = (tenant("a"), ["file".to_owned()]);
        assert!(
            states
                .insert(&owner, key, "value".into(), &paths, is_spare)
                .await
        );
    }

    fn files(dir: &tempfile::TempDir) -> Vec<std::path::PathBuf> {
        Vec::from_iter(
            dir.path()
                .read_dir()
                .unwrap()
                .map(|file| file.unwrap().path()),
        )
    }

    #[tokio::test]
    async fn stored_state_serves_only_its_tenant_key_and_build() {
        let dir = tempfile::tempdir().unwrap();
        store(&started(&dir, 1), 7, false).await;
        let own = files(&dir).remove(0);
        for (name, key, build) in [("b", 7, 1), ("a", 8, 1), ("a", 7, 2)] {
            // Not even if the names collide.
            let disk = started(&dir, build).disk.unwrap();
            std::fs::copy(&own, disk.folder.at(disk.id(&tenant(name), key).name)).unwrap();
            assert_eq!(started(&dir, build).get(&tenant(name), key).await, None);
        }
        assert_eq!(
            started(&dir, 1).get(&tenant("a"), 7).await.unwrap(),
            "value"
        );
        started(&dir, 2).retain(&[folder::name("file")].into());
        assert!(files(&dir).is_empty());
    }

    #[tokio::test]
    async fn state_with_any_damaged_byte_is_a_miss() {
        let dir = tempfile::tempdir().unwrap();
        store(&started(&dir, 1), 7, false).await;
        let path = files(&dir).remove(0);
        let intact = std::fs::read(&path).unwrap();
        for at in 0..=intact.iter().rposition(|byte| *byte != 0).unwrap() {
            let mut flipped = intact.clone();
            flipped[at] ^= 0x80;
            for damaged in [&flipped[..], &intact[..at]] {
                std::fs::write(&path, damaged).unwrap();
                assert_eq!(started(&dir, 1).get(&tenant("a"), 7).await, None, "{at}");
            }
        }
    }

    #[tokio::test]
    async fn disk_is_bounded_and_takes_a_spare_state_once_it_is_used() {
        let dir = tempfile::tempdir().unwrap();
        let states = started(&dir, 1);
        store(&states, 0, true).await;
        assert!(files(&dir).is_empty());
        assert!(states.get(&tenant("a"), 0).await.is_some());
        assert_eq!(files(&dir).len(), 1);
        for key in 1..20 {
            store(&states, key, false).await;
        }
        assert_eq!(files(&dir).len(), 4);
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
