//! Limits and timeouts of client connections.

use serde::{Deserialize, Serialize};

use super::{ConfigError, DurationSetting, SizeSetting, range};

/// Limits and timeouts of client connections, on all ports.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ConnectionsConfig {
    /// Open connections; at most three quarters of the limit for open files. At the limit, a new connection replaces the one that has been idle longest.
    pub max: usize,
    /// Concurrent requests and streams on one HTTP/2 or gRPC connection.
    pub http2_streams: u32,
    /// Time to send the headers of a request, including the TLS handshake. For PostgreSQL's clients, the time to log in or to send a message.
    pub header_timeout: DurationSetting,
    /// Time after which a connection without a request or stream is closed.
    pub idle_timeout: DurationSetting,
    /// The same for PostgreSQL's clients, whose sessions have settings and prepared statements.
    pub pg_idle_timeout: DurationSetting,
    /// Time that a request body may pause or lag behind `body_min_rate` before it is refused with 408, or 503 for OTLP.
    pub body_timeout: DurationSetting,
    /// Minimum transfer rate of a request body, per second. `0B`: no minimum.
    pub body_min_rate: SizeSetting,
    /// Time between WebSocket pings, and between comments on a silent event stream. Keep it below the idle timeout of your proxy.
    pub ping_interval: DurationSetting,
}

impl Default for ConnectionsConfig {
    fn default() -> Self {
        Self {
            max: 16_384,
            http2_streams: 1_024,
            header_timeout: DurationSetting::from_secs(10),
            // Longer than the 60 s of load balancers, so that they close first.
            idle_timeout: DurationSetting::from_secs(75),
            pg_idle_timeout: DurationSetting::from_secs(3_600),
            body_timeout: DurationSetting::from_secs(10),
            body_min_rate: SizeSetting(1 << 10),
            ping_interval: DurationSetting::from_secs(20),
        }
    }
}

impl ConnectionsConfig {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let zeros = [
            ("connections.max", self.max == 0),
            ("connections.http2_streams", self.http2_streams == 0),
            (
                "connections.header_timeout",
                self.header_timeout.0.is_zero(),
            ),
            ("connections.idle_timeout", self.idle_timeout.0.is_zero()),
            (
                "connections.pg_idle_timeout",
                self.pg_idle_timeout.0.is_zero(),
            ),
            ("connections.body_timeout", self.body_timeout.0.is_zero()),
            ("connections.ping_interval", self.ping_interval.0.is_zero()),
        ];
        match zeros.into_iter().find(|(_, is_zero)| *is_zero) {
            Some((key, _)) => range(key, "must be more than 0"),
            None => Ok(()),
        }
    }
}
