//! Request bodies of HTTP and gRPC, limited in size, time and memory.
//!
//! Memory is reserved as bytes arrive and as they are decompressed, never for a declared length.
//! The resulting `Bytes` carry their reservation.

mod buffer;
mod compression;
pub mod grpc;
mod receiver;

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::CONTENT_ENCODING;
use http::request::Parts;
use watershed_service::Refusal;

pub(crate) use compression::Compression;
pub use receiver::BodyLimits;
pub(crate) use receiver::Receiver;

/// Reads and decompresses an HTTP body. Neither form may have more than `bytes_max` bytes.
pub(crate) async fn plain(parts: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Refusal> {
    let limits = limits(parts);
    let compression = Compression::of("content-encoding", parts.headers.get(CONTENT_ENCODING))?;
    let body = Receiver::new(body).read_to_end(bytes_max, limits).await?;
    compression.decompress(body, bytes_max, limits).await
}

/// The same for a body that is one Snappy block.
pub(crate) async fn snappy(parts: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Refusal> {
    let limits = limits(parts);
    let body = Receiver::new(body).read_to_end(bytes_max, limits).await?;
    compression::snappy(&body, bytes_max, limits).await
}

pub(crate) fn limits(parts: &Parts) -> &Arc<BodyLimits> {
    let limits = parts.extensions.get();
    limits.expect("invariant: the listener adds the limits")
}
