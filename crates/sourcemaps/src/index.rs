//! The list of a tenant's maps.
//!
//! Maps and their index are files that never change, in [`FOLDER`] beside the lake's table. A stored
//! object names the current index, so a change is atomic, and every node learns of it at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use crate::{InvalidMap, paths};

/// The kind of the stored object.
pub const KIND: &str = "source_maps";
/// Its name.
pub const NAME: &str = "index";
/// The folder of the files of all tenants. Their names are random.
pub const FOLDER: &str = "_sourcemaps";
/// The maps of one tenant.
pub const MAPS_MAX: usize = 50_000;
const NAME_BYTES_MAX: usize = 512;
const BUNDLES_MAX: usize = 200;

/// The value of the stored object, as JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Pointer {
    /// The name of the file with the [`Index`].
    pub index: String,
}

/// A stored map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// The path of its script, such as `assets/index.js`.
    pub script: String,
    /// Empty for any.
    pub release: String,
    /// Empty for any.
    pub service: String,
    /// The project that one of Sentry's bundles names. It matters only for retention.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub project: String,
    /// Empty if it has none.
    pub debug_id: String,
    /// The name of its file.
    pub file: String,
    /// A hash of its content. Entries with the same one share a file.
    pub hash: String,
    pub bytes: u64,
    pub uploaded_ms: i64,
}

impl Entry {
    /// Checks the names that an upload has given.
    ///
    /// # Errors
    /// When one is too long.
    pub fn check(&self) -> Result<(), InvalidMap> {
        let names = [
            ("script", &self.script),
            ("release", &self.release),
            ("service", &self.service),
            ("project", &self.project),
            ("debug id", &self.debug_id),
        ];
        match names.iter().find(|(_, name)| name.len() > NAME_BYTES_MAX) {
            Some((field, name)) => Err(InvalidMap(format!(
                "{field}: has {} bytes, limit {NAME_BYTES_MAX}",
                name.len()
            ))),
            None => Ok(()),
        }
    }

    /// The names that tell applications apart. Sentry's bundles have no service, but usually a
    /// project, or a release such as `shop@2.0`.
    fn application(&self) -> [String; 3] {
        let package = self.release.rsplit_once('@').map_or("", |parts| parts.0);
        [&self.service, &self.project, package].map(str::to_owned)
    }
}

/// The stored form is JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Index {
    /// Oldest first.
    maps: Vec<Entry>,
    /// The checksums of the last bundles, for which their senders ask.
    bundles: VecDeque<String>,
    /// The places in `maps` for each [`Key`].
    #[serde(skip)]
    places: OnceLock<[BTreeMap<String, Vec<usize>>; 3]>,
}

/// The values by which maps are looked up.
#[derive(Clone, Copy)]
pub(crate) enum Key {
    /// The decoded name of the script, without its folders.
    Name,
    DebugId,
    Release,
}

impl Index {
    /// All maps, oldest first.
    #[must_use]
    pub fn maps(&self) -> &[Entry] {
        &self.maps
    }

    /// The size of each file, by its name.
    #[must_use]
    pub fn files(&self) -> BTreeMap<&str, u64> {
        self.maps
            .iter()
            .map(|entry| (entry.file.as_str(), entry.bytes))
            .collect()
    }

    /// Whether the maps of a bundle are stored.
    #[must_use]
    pub fn has_bundle(&self, checksum: &str) -> bool {
        self.bundles.iter().any(|known| known == checksum)
    }

    /// Adds maps, in place of those for the same script, release, service, project and debug id.
    pub fn add(&mut self, entries: &[Entry], bundle: Option<&str>) {
        let key = |entry: &Entry| {
            [
                &entry.script,
                &entry.release,
                &entry.service,
                &entry.project,
                &entry.debug_id,
            ]
            .map(String::clone)
        };
        let new = BTreeMap::from_iter(entries.iter().map(|entry| (key(entry), entry)));
        self.maps.retain(|entry| !new.contains_key(&key(entry)));
        self.maps.extend(new.into_values().cloned());
        self.bundles.extend(bundle.map(str::to_owned));
        self.bundles
            .drain(..self.bundles.len().saturating_sub(BUNDLES_MAX));
        self.places.take();
    }

    /// Removes maps, and returns their number.
    pub fn remove(&mut self, is_removed: impl Fn(&Entry) -> bool) -> usize {
        let removed = self.maps.extract_if(.., |entry| is_removed(entry)).count();
        if removed > 0 {
            self.bundles.clear();
            self.places.take();
        }
        removed
    }

    /// Removes the maps that were uploaded before a time. Each application's latest release stays, because it may still run.
    pub fn expire(&mut self, before_ms: i64) -> usize {
        let latest = BTreeMap::from_iter(self.maps.iter().map(|entry| {
            (
                entry.application(),
                (entry.release.clone(), entry.uploaded_ms),
            )
        }));
        self.remove(|entry| {
            let (release, uploaded_ms) = &latest[&entry.application()];
            // Without a release, the times of uploads separate one build from the next.
            let is_latest = entry.release == *release
                && (!release.is_empty() || uploaded_ms - entry.uploaded_ms < 3_600_000);
            entry.uploaded_ms < before_ms && !is_latest
        })
    }

    /// The maps with a value, oldest first. An empty value has none.
    pub(crate) fn under<'a>(
        &'a self,
        key: Key,
        value: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Entry> + use<'a> {
        let places = self.places.get_or_init(|| {
            let mut places = <[BTreeMap<_, Vec<_>>; 3]>::default();
            for (at, entry) in self.maps.iter().enumerate() {
                let name = paths::name(&entry.script);
                let values: [&str; 3] = [&name, &entry.debug_id, &entry.release];
                for (places, value) in places.iter_mut().zip(values) {
                    if !value.is_empty() {
                        places.entry(value.to_owned()).or_default().push(at);
                    }
                }
            }
            places
        });
        let places = places[key as usize]
            .get(value)
            .map_or(&[][..], Vec::as_slice);
        watershed_work::spend(watershed_work::ITEM_STEPS * places.len());
        places.iter().map(|at| &self.maps[*at])
    }
}
