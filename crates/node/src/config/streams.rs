//! Limits of subscriptions.

use serde::{Deserialize, Serialize};
use watershed_streams::Limits;

use super::{ConnectionsConfig, SizeSetting};

/// Settings of streams; `WATERSHED_STREAMS_RATE` is `rate`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StreamsConfig {
    /// Open subscriptions on this node. Further ones are refused with 429. Unless `max_per_tenant`
    /// is lower, tenants with few subscriptions share a reserve of half as many again.
    pub max: u32,
    /// Streams of one tenant on this node.
    pub max_per_tenant: u32,
    /// Events per second for one subscription. Further events are delayed, never dropped. 0: no
    /// limit.
    pub rate: u32,
    /// Events that a subscription may receive at once after a pause.
    pub burst: u32,
    /// Bytes that are sent ahead of the acknowledgements of a client that uses `acks`.
    pub window: SizeSetting,
}

impl Default for StreamsConfig {
    fn default() -> Self {
        Self {
            max: 10_000,
            max_per_tenant: 10_000,
            rate: 10_000,
            burst: 10_000,
            window: SizeSetting(4 << 20),
        }
    }
}

impl StreamsConfig {
    pub(crate) fn limits(&self, connections: &ConnectionsConfig) -> Limits {
        Limits {
            per_node: self.max,
            per_tenant: self.max_per_tenant,
            rate: self.rate,
            burst: self.burst,
            window_bytes: self.window.0,
            ping_interval: connections.ping_interval.0,
        }
    }
}
