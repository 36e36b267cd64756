//! Settings of the pump.

use std::time::Duration;

use crate::{PumpError, TlsFiles};

/// Source, destination and batch limits.
#[derive(Clone)]
pub struct Settings {
    /// `postgres://user:password@host:port/database`, as libpq reads it; `?host=/folder` is a socket. The role needs
    /// `REPLICATION`. `sslmode`, `sslrootcert`, `sslcert` and `sslkey` configure TLS.
    pub url: String,
    /// Name of the slot: lower-case letters, digits, `_`, at most 63.
    pub slot: String,
    /// Whether to create the slot if there is none. Changes before it are not seen.
    pub create_slot: bool,
    /// Tables as `schema.table`, `*` for all of a schema or all schemas; none is all tables.
    pub tables: Vec<String>,
    /// Tables in the same form that are not sent.
    pub excluded_tables: Vec<String>,
    /// Columns as `schema.table.column` that are not sent.
    pub excluded_columns: Vec<String>,
    /// The publications that `pgoutput` sends. Without any, the plugin is wal2json if the server has it.
    pub publications: Vec<String>,
    /// Whether to copy the existing rows first.
    pub snapshot: bool,
    /// The longest silence of the server, after which the connection is opened again.
    pub read_timeout: Duration,
    /// The node: `http://host:port` or `https://host:port`.
    pub to: String,
    /// Certificates for an `https://` node.
    pub tls: TlsFiles,
    /// Headers of every request: the tenant, a credential.
    pub headers: Vec<(String, String)>,
    /// The bytes after which a request is sent.
    pub request_bytes_max: usize,
    /// The time that a change waits for others before it is sent.
    pub linger: Duration,
    /// Timeout of a request to the node.
    pub answer_timeout: Duration,
    /// Interval of checkpoints, and of status updates to PostgreSQL; well below its `wal_sender_timeout`.
    pub status_interval: Duration,
    /// The first wait after a failure.
    pub wait_min: Duration,
    /// The longest wait between attempts, jitter aside.
    pub wait_max: Duration,
    /// Skip changes that the node rejects, and record a gap. Otherwise they stop the pump.
    pub skip_rejected: bool,
}

impl Settings {
    /// The bytes of a change. The largest values of a larger one are cut.
    pub const RECORD_BYTES_MAX: usize = 16 * 1024 * 1024;

    /// Uses defaults for all other settings.
    pub fn new(url: impl Into<String>, slot: impl Into<String>, to: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            slot: slot.into(),
            create_slot: false,
            tables: Vec::new(),
            excluded_tables: Vec::new(),
            excluded_columns: Vec::new(),
            publications: Vec::new(),
            snapshot: false,
            read_timeout: Duration::from_secs(30),
            to: to.into(),
            tls: TlsFiles::default(),
            headers: Vec::new(),
            request_bytes_max: 1024 * 1024,
            linger: Duration::from_millis(20),
            answer_timeout: Duration::from_secs(30),
            status_interval: Duration::from_secs(5),
            wait_min: Duration::from_millis(100),
            wait_max: Duration::from_secs(3),
            skip_rejected: false,
        }
    }

    pub(crate) fn check(&self) -> Result<(), PumpError> {
        let is_slot_name = |name: &str| {
            (1..=63).contains(&name.len())
                && name
                    .bytes()
                    .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        };
        if !is_slot_name(&self.slot) {
            return Err(PumpError::setting(
                "slot",
                "must be 1 to 63 lower-case letters, digits and underscores",
            ));
        }
        if !(1..=Self::RECORD_BYTES_MAX).contains(&self.request_bytes_max) {
            return Err(PumpError::setting(
                "request_bytes_max",
                format!("must be 1 to {}", Self::RECORD_BYTES_MAX),
            ));
        }
        if self.status_interval.is_zero() || self.read_timeout < 2 * self.status_interval {
            return Err(PumpError::setting(
                "read_timeout",
                "must be at least twice status_interval, which is more than 0",
            ));
        }
        Ok(())
    }
}

impl std::fmt::Debug for Settings {
    /// Without the URL and the headers: they hold passwords.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings")
            .field("slot", &self.slot)
            .field("to", &self.to)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_work_is_named() {
        let with = |change: fn(&mut Settings)| {
            let mut settings = Settings::new("postgres://db", "s", "http://n");
            change(&mut settings);
            settings.check().map_err(|error| error.to_string())
        };
        assert_eq!(with(|_| ()), Ok(()));
        for slot in ["", "Shop", "a-b", "a\"b"] {
            let settings = Settings::new("postgres://db", slot, "http://n");
            assert!(
                settings
                    .check()
                    .unwrap_err()
                    .to_string()
                    .contains("slot: must be 1 to 63"),
                "{slot}"
            );
        }
        assert!(
            with(|settings| settings.request_bytes_max = 0)
                .unwrap_err()
                .contains("request_bytes_max")
        );
        assert!(
            with(|settings| settings.read_timeout = Duration::ZERO)
                .unwrap_err()
                .contains("read_timeout")
        );
        let shown = format!(
            "{:?}",
            Settings::new("postgres://u:secret@db", "s", "http://n")
        );
        assert!(!shown.contains("secret"), "{shown}");
    }
}
