//! Reads a request body at a minimum transfer rate.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt as _;
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use watershed_memory::{MemoryBudget, Purpose};
use watershed_service::priority::{ORDINARY_BYTES_MAX, PIECE_BYTES, PRIORITY};

use super::buffer::Buffer;
use watershed_service::Refusal;

/// The time between checks of a body that pauses.
const TICK: Duration = Duration::from_millis(250);
/// While other requests wait for memory, a body that holds this much and has kept the node waiting
/// for this long gives way to them.
const SLOW_BYTES: usize = 16 << 10;
const SLOW_TIME: Duration = Duration::from_secs(2);

/// The limits of request bodies. HTTP requests carry them in their extensions, in an `Arc`.
#[derive(Debug)]
pub struct BodyLimits {
    pub memory: MemoryBudget,
    pub request_bytes_max: usize,
    pub timeout: Duration,
    pub bytes_per_second_min: usize,
    pub stopping: CancellationToken,
    /// The time that a body may still take when the node shuts down.
    pub stop_grace: Duration,
}

impl BodyLimits {
    /// The fixed limits of single endpoints are 400, as Segment's API specifies.
    pub(super) fn too_large(&self, size: &str, bytes_max: usize) -> Refusal {
        let reason = format!("request has {size}, limit {bytes_max} bytes; send smaller requests");
        if bytes_max == self.request_bytes_max {
            Refusal::TooLarge(format!("{reason} (setting limits.request_size)"))
        } else {
            Refusal::Invalid(reason)
        }
    }

    fn time_for(&self, bytes: usize) -> Duration {
        Duration::try_from_secs_f64(bytes as f64 / self.bytes_per_second_min as f64)
            .unwrap_or(Duration::MAX)
    }
}

/// A request body that is being read.
pub(crate) struct Receiver {
    body: Body,
    /// Received and not yet consumed.
    chunk: Bytes,
    transfer: Transfer,
    /// Whether the length of the body or message is known in advance.
    has_length: bool,
}

/// The progress of a body, or of one message of a gRPC stream.
#[derive(Default)]
struct Transfer {
    bytes: usize,
    waited: Duration,
    /// Time behind the minimum rate. Being ahead earns nothing, so a fast start buys no pause.
    lag: Duration,
    waited_while_stopping: Duration,
}

impl Receiver {
    pub(crate) fn new(body: Body) -> Self {
        Self {
            body,
            chunk: Bytes::new(),
            transfer: Transfer::default(),
            has_length: true,
        }
    }

    /// Reads the whole body, which may have up to `bytes_max` bytes.
    pub(crate) async fn read_to_end(
        mut self,
        bytes_max: usize,
        limits: &BodyLimits,
    ) -> Result<Bytes, Refusal> {
        let declared = self.body.size_hint().exact();
        self.has_length = declared.is_some();
        let expected = declared.map_or(bytes_max, |bytes| {
            usize::try_from(bytes).unwrap_or(usize::MAX)
        });
        if expected > bytes_max {
            return Err(limits.too_large(&format!("{expected} bytes"), bytes_max));
        }
        let body = self.read(expected, limits).await?;
        if self.fill(limits).await? {
            return Err(limits.too_large("too many bytes", bytes_max));
        }
        Ok(body)
    }

    /// Reads up to `bytes` bytes, and leaves a body that still starts with them.
    pub(super) async fn peek(
        body: &mut Body,
        bytes: usize,
        limits: &BodyLimits,
    ) -> Result<Bytes, Refusal> {
        let mut receiver = Self::new(std::mem::take(body));
        let start = receiver.read(bytes, limits).await?;
        *body = if start.len() < bytes {
            Body::from(start.clone())
        } else {
            let received = futures::stream::iter([start.clone(), receiver.chunk].map(Ok));
            Body::from_stream(received.chain(receiver.body.into_data_stream()))
        };
        Ok(start)
    }

    /// Reads `bytes` bytes, or fewer if the body ends.
    pub(super) async fn read(
        &mut self,
        bytes: usize,
        limits: &BodyLimits,
    ) -> Result<Bytes, Refusal> {
        let mut buffer = Buffer::new(&limits.memory, bytes);
        while buffer.data.len() < bytes && self.fill(limits).await? {
            let part = self
                .chunk
                .split_to(self.chunk.len().min(bytes - buffer.data.len()));
            let received = buffer.data.len();
            let known = if self.has_length { bytes } else { received };
            if known > ORDINARY_BYTES_MAX && received % PIECE_BYTES + part.len() >= PIECE_BYTES {
                PRIORITY.next_piece().await;
            }
            buffer.reserve(part.len()).await?;
            buffer.data.extend_from_slice(&part);
        }
        Ok(buffer.freeze())
    }

    /// Waits without a time limit for the next message of a stream. Returns false at its end.
    pub(super) async fn wait_for_message(&mut self, limits: &BodyLimits) -> Result<bool, Refusal> {
        self.transfer = Transfer::default();
        while self.chunk.is_empty() {
            let received = limits.stopping.run_until_cancelled(self.receive()).await;
            if !received.ok_or_else(shutting_down)?? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits for bytes. Returns false at the end of the body.
    async fn fill(&mut self, limits: &BodyLimits) -> Result<bool, Refusal> {
        while self.chunk.is_empty() {
            let since = Instant::now();
            if let Ok(received) = timeout(TICK, self.receive()).await
                && !received?
            {
                return Ok(false);
            }
            // More than a tick means that the node was busy, which is not the client's fault.
            self.transfer
                .record(self.chunk.len(), since.elapsed().min(TICK), limits)?;
        }
        Ok(true)
    }

    async fn receive(&mut self) -> Result<bool, Refusal> {
        let frame = self.body.frame().await.transpose();
        let frame = frame.map_err(|error| Refusal::Invalid(format!("body: {error}")))?;
        let Some(frame) = frame else { return Ok(false) };
        self.chunk = frame.into_data().unwrap_or_default();
        Ok(true)
    }
}

impl Transfer {
    fn record(
        &mut self,
        bytes: usize,
        waited: Duration,
        limits: &BodyLimits,
    ) -> Result<(), Refusal> {
        self.bytes += bytes;
        self.waited += waited;
        self.lag += waited;
        if bytes > 0 {
            self.lag = self.lag.saturating_sub(limits.time_for(bytes));
        }
        if self.lag >= limits.timeout {
            return Err(Refusal::SlowBody(format!(
                "body paused or arrived too slowly: {} bytes in {:.1?}; send at least {} bytes per second (settings connections.body_min_rate and body_timeout)",
                self.bytes, self.waited, limits.bytes_per_second_min
            )));
        }
        if self.waited >= TICK && limits.stopping.is_cancelled() {
            self.waited_while_stopping += waited;
            if self.waited_while_stopping >= limits.stop_grace {
                return Err(shutting_down());
            }
        }
        if self.waited >= SLOW_TIME
            && self.bytes >= SLOW_BYTES
            && limits.memory.is_scarce(Purpose::Ingest)
        {
            return Err(Refusal::Overloaded {
                reason: "not enough memory to wait for the rest of this body; retry later"
                    .to_owned(),
                retry_after: SLOW_TIME,
            });
        }
        Ok(())
    }
}

fn shutting_down() -> Refusal {
    Refusal::Unavailable("the node is draining; retry on another node".to_owned())
}
