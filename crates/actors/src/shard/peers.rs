//! The traits through which a node calls the others.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use watershed_cluster::{Call, Transport, TransportError};
use watershed_schema::{GroupId, NodeId};

/// The kinds of requests other than Raft's. The numbers are on the wire and differ from those of `RaftCall`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Method {
    /// Append events to a shard; [`watershed_schema::proto::PeerAppend`].
    Append = 32,
    /// The committed tail of a shard, confirmed by a quorum; no body.
    ReadIndex = 33,
    /// Put a command into a group's log; [`watershed_schema::proto::PeerPropose`].
    Propose = 34,
    /// Change the voters of a group; [`watershed_schema::proto::PeerVoters`].
    Voters = 35,
    /// Hand a group over; [`watershed_schema::proto::PeerTransfer`].
    Transfer = 36,
    /// A new node asks for its number; [`watershed_schema::proto::JoinNode`].
    Join = 37,
    /// Committed events; [`watershed_schema::proto::PeerScan`].
    Scan = 38,
    /// Headers of batches; [`watershed_schema::proto::PeerScan`].
    Heads = 39,
    /// A shard's positions, once its tail has advanced; [`watershed_schema::proto::PeerTail`].
    Tail = 40,
    /// A shard's positions and its staged ranges; no body.
    Staged = 41,
    /// The status of the node's replicas; no body.
    Replicas = 42,
    /// Maintain the lake, delete rows, or replay dead letters; [`watershed_schema::proto::PeerMaintenance`].
    Maintenance = 43,
    /// Stage all that is committed in the shards that the node leads; no body.
    Stage = 44,
    /// A shard's dead letters; no body.
    DeadLetters = 48,
    /// The ids by which a shard recognises retries; no body.
    RecentIds = 52,
    /// Whether a shard's log has all events of a scan; [`watershed_schema::proto::PeerScan`].
    Coverage = 56,
    // Earlier releases use 45 to 47.
    /// Like `Scan`, from any replica and without a quorum.
    StaleScan = 60,
    /// Like `Heads`, from any replica and without a quorum.
    StaleHeads = 61,
    /// Merge data files; [`watershed_schema::proto::PeerMerge`].
    Merge = 62,
    /// Log a fence and look up ids; [`watershed_schema::proto::PeerFence`].
    Fence = 63,
    /// The events that the node has received; [`watershed_schema::proto::PeerUsage`].
    Usage = 64,
    /// Apply all that the control group has decided; no body. Releases up to 0.1.3 refuse it.
    CatchUp = 65,
    /// Wait for the requests that the node is appending; the body is their tenant. Releases up to 0.1.3 refuse it.
    FinishAppends = 66,
    /// Like `Append`, for several requests; [`watershed_schema::proto::PeerAppends`]. Releases up to 0.1.3 refuse it.
    Appends = 67,
}

impl Method {
    /// The method with this number on the wire.
    #[must_use]
    pub fn from_number(number: u8) -> Option<Self> {
        use Method::{
            Append, DeadLetters, Heads, Join, Maintenance, Propose, ReadIndex, Replicas, Scan,
            Stage, Staged, Tail, Transfer, Voters,
        };
        let shards = [
            Append, ReadIndex, Propose, Voters, Transfer, Join, Scan, Heads, Tail, Staged, Replicas,
        ];
        shards
            .into_iter()
            .chain([
                Maintenance,
                Stage,
                DeadLetters,
                Self::RecentIds,
                Self::Coverage,
            ])
            .chain([
                Self::StaleScan,
                Self::StaleHeads,
                Self::Merge,
                Self::Fence,
                Self::Usage,
                Self::CatchUp,
                Self::FinishAppends,
                Self::Appends,
            ])
            .find(|method| *method as u8 == number)
    }

    /// Whether waiting for the response is pointless once another node leads.
    pub(crate) fn needs_leader(self) -> bool {
        !matches!(self, Self::Transfer | Self::Maintenance)
    }

    /// Whether its answer to a request of this size may be large.
    #[must_use]
    pub fn is_bulky(self, request_bytes: usize) -> bool {
        // Without an id the answer lists all fences; otherwise it has at most two bytes for each id of 16.
        if self == Self::Fence {
            return !(16..24 << 10).contains(&request_bytes);
        }
        use Method::{DeadLetters, Heads, Maintenance, Replicas, Scan, Staged};
        matches!(
            self,
            Scan | Heads
                | Staged
                | Replicas
                | Maintenance
                | DeadLetters
                | Self::RecentIds
                | Self::StaleScan
                | Self::StaleHeads
                | Self::Merge
                | Self::Usage
        )
    }
}

/// A request to another node.
#[derive(Clone, Debug)]
pub struct PeerRequest {
    /// The kind of request.
    pub method: Method,
    /// Of which group.
    pub group: GroupId,
    /// The message that the method takes.
    pub body: Bytes,
    /// Longest time until the answer; past it the outcome is unknown.
    pub deadline: Duration,
}

/// The way to other nodes: Raft's calls, and ours.
#[async_trait]
pub trait Peers: Transport {
    /// Sends a request to [`crate::Gateway::answer`] on another node and returns the response.
    ///
    /// # Errors
    /// [`TransportError`]; only `Unreachable` and `TooLarge` guarantee that nothing was sent.
    async fn request(&self, to: NodeId, request: PeerRequest) -> Result<Bytes, TransportError>;

    /// Sets the addresses of the other nodes. A node without an address was removed and is not accepted any
    /// more. A node that is not named may be one that this node has not heard of yet.
    async fn set_members(&self, members: BTreeMap<NodeId, Option<String>>);

    /// Whether a node answers now.
    fn is_connected(&self, node: NodeId) -> bool;
}

/// The way of a node that is alone.
#[derive(Clone, Copy, Debug, Default)]
pub struct Alone;

fn alone() -> TransportError {
    TransportError::Unreachable("this node is alone".to_owned())
}

#[async_trait]
impl Transport for Alone {
    async fn call(&self, _to: NodeId, _call: Call) -> Result<Bytes, TransportError> {
        Err(alone())
    }
}

#[async_trait]
impl Peers for Alone {
    async fn request(&self, _to: NodeId, _request: PeerRequest) -> Result<Bytes, TransportError> {
        Err(alone())
    }

    async fn set_members(&self, _members: BTreeMap<NodeId, Option<String>>) {}

    fn is_connected(&self, _node: NodeId) -> bool {
        false
    }
}
