//! The placeholder of events that were given up, which keeps the positions of later ones.
//!
//! It is an append of one batch that has a number of rows, but no tenant and no body. No scan returns it.

use watershed_schema::proto::{BatchHeader, SealedBatch};

/// The placeholder of so many events.
#[must_use]
pub fn lost_batch(rows: u32) -> SealedBatch {
    let header = BatchHeader {
        rows,
        ..BatchHeader::default()
    };
    SealedBatch {
        header: Some(header),
        ..SealedBatch::default()
    }
}

/// Whether this is the header of a placeholder.
#[must_use]
pub fn is_lost(header: &BatchHeader) -> bool {
    header.tenant.is_empty()
}
