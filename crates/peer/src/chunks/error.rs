//! Errors of chunked requests and responses.

use crate::Refused;

#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum ChunkError {
    #[error("a chunk of {bytes} bytes has no valid header")]
    Header { bytes: usize },
    #[error("a chunk belongs to a call that is unknown or has expired")]
    UnknownCall,
    #[error("a chunk at offset {at}, expected at {expected}")]
    OutOfOrder { at: usize, expected: usize },
    #[error("a chunk at offset {at} of a response of {total} bytes")]
    OutOfRange { at: usize, total: usize },
    #[error("incomplete calls would hold {bytes} bytes, limit {limit}")]
    Full { bytes: usize, limit: usize },
}

impl From<ChunkError> for Refused {
    fn from(error: ChunkError) -> Self {
        Self(error.to_string())
    }
}
