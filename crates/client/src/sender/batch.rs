//! Events of one tenant that travel in one request.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use tokio::sync::oneshot;
use watershed_schema::wire;

use crate::Error;
use crate::credentials::Credentials;

/// A batch takes no more events once it has this size.
const FULL_BYTES: usize = 512 << 10;
/// `EventBatch.events`.
const EVENTS_FIELD: u32 = 2;

/// Reports the outcome to a caller of `send`.
pub(super) type Ack = oneshot::Sender<Result<(), Error>>;

#[derive(Debug)]
pub(super) struct Batch {
    /// Batches are numbered in the order of their creation and sent in that order.
    pub(super) number: u64,
    pub(super) credentials: Credentials,
    /// Callers that wait, by the index of their event.
    pub(super) acks: BTreeMap<usize, Ack>,
    data: Vec<u8>,
    /// The start of each row in `data`, and the end of the last.
    offsets: Vec<usize>,
}

impl Batch {
    pub(super) fn new(number: u64, credentials: Credentials) -> Self {
        Self {
            number,
            credentials,
            acks: BTreeMap::new(),
            data: Vec::new(),
            offsets: vec![0],
        }
    }

    pub(super) fn push(&mut self, row: &[u8], ack: Option<Ack>) {
        if let Some(ack) = ack {
            self.acks.insert(self.len(), ack);
        }
        self.data.extend_from_slice(row);
        self.offsets.push(self.data.len());
        if self.is_full() {
            self.data.shrink_to_fit();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.offsets.len() - 1
    }

    pub(super) fn bytes(&self) -> usize {
        self.data.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes() >= FULL_BYTES
    }

    pub(super) fn row(&self, index: usize) -> &[u8] {
        &self.data[self.offsets[index]..self.offsets[index + 1]]
    }

    /// Encodes some of the events as an `EventBatch`.
    pub(super) fn encode(&self, rows: Range<usize>) -> Bytes {
        let bytes = self.offsets[rows.end] - self.offsets[rows.start];
        let mut encoded = Vec::with_capacity(bytes + 5 * rows.len());
        for index in rows {
            wire::put_bytes(&mut encoded, EVENTS_FIELD, self.row(index));
        }
        encoded.into()
    }
}
