//! Keeps the pieces of a file's index among the lake's states, which are also on disk.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use watershed_schema::EventType;
use watershed_supervision::boxed;
use xxhash_rust::xxh3::xxh3_128;

use super::reader::Reader;
use super::source::Source;
use crate::codec::{decode, encode};
use crate::scan::lake::tenant_file::TenantFile;
use crate::scan::predicates::Predicates;
use crate::states::Preparation;
use crate::{Optimization, QueryError, runtime};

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
    /// Indexes the recent settled files, the newest first. PromQL runs on one node, so each needs all.
    #[boxed]
    pub async fn prepare(&self, preparation: &Preparation) -> Result<(), QueryError> {
        let predicates = Predicates {
            from_us: Some(preparation.recent_us()),
            event_types: vec![EventType::Metric],
            ..Predicates::default()
        };
        let mut events = self.events.select(&predicates).await?;
        let (mut files, record) = (events.take_files(), preparation.start_round(0));
        files.retain(|(_, file)| {
            file.is_settled() && record.lock().needs(xxh3_128(file.path.as_bytes()))
        });
        files.sort_by_key(|(_, file)| file.statistics.times_us());
        for (table, file) in files.into_iter().rev() {
            let source = Source::File(Box::new(TenantFile::new(&events.tables()[table], file)));
            // An empty state marks a file whose index is complete.
            if let Some(file) = source.with_states()
                && let Some(mark) = self.state_key(file, !source.key())
                && !file.pinned.states().has(&events.tenant, mark)
            {
                self.each_part(&source, &|_| true, &|_| Ok(())).await?;
                self.vocabulary(&source, &[]).await?;
                let (states, paths) = (file.pinned.states(), std::slice::from_ref(&file.file.path));
                states
                    .insert(&events.tenant, mark, Bytes::new(), paths, false)
                    .await;
            }
            record.lock().finished.insert(source.key());
        }
        Ok(())
    }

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
        // The cache of series gets it, so its bytes need not push the states of views out of memory.
        states.release(&self.events.tenant, key, true).await;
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
            states.release(tenant, key, true).await;
        }
    }
}
