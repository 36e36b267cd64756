//! Request bodies of HTTP and gRPC, limited in size, time and memory.
//!
//! Memory is reserved as bytes arrive and as they are decompressed, never for a declared length.
//! The resulting `Bytes` carry their reservation.

mod buffer;
mod compression;
pub mod grpc;
mod receiver;

use std::io::{BufRead as _, BufReader, Read as _};
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::CONTENT_ENCODING;
use http::request::Parts;
use watershed_service::Refusal;

pub(crate) use compression::Compression;
pub use receiver::BodyLimits;
pub(crate) use receiver::Receiver;

/// The bytes of a body that [`first_lines`] reads. zstd yields nothing before the end of a block of 128 KiB.
const START_BYTES_MAX: usize = 192 << 10;

/// Reads and decompresses an HTTP body. Neither form may have more than `bytes_max` bytes.
pub(crate) async fn plain(parts: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Refusal> {
    let limits = limits(parts);
    let compression = Compression::of("content-encoding", parts.headers.get(CONTENT_ENCODING))?;
    let body = Receiver::new(body).read_to_end(bytes_max, limits).await?;
    compression.decompress(body, bytes_max, limits).await
}

/// The first `count` lines of an HTTP body, decompressed, as far as they fit into `line_bytes_max`
/// each. The body can be read again from its start, and damage is reported then.
pub(crate) async fn first_lines(
    parts: &Parts,
    body: &mut Body,
    count: usize,
    line_bytes_max: usize,
) -> Result<Vec<u8>, Refusal> {
    let compression = Compression::of("content-encoding", parts.headers.get(CONTENT_ENCODING))?;
    let start = Receiver::peek(body, START_BYTES_MAX, limits(parts)).await?;
    let decoder = compression.decoder(&start, START_BYTES_MAX);
    let decoder = decoder.map_err(|error| compression.invalid(error))?;
    let (mut plain, mut lines) = (BufReader::new(decoder), Vec::new());
    for _ in 0..count {
        let mut line = plain.by_ref().take(line_bytes_max as u64);
        if line.read_until(b'\n', &mut lines).is_err() {
            break;
        }
    }
    Ok(lines)
}

/// Like [`plain`], for a body that is one Snappy block.
pub(crate) async fn snappy(parts: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Refusal> {
    let limits = limits(parts);
    let body = Receiver::new(body).read_to_end(bytes_max, limits).await?;
    compression::snappy(&body, bytes_max, limits).await
}

pub(crate) fn limits(parts: &Parts) -> &Arc<BodyLimits> {
    let limits = parts.extensions.get();
    limits.expect("invariant: the listener adds the limits")
}
