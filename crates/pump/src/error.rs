//! Errors of the pump, and which of them are retryable.

use std::time::Duration;

use crate::Lsn;

/// Why the pump stopped.
#[derive(Debug, thiserror::Error)]
pub enum PumpError {
    /// A setting is invalid.
    #[error("setting {name}: {reason}")]
    Setting {
        /// The setting.
        name: &'static str,
        /// The problem with it.
        reason: String,
    },
    /// PostgreSQL is not reached, or the connection was lost.
    #[error("PostgreSQL: {0}")]
    Connection(#[from] std::io::Error),
    /// PostgreSQL does not offer TLS, or its certificate is not accepted.
    #[error("PostgreSQL: TLS: {0}")]
    Tls(String),
    /// PostgreSQL returned an error.
    #[error("PostgreSQL: {0}")]
    Server(ServerError),
    /// PostgreSQL sent an unexpected message.
    #[error("PostgreSQL: {0}")]
    Protocol(String),
    /// PostgreSQL requires a password, or an unsupported authentication method.
    #[error("PostgreSQL wants {0}")]
    Authentication(&'static str),
    /// The URL requires channel binding, and the connection cannot have it.
    #[error("PostgreSQL: channel_binding=require, but {0}")]
    ChannelBinding(&'static str),
    /// JSON is UTF-8.
    #[error("the database's encoding is {0}, must be UTF8")]
    Encoding(String),
    /// A connection has sent nothing for this long.
    #[error("no response within {0:?}")]
    Silent(Duration),
    /// The server or the slot is in a state that passes.
    #[error("PostgreSQL: {0}")]
    Waiting(String),
    /// The errors of the [plan](crate::Plan), each on lines of its own.
    #[error("cannot start:{0}")]
    Problems(String),
    /// wal2json is not installed on the server, or not allowed there.
    #[error(
        "the server has no plugin wal2json, or `output_plugin_libraries` does not name it: {0}"
    )]
    PluginMissing(ServerError),
    /// The role may not replicate, or not read or publish a table.
    #[error("the role lacks a right: {0}")]
    Permission(ServerError),
    /// `wal_level` is not `logical`, or there are no more slots or senders.
    #[error("the server is not set up for logical replication (wal_level = logical): {0}")]
    NotLogical(ServerError),
    /// The plugin has sent a change that cannot be read.
    #[error(
        "the change at {at} cannot be read: {reason}; --skip-rejected goes on and records a gap"
    )]
    Unreadable {
        /// Its LSN.
        at: Lsn,
        /// Where it goes wrong.
        reason: String,
    },
    /// The node is unreachable, times out, or requests a retry.
    #[error("node: {reason}")]
    NodeAway {
        /// The cause.
        reason: String,
        /// The node's `Retry-After`.
        retry_after: Option<Duration>,
    },
    /// The node will not take the request, however often it is sent.
    #[error("node: {status}: {reason}")]
    NodeRefuses {
        /// Its status.
        status: u16,
        /// The node's message.
        reason: String,
    },
    /// The node took the request without some changes.
    #[error(
        "node: {count} changes up to {to} are not acceptable: {reasons}; --skip-rejected goes on and records a gap"
    )]
    Rejected {
        /// The number of rejected changes.
        count: u64,
        /// Last change of the request.
        to: Lsn,
        /// The node's message.
        reasons: String,
    },
}

impl PumpError {
    pub(crate) fn setting(name: &'static str, reason: impl Into<String>) -> Self {
        Self::Setting {
            name,
            reason: reason.into(),
        }
    }

    pub(crate) fn node_away(reason: impl Into<String>) -> Self {
        Self::NodeAway {
            reason: reason.into(),
            retry_after: None,
        }
    }

    pub(crate) fn is_refused_key(&self) -> bool {
        matches!(self, Self::NodeRefuses { status: 401, .. })
    }

    pub(crate) fn closed() -> Self {
        Self::Connection(std::io::Error::new(
            std::io::ErrorKind::UnexpectedEof,
            "the connection was closed",
        ))
    }

    /// Whether the same may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Connection(_) | Self::Silent(_) | Self::Waiting(_) | Self::NodeAway { .. } => {
                true
            }
            Self::Server(error) => error.is_passing(),
            _ => false,
        }
    }
}

/// An error response of PostgreSQL: <https://www.postgresql.org/docs/current/errcodes-appendix.html>.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} ({code})")]
pub struct ServerError {
    /// Its SQLSTATE.
    pub code: String,
    /// Its message, with detail and hint where there are any.
    pub message: String,
}

impl ServerError {
    pub(crate) fn is_lock_timeout(&self) -> bool {
        self.code == "55P03"
    }

    /// That of a table, a column or a schema.
    pub(crate) fn is_unknown_name(&self) -> bool {
        ["42P01", "42703", "3F000"].contains(&self.code.as_str())
    }

    /// Starting, stopping, out of connections, the slot still held by the connection before; insufficient resources.
    fn is_passing(&self) -> bool {
        const SLOT_IN_USE: &str = "55006";
        const IO_ERROR: &str = "58030";
        let class = self.code.get(..2).unwrap_or_default();
        [SLOT_IN_USE, IO_ERROR].contains(&self.code.as_str())
            || self.is_lock_timeout()
            || matches!(class, "08" | "53" | "57")
    }

    /// The kinds that a person can cure get a name.
    pub(crate) fn named(self) -> PumpError {
        let expected = |names: &str| self.message.contains(names);
        // An allow list of plugins speaks of itself in its detail; without one the library's file is missing.
        if expected("output_plugin_libraries")
            || (expected("wal2json") && expected("could not access file"))
        {
            return PumpError::PluginMissing(self);
        }
        match self.code.as_str() {
            "42501" => PumpError::Permission(self),
            // "Object not in prerequisite state"; "configuration limit exceeded": all slots or senders are in use.
            "55000" if expected("wal_level") => PumpError::NotLogical(self),
            "53400" => PumpError::NotLogical(self),
            _ => PumpError::Server(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_helps_where_the_state_passes() {
        let server = |code: &str, message: &str| {
            ServerError {
                code: code.into(),
                message: message.into(),
            }
            .named()
        };
        for (code, message) in [
            ("55006", "replication slot \"s\" is active for PID 7"),
            ("57P03", "the database system is starting up"),
            (
                "57P01",
                "terminating connection due to administrator command",
            ),
            ("53300", "too many clients"),
            ("58030", "could not read"),
        ] {
            assert!(server(code, message).is_retryable(), "{code}");
        }
        for (code, message) in [
            ("42501", "must be superuser or replication role"),
            ("28P01", "password authentication failed"),
            ("55000", "logical decoding requires wal_level >= logical"),
            ("53400", "all replication slots are in use"),
            (
                "58P01",
                "could not access file \"wal2json\": No such file or directory",
            ),
            (
                "42501",
                "library \"wal2json\" may not be used as an output plugin; parameter \"output_plugin_libraries\"",
            ),
            ("42704", "replication slot \"s\" does not exist"),
            ("3D000", "database does not exist"),
        ] {
            assert!(!server(code, message).is_retryable(), "{code}");
        }
        assert!(matches!(
            server("42501", "see \"output_plugin_libraries\""),
            PumpError::PluginMissing(_)
        ));
        assert!(PumpError::closed().is_retryable());
        assert!(
            !PumpError::NodeRefuses {
                status: 401,
                reason: String::new()
            }
            .is_retryable()
        );
    }
}
