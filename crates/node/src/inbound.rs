//! Request bodies of HTTP and gRPC, limited in size, time and memory.
//!
//! Memory is reserved as bytes arrive and as they are decompressed, never for a declared length.
//! The resulting `Bytes` carry their reservation.

mod buffer;
mod compression;
pub(crate) mod grpc;
mod receiver;

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use watershed_memory::MemoryBudget;

pub(crate) use compression::Compression;
pub(crate) use receiver::{BodyLimits, Receiver};

use crate::Config;

impl BodyLimits {
    pub(crate) fn new(config: &Config, memory: &MemoryBudget, stopping: CancellationToken) -> Self {
        Self {
            memory: memory.clone(),
            request_bytes_max: config.limits.request_size.0,
            timeout: config.connections.body_timeout.0,
            bytes_per_second_min: config.connections.body_min_rate.0,
            stopping,
            stop_grace: (config.drain_timeout.0 / 4).max(Duration::from_millis(1)),
        }
    }
}
