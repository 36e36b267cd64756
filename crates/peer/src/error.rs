//! Errors of the start, of handshakes and of calls.

use std::fmt;
use std::io;
use std::path::PathBuf;

use watershed_schema::NodeId;

/// Why a [`crate::Fabric`] did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A setting is not valid.
    #[error("{field}: {fault}")]
    Invalid {
        /// Which.
        field: &'static str,
        /// The problem, with the limit.
        fault: String,
    },
    /// The address cannot be listened at.
    #[error("cannot listen at {address}: {source}")]
    Listen {
        /// The address.
        address: std::net::SocketAddr,
        /// Why.
        source: io::Error,
    },
    /// A certificate, key or authority cannot be used.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// This process has a fabric already: the actor library's tables are process-wide.
    #[error("this process is already a node")]
    AlreadyStarted,
    /// An actor did not start.
    #[error("actor: {0}")]
    Actor(#[from] ractor::SpawnErr),
}

/// A problem with a file of [`crate::Security::Mtls`].
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// It cannot be read.
    #[error("{}: {fault}", file.display())]
    File {
        /// The file.
        file: PathBuf,
        /// The problem.
        fault: String,
    },
    /// It can be read, but not used.
    #[error("certificate: {0}")]
    Tls(#[from] rustls::Error),
}

/// The reason for refusing a handshake. The numbers are on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RefusalCode {
    /// Another protocol version.
    Version = 1,
    /// Another cluster.
    Cluster = 2,
    /// Not the same shared secret.
    Secret = 3,
    /// The certificate is not the one of the node that was named.
    Identity = 4,
    /// A node with this number and another boot id is connected.
    Duplicate = 5,
    /// The two nodes have or make another connection, which is used.
    Superseded = 6,
    /// The node was removed from the cluster.
    Removed = 7,
    /// A node dialled itself.
    Myself = 8,
    /// Another node than the one that was dialled.
    OtherNode = 9,
    /// Something that is not a Hello.
    Malformed = 10,
    /// A reason that this version does not know.
    Other = 255,
}

impl RefusalCode {
    pub(crate) fn from_byte(byte: u8) -> Self {
        const KNOWN: [RefusalCode; 10] = [
            RefusalCode::Version,
            RefusalCode::Cluster,
            RefusalCode::Secret,
            RefusalCode::Identity,
            RefusalCode::Duplicate,
            RefusalCode::Superseded,
            RefusalCode::Removed,
            RefusalCode::Myself,
            RefusalCode::OtherNode,
            RefusalCode::Malformed,
        ];
        KNOWN
            .into_iter()
            .find(|code| *code as u8 == byte)
            .unwrap_or(Self::Other)
    }
}

/// The refusal of a handshake by one side.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeRefusal {
    /// The kind of reason.
    pub code: RefusalCode,
    /// The reason in words.
    pub reason: String,
}

impl HandshakeRefusal {
    pub(crate) fn removed(node: NodeId) -> Self {
        Self::new(
            RefusalCode::Removed,
            format!("node {node} was removed from the cluster"),
        )
    }

    pub(crate) fn new(code: RefusalCode, reason: impl Into<String>) -> Self {
        Self {
            code,
            reason: reason.into(),
        }
    }
}

impl fmt::Display for HandshakeRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// Why a connection was not made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The address is not `host:port`.
    #[error("address: {0}")]
    Address(String),
    /// The connection failed or was closed.
    #[error("{0}")]
    Network(String),
    /// The TLS handshake failed.
    #[error("TLS: {0}")]
    Tls(String),
    /// Not done within [`crate::limits::HANDSHAKE_DEADLINE`].
    #[error("no handshake within {0:?}")]
    Timeout(std::time::Duration),
    /// This node refused the peer.
    #[error("refused: {0}")]
    Refused(HandshakeRefusal),
    /// The peer refused this node.
    #[error("the peer refused: {0}")]
    RefusedByPeer(HandshakeRefusal),
    /// The fabric is stopping.
    #[error("this node is stopping")]
    Stopping,
}

impl DialError {
    /// The code of the refusal, whichever side refused.
    #[must_use]
    pub fn refusal_code(&self) -> Option<RefusalCode> {
        match self {
            Self::Refused(refusal) | Self::RefusedByPeer(refusal) => Some(refusal.code),
            _ => None,
        }
    }

    /// Whether other credentials may succeed. A node without TLS may just reset a TLS connection.
    pub(crate) fn may_be_credentials(&self) -> bool {
        matches!(self, Self::Tls(_) | Self::Network(_))
            || matches!(
                self.refusal_code(),
                Some(RefusalCode::Secret | RefusalCode::Malformed)
            )
    }

    /// Whether this also happens in a healthy cluster, while nodes start and stop.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        matches!(self, Self::Network(_) | Self::Stopping)
            || matches!(
                self.refusal_code(),
                Some(RefusalCode::Myself | RefusalCode::Other)
            )
    }
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                Self::Network("the peer closed the connection during the handshake".to_owned())
            }
            _ => Self::Network(error.to_string()),
        }
    }
}

/// Why a call has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no session. Nothing was sent.
    #[error("node {to} is not connected")]
    Unreachable {
        /// The node.
        to: NodeId,
    },
    /// The limit of bytes in flight was reached until the deadline. Nothing was sent.
    #[error(
        "node {to}: {limit} bytes are in flight, no space for {bytes} more before the deadline"
    )]
    Busy {
        /// The node.
        to: NodeId,
        /// The bytes that the call needs.
        bytes: usize,
        /// The limit of bytes in flight.
        limit: usize,
    },
    /// The request is too large for this session. Nothing was sent.
    #[error("{what} of {bytes} bytes, limit {limit}")]
    TooLarge {
        /// Which part.
        what: &'static str,
        /// Its size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The request was sent and has no answer: it may or may not have been carried out, or may be still.
    #[error("outcome unknown: {why}")]
    Unknown {
        /// Deadline, or end of the session.
        why: &'static str,
    },
    /// The request was carried out, but the response exceeds the size that the caller reserved.
    #[error("answer of {bytes} bytes, the caller reserved {limit}")]
    AnswerTooLarge {
        /// Size of the answer.
        bytes: usize,
        /// [`crate::Request::answer_bytes_max`].
        limit: usize,
    },
    /// The peer's service refused the call.
    #[error("refused: {0}")]
    Refused(String),
}

impl CallError {
    /// Whether it is certain that the peer has seen nothing of the call.
    #[must_use]
    pub fn nothing_was_sent(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Busy { .. } | Self::TooLarge { .. } => true,
            Self::Unknown { .. } | Self::AnswerTooLarge { .. } | Self::Refused(_) => false,
        }
    }
}

/// An address that cannot be dialled.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AddressError {
    #[error("{0} bytes, limit {limit}", limit = crate::limits::ADDRESS_BYTES_MAX)]
    TooLong(usize),
    #[error("{0:?} is not host:port")]
    Malformed(String),
    #[error("{0:?} is not a valid name for a certificate")]
    Name(String),
}

impl From<AddressError> for DialError {
    fn from(error: AddressError) -> Self {
        Self::Address(error.to_string())
    }
}
