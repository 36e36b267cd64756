//! The next entry of a shard's log: the new events of the requests that wait.

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use watershed_schema::{EventBatch, proto};

use super::dedupe::Dedupe;
use super::machine::{Hashed, hashed};
use super::types::Appended;

#[derive(Default)]
pub(super) struct Entry {
    parts: Vec<Hashed>,
    ids: HashSet<u128>,
}

impl Entry {
    /// Adds the events of a request that are neither applied nor in this entry.
    pub(super) fn add(&mut self, batch: Arc<EventBatch>, applied: &Dedupe) -> Appended {
        let (batch, ids) = hashed(batch);
        self.ids.reserve(ids.len());
        let new = |index: &usize| is_new(applied, ids[*index]) && self.ids.insert(ids[*index]);
        let fresh: Vec<usize> = (0..ids.len()).filter(new).collect();
        let appended = Appended {
            events: fresh.len() as u64,
            duplicates: (ids.len() - fresh.len()) as u64,
        };
        if fresh.len() == ids.len() {
            self.parts.push((batch, ids));
        } else if let Some(rest) = batch.select(&fresh) {
            self.parts.push(hashed(Arc::new(rest)));
        }
        appended
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// The payload, and the batches in it.
    pub(super) fn seal(self) -> (Bytes, Vec<Hashed>) {
        let batches = self.parts;
        let append = proto::LogAppend {
            batches: batches.iter().map(|(batch, _)| batch.seal()).collect(),
        };
        (append.encode_to_vec().into(), batches)
    }
}

/// Whether an id was not seen in what is applied.
fn is_new(dedupe: &Dedupe, id: u128) -> bool {
    watershed_supervision::fail_point!("shard::skip_dedupe", |_| true);
    !dedupe.contains(id)
}
