//! Keeps the pieces of a file's index among the lake's states, which are also on disk.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_128;

use super::reader::Reader;
use super::source::Source;
use crate::codec::{decode, encode};
use crate::scan::lake::tenant_file::TenantFile;
use crate::{Optimization, runtime};

/// Fewer rows are not worth a file.
const ROWS_MIN: usize = 256;

impl Source {
    /// The file, if its index is kept as states.
    pub(super) fn with_states(&self) -> Option<&TenantFile> {
        match self {
            Self::File(file) if runtime::is_on(Optimization::CachedStates) => Some(file),
            _ => None,
        }
    }
}

impl Reader {
    /// The settings change the labels, and may differ after a restart.
    fn state_key(&self, file: &TenantFile, key: u128) -> Option<u128> {
        let settings = self.settings();
        let labels = (&settings.resource_labels, &settings.replica_labels);
        let all = (key, file.pinned.table_id(), file.file.size, labels);
        Some(xxh3_128(&encode(&all).ok()?))
    }

    pub(super) async fn state<T: DeserializeOwned>(&self, source: &Source, key: u128) -> Option<T> {
        let file = source.with_states()?;
        let (states, key) = (file.pinned.states(), self.state_key(file, key)?);
        let bytes = states.get(&self.events.tenant, key).await?;
        decode(&bytes).ok()
    }

    /// Keeps a piece that was made of this many rows.
    pub(super) async fn keep_state(
        &self,
        source: &Source,
        key: u128,
        rows: usize,
        piece: &impl Serialize,
    ) {
        if let Some(file) = source.with_states().filter(|_| rows >= ROWS_MIN)
            && let Some(key) = self.state_key(file, key)
            && let Ok(bytes) = encode(piece)
        {
            let (states, tenant) = (file.pinned.states(), &self.events.tenant);
            let paths = std::slice::from_ref(&file.file.path);
            states.insert(tenant, key, bytes.into(), paths, false).await;
        }
    }
}
