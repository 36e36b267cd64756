//! States on disk, one file for each. All functions that touch a file block.
//!
//! A file has two sections, each after its length and checksum: the names of the data files that the
//! state describes, and its value. Pruning reads only the first. Both checksums depend on the build of
//! the program, and the second on the tenant and the key, so a foreign state is a damaged one.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read as _;

use watershed_schema::TenantId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::State;
use crate::cache::folder::Folder;

/// Files are padded to whole blocks, so that the limit of bytes also limits their number.
const BLOCK_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub(super) struct Disk {
    pub(super) folder: Folder,
    pub(super) build: u64,
}

/// Two hashes of the build, the tenant and the key.
#[derive(Clone, Copy)]
pub(super) struct StateId {
    pub(super) name: u64,
    seed: u64,
}

impl Disk {
    pub(super) fn id(&self, tenant: &TenantId, key: u128) -> StateId {
        let text = [tenant.as_str().as_bytes(), &key.to_le_bytes()].concat();
        let [name, seed] = [self.build, !self.build].map(|seed| xxh3_64_with_seed(&text, seed));
        StateId { name, seed }
    }

    pub(super) fn write(&self, id: StateId, state: &State) {
        let files = Vec::from_iter(state.files.iter().flat_map(|name| name.to_le_bytes()));
        let mut all = Vec::new();
        for (section, seed) in [(&files[..], self.build), (&state.value[..], id.seed)] {
            all.extend((section.len() as u64).to_le_bytes());
            all.extend(xxh3_64_with_seed(section, seed).to_le_bytes());
            all.extend_from_slice(section);
        }
        all.resize(all.len().next_multiple_of(BLOCK_BYTES), 0);
        self.folder
            .write(id.name, all.len() as u64, |path| fs::write(path, &all));
    }

    pub(super) fn read(&self, id: StateId) -> Option<State> {
        let (file, files) = self.open(id.name)?;
        let value = section(&file, id.seed)?.into_boxed_slice().into();
        self.folder.used(id.name, &file);
        Some(State {
            value,
            files: files.into(),
        })
    }

    /// Removes the states that describe any other file, or whose files are unknown.
    pub(super) fn retain(&self, kept: &BTreeSet<u64>) {
        self.folder.retain(|name| {
            self.open(name)
                .is_some_and(|(_, files)| files.iter().all(|file| kept.contains(file)))
        });
    }

    /// Reads the first section.
    fn open(&self, name: u64) -> Option<(File, Vec<u64>)> {
        let file = File::open(self.folder.at(name)).ok()?;
        let names = section(&file, self.build)?;
        let names = names.as_chunks::<8>().0.iter().copied();
        Some((file, names.map(u64::from_le_bytes).collect()))
    }
}

fn section(mut file: &File, seed: u64) -> Option<Vec<u8>> {
    let mut head = [[0_u8; 8]; 2];
    file.read_exact(head.as_flattened_mut()).ok()?;
    let [length, checksum] = head.map(u64::from_le_bytes);
    let mut bytes = Vec::new();
    file.take(length).read_to_end(&mut bytes).ok()?;
    (xxh3_64_with_seed(&bytes, seed) == checksum).then_some(bytes)
}
