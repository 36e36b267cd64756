//! Splits the events of a large request into batches and bounds their total size.
//!
//! The limits of a batch are part of the log format, which nodes of other versions read, so
//! they do not grow with the request limit. A small request must fit into one batch.

use watershed_schema::limits::{BATCH_BYTES_MAX, BATCH_ROWS_MAX};
use watershed_schema::{BatchBuilder, BatchError, EventBatch, TenantId};
use watershed_work::{ITEM_STEPS, spend};

use crate::InvalidRequest;

/// Larger requests may become several batches.
const SMALL_REQUEST_BYTES_MAX: usize = 4 << 20;
/// A batch of a large request is closed at this size.
const SPLIT_BYTES: usize = 8 << 20;
/// The size of all events as a multiple of the request size.
const EXPANSION_MAX: usize = 4;
/// The id and time columns alone take more than this.
const EVENT_BYTES_MIN: usize = 64;

/// The limits that follow from the size of a request.
#[derive(Clone, Copy)]
pub(crate) struct Allowance {
    request_bytes: usize,
}

impl Allowance {
    pub(crate) fn of(request_bytes: usize) -> Self {
        Self { request_bytes }
    }

    fn splits(self) -> bool {
        self.request_bytes > SMALL_REQUEST_BYTES_MAX
    }

    /// Whether a batch of this size is closed before the next event.
    pub(crate) fn is_full(self, rows: usize, bytes: usize) -> bool {
        self.splits() && (rows >= BATCH_ROWS_MAX || bytes >= SPLIT_BYTES)
    }

    pub(crate) fn check_rows(self, rows: usize) -> Result<(), InvalidRequest> {
        match rows {
            ..=BATCH_ROWS_MAX => Ok(()),
            _ if self.splits() => self.check_bytes(rows.saturating_mul(EVENT_BYTES_MIN)),
            _ => Err(BatchError::TooManyRows(rows).into()),
        }
    }

    pub(crate) fn check_bytes(self, bytes: usize) -> Result<(), InvalidRequest> {
        let max = BATCH_BYTES_MAX.max(EXPANSION_MAX * self.request_bytes);
        if bytes > max {
            Err(InvalidRequest::Expands { max })
        } else {
            Ok(())
        }
    }
}

/// The batches of one request.
pub(crate) struct Batches {
    pub(crate) current: BatchBuilder,
    tenant: TenantId,
    allowance: Allowance,
    closed: Vec<EventBatch>,
    closed_rows: usize,
    /// The part of `current` that has been counted as work.
    counted_bytes: usize,
}

impl Batches {
    pub(crate) fn new(tenant: &TenantId, allowance: Allowance, expected_bytes: usize) -> Self {
        Self {
            current: builder(tenant, expected_bytes),
            tenant: tenant.clone(),
            allowance,
            closed: Vec::new(),
            closed_rows: 0,
            counted_bytes: 0,
        }
    }

    pub(crate) fn rows(&self) -> usize {
        self.closed_rows + self.current.len()
    }

    /// Checks that `more` records can fit, before any work is spent on them.
    pub(crate) fn check_rows(&self, more: usize) -> Result<(), InvalidRequest> {
        self.allowance.check_rows(self.rows().saturating_add(more))
    }

    /// Prepares for one more event. Returns `true` if that started a new batch, in which
    /// shared parts must be written again.
    #[inline]
    pub(crate) fn advance(&mut self) -> Result<bool, InvalidRequest> {
        spend(ITEM_STEPS + self.current.bytes() - self.counted_bytes);
        self.counted_bytes = self.current.bytes();
        self.current.check()?;
        let is_full = self
            .allowance
            .is_full(self.current.len(), self.current.bytes());
        if is_full {
            self.close()?;
        }
        Ok(is_full)
    }

    #[cold]
    fn close(&mut self) -> Result<(), InvalidRequest> {
        let full = std::mem::replace(&mut self.current, builder(&self.tenant, SPLIT_BYTES));
        self.closed_rows += full.len();
        self.counted_bytes = 0;
        self.closed.push(full.finish()?);
        self.allowance
            .check_bytes(self.closed.iter().map(|batch| batch.body().len()).sum())
    }

    pub(crate) fn finish(mut self) -> Result<Vec<EventBatch>, InvalidRequest> {
        self.current.check()?;
        if !self.current.is_empty() {
            self.closed.push(self.current.finish()?);
        }
        Ok(self.closed)
    }
}

fn builder(tenant: &TenantId, expected_bytes: usize) -> BatchBuilder {
    let bytes = expected_bytes.min(SPLIT_BYTES);
    // Columns repeat some attributes, so spans grow by a third or more.
    BatchBuilder::new(tenant.clone(), bytes + bytes / 2)
}
