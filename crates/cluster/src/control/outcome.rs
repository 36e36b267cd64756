//! The results of control commands, and their form between nodes.
//!
//! Release 0.1.0 reads eight bytes as the id of the affected node, and anything else as a refusal.
//! Results that it can ask for keep that form. All others are JSON, so their names must not change.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use watershed_schema::NodeId;

/// The result of applying a command.
pub type Outcome = Result<Accepted, Refusal>;

/// The effect of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Accepted {
    /// There is nothing to report.
    Done,
    /// The node that joined or was changed.
    Node(NodeId),
    /// The new version of an object.
    Version(u64),
}

/// The reason why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// Any other reason, and every refusal by a leader of release 0.1.0.
    #[error("the command does not fit the state of the cluster")]
    Invalid,
    /// The joining node is below the minimum version.
    #[error(
        "this node runs release {version}, but the cluster's minimum version is {minimum}: upgrade this node"
    )]
    TooOld {
        /// The node's release.
        version: String,
        /// The cluster's minimum.
        minimum: String,
    },
    /// There is no such object.
    #[error("name: there is no such object")]
    NotFound,
    /// The object has another version.
    #[error(
        "expected_version: is {expected}, but the object's version is {current} (0 = it does not exist); read it again"
    )]
    Conflict {
        /// The version in the command.
        expected: u64,
        /// The stored version, or 0.
        current: u64,
    },
    /// The tenant has too many objects.
    #[error("name: the tenant would have {objects} objects, limit {limit}; delete some")]
    TooManyObjects {
        /// Their number after the change.
        objects: usize,
        /// The limit.
        limit: usize,
    },
    /// The tenant's objects are too large.
    #[error("value: the tenant's objects would have {bytes} bytes, limit {limit}; delete some")]
    TenantFull {
        /// Their size after the change.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The tenant would take more than its share of the cluster's space.
    #[error(
        "value: the tenant's objects would have {bytes} bytes, limit {limit}, which is half of the space that other tenants leave; delete some"
    )]
    ClusterFull {
        /// Their size after the change.
        bytes: usize,
        /// The tenant's share.
        limit: usize,
    },
    /// The command is so late that an earlier attempt may have been applied and forgotten.
    #[error("too many other changes came first, and the outcome is unknown; read the object again")]
    Forgotten,
    /// The table does not point at the expected file.
    #[error("the table has another metadata file")]
    TableMoved,
}

pub(super) fn encode_outcome(outcome: &Outcome) -> Bytes {
    match outcome {
        Ok(Accepted::Done) => Bytes::from_static(&[0; 8]),
        Ok(Accepted::Node(node)) => Bytes::copy_from_slice(&node.0.to_le_bytes()),
        other => serde_json::to_vec(other)
            .expect("invariant: an outcome has a JSON form")
            .into(),
    }
}

/// Reads the response to a proposal.
///
/// # Errors
/// The command's refusal.
pub fn decode_outcome(response: &[u8]) -> Outcome {
    match response.try_into().map(u64::from_le_bytes) {
        Ok(0) => Ok(Accepted::Done),
        Ok(node) => Ok(Accepted::Node(NodeId(node))),
        Err(_) => serde_json::from_slice(response).unwrap_or(Err(Refusal::Invalid)),
    }
}
