//! The decompressed body of an HTTP request, within the limits of [`crate::inbound`].

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::CONTENT_ENCODING;
use http::request::Parts;
use watershed_actors::Permit;
use watershed_schema::TenantId;

use super::Context;
use crate::admission;
use crate::inbound::{BodyLimits, Compression, Receiver};
use crate::refusal::Refusal;

/// Admits an ingest request and reads its body.
pub(super) async fn admitted(
    context: &Context,
    tenant: &TenantId,
    parts: &Parts,
    body: Body,
    bytes_max: usize,
) -> Result<(Bytes, Permit), Refusal> {
    admission::check(&context.intake, &context.drain, tenant)?;
    let plain = plain(parts, body, bytes_max.min(context.intake.request_bytes_max)).await?;
    // Concurrent uploads have all passed the first check.
    admission::check_rates(&context.intake, tenant)?;
    let permit = admission::permit(&context.intake, plain.len()).await?;
    Ok((plain, permit))
}

/// Reads and decompresses a body. Neither form may have more than `bytes_max` bytes.
pub(crate) async fn plain(parts: &Parts, body: Body, bytes_max: usize) -> Result<Bytes, Refusal> {
    let limits: &Arc<BodyLimits> = parts
        .extensions
        .get()
        .expect("invariant: the listener adds the limits");
    let compression = Compression::of("content-encoding", parts.headers.get(CONTENT_ENCODING))?;
    let body = Receiver::new(body).read_to_end(bytes_max, limits).await?;
    compression.decompress(body, bytes_max, limits).await
}
