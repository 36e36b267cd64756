//! The messages between a coordinator and its workers, beside those of the library.
//!
//! A connection starts with the build of its sender, so the rest is no format between releases.
//!
//! ```text
//! Opening::Work(Terms)      ─▶  ◀─ ()        or the worker declines by closing
//! Vec<Share>, then links    ─▶  ◀─ ()
//! Poll, repeatedly          ─▶  ◀─ Report    closing cancels the work
//! ```

use std::io;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use watershed_schema::NodeId;

use crate::codec::{decode, encode};
use crate::nodes::Distribution;
use crate::{Connection, ErrorKind, QueryError, optimization};

/// A node that does not respond for this long is lost.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);
const MESSAGE_BYTES_MAX: u32 = 64 << 20;

#[derive(Serialize, Deserialize)]
pub(super) enum Opening {
    Work(Terms),
    /// The library's gRPC follows.
    Tasks {
        query: u128,
    },
    /// A request for [`crate::Engine::errands`]. Its response follows, unless the node declines.
    Errand(Vec<u8>),
}

/// The tenant, limits and options of one attempt of a query.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Terms {
    pub(super) query: u128,
    pub(super) tenant: String,
    pub(super) deadline: Duration,
    pub(super) memory_bytes: usize,
    pub(super) is_sharing: bool,
    pub(super) is_spilling: bool,
    pub(super) is_off: [bool; optimization::COUNT],
    pub(super) partitions: usize,
    pub(super) batch_rows: usize,
    pub(super) time_zone: Option<String>,
    pub(super) reads_lake: bool,
    pub(super) reads_hot: bool,
    /// If the query resolves persons: the memory of the links, and the ids that name no person.
    pub(super) links: Option<(usize, String)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Poll {
    pub(super) can_restart: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Report {
    /// Since the last report.
    pub(super) reads: [u64; 3],
    pub(super) failure: Option<Failure>,
}

/// The first error of a worker. The library passes on only the text of errors.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) kind: ErrorKind,
    pub(super) message: String,
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        // Errors of the lake name files, which tenants must not see.
        let message = if matches!(error, QueryError::Lake(_)) {
            tracing::warn!(%error, "a part of another node's query failed");
            "another node cannot read the lake; its log has the cause".to_owned()
        } else {
            error.to_string()
        };
        Self {
            kind: error.kind(),
            message,
        }
    }
}

impl From<Failure> for QueryError {
    fn from(Failure { kind, message }: Failure) -> Self {
        match kind {
            ErrorKind::Internal => Self::Internal(message),
            _ => Self::Worker { kind, message },
        }
    }
}

pub(super) async fn open(
    distribution: &Distribution,
    node: NodeId,
    opening: &Opening,
) -> io::Result<Connection> {
    let mut connection = distribution.settings.nodes.connect(node).await?;
    connection.write_u64(distribution.settings.build).await?;
    send(&mut connection, opening).await?;
    Ok(connection)
}

pub(super) async fn opening(
    distribution: &Distribution,
    from: &mut Connection,
) -> io::Result<Opening> {
    if from.read_u64().await? != distribution.settings.build {
        return Err(io::Error::other("the other node runs another build"));
    }
    receive(from).await
}

pub(super) async fn send(to: &mut Connection, message: &impl Serialize) -> io::Result<()> {
    let bytes = encode(message)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    to.write_all(&[&length.to_be_bytes(), &bytes[..]].concat())
        .await?;
    to.flush().await
}

pub(super) async fn receive<T: DeserializeOwned>(from: &mut Connection) -> io::Result<T> {
    let length = from.read_u32().await?;
    if length > MESSAGE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "a message of {length} bytes, limit {MESSAGE_BYTES_MAX}"
        )));
    }
    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes).await?;
    decode(&bytes)
}
