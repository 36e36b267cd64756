//! openraft's network over a [`Transport`]: bodies, deadlines, and a pipelined stream of appends.

mod pipeline;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse};
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::type_config::alias::SnapshotOf;
use openraft::{AnyError, EmptyNode, OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use prost::Message;
use watershed_schema::{GroupId, NodeId};

pub(super) use self::pipeline::{WINDOW_BYTES, window_share};
use super::types::{Position, Types, Vote};
use super::wire::{
    self, Append, AppendResponse, Install, Outcome, RequestVote, StreamPosition, Transfer,
    Transferred, Voted,
};
use crate::transport::{Call, RaftCall, SHARED_BODY_BYTES_MAX, Transport, TransportError};

/// An append waits for the other side's disk, so openraft's own limit (one heartbeat) would be too short.
/// Heartbeats have it too: openraft sends a follower no further one until the last has ended.
const APPEND_DEADLINE: Duration = Duration::from_secs(1);
/// The slowest transfer of a snapshot that does not time out.
const SNAPSHOT_BYTES_PER_SECOND: usize = 512 * 1024;

type RpcError = RPCError<Types>;
/// The results of a stream of appends, as openraft expects them.
pub(super) type Streamed<'s> =
    futures::stream::BoxStream<'s, Result<AppendResult<Types>, RpcError>>;

/// The ways to all other replicas of a group.
#[derive(Clone)]
pub(crate) struct Network {
    transport: Arc<dyn Transport>,
    group: GroupId,
    incarnation: u64,
    streams: Arc<AtomicU64>,
}

impl Network {
    pub(crate) fn new(transport: Arc<dyn Transport>, group: GroupId) -> Self {
        Self {
            transport,
            group,
            incarnation: fastrand::u64(..),
            streams: Arc::default(),
        }
    }

    fn peer(&self, target: u64, ordered: bool) -> Peer {
        Peer {
            peers: self.clone(),
            to: NodeId(target),
            ordered,
            is_unread: Arc::default(),
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _node: &EmptyNode) -> Peer {
        self.peer(target, true)
    }

    /// Heartbeats name an entry that the follower is known to have: they need no place behind the data.
    async fn new_heartbeat_client(&mut self, target: u64, _node: &EmptyNode) -> Peer {
        self.peer(target, false)
    }
}

/// The way to one other replica. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Peer {
    peers: Network,
    to: NodeId,
    ordered: bool,
    /// As the follower last reported.
    is_unread: Arc<AtomicBool>,
}

impl Peer {
    /// Where a new stream of appends begins.
    pub(super) fn first_place(&self) -> Option<StreamPosition> {
        let number = || self.peers.streams.fetch_add(1, Ordering::Relaxed);
        self.ordered.then(|| StreamPosition {
            incarnation: self.peers.incarnation,
            stream: number(),
            number: 0,
        })
    }

    /// Sends one append.
    pub(super) async fn append(&self, encoded: Encoded) -> Result<AppendResult<Types>, RpcError> {
        let Encoded {
            kind,
            body,
            prev,
            last,
        } = encoded;
        let appended: AppendResponse = self.exchange(kind, body, APPEND_DEADLINE).await?;
        self.is_unread.store(appended.is_unread, Ordering::Relaxed);
        match (appended.outcome(), prev) {
            (Outcome::Durable, _) => Ok(Ok(last)),
            (Outcome::Conflict, Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (Outcome::Conflict, None) => Err(RPCError::Network(NetworkError::new(
                &AnyError::error("the follower reports a conflict before the first entry"),
            ))),
            (Outcome::HigherVote, _) => {
                Ok(Err(AppendError::HigherVote(vote(appended.vote.as_ref())?)))
            }
        }
    }

    /// The deadline is ours to keep, whatever the transport does with it.
    async fn exchange<M: Message + Default>(
        &self,
        kind: RaftCall,
        body: Bytes,
        deadline: Duration,
    ) -> Result<M, RpcError> {
        let call = Call {
            group: self.peers.group,
            kind,
            body,
            deadline,
        };
        let answer = tokio::time::timeout(deadline, self.peers.transport.call(self.to, call)).await;
        let answer = answer.unwrap_or_else(|_late| {
            Err(TransportError::Unknown(format!(
                "no answer within {deadline:?}"
            )))
        });
        wire::decode(&answer.map_err(rpc_error)?)
            .map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }

    async fn request_vote(
        &self,
        kind: RaftCall,
        rpc: VoteRequest<Types>,
        deadline: Duration,
    ) -> Result<VoteResponse<Types>, RpcError> {
        let (ballot, last) = (wire::ballot(&rpc.vote), wire::at(rpc.last_log_id.as_ref()));
        let body = wire::encode(&RequestVote {
            vote: Some(ballot),
            last,
            transfer: rpc.leadership_transfer_from.is_some(),
            transfer_from: rpc.leadership_transfer_from.as_ref().map(wire::ballot),
        });
        let voted: Voted = self.exchange(kind, body, deadline).await?;
        Ok(VoteResponse::new(
            vote(voted.vote.as_ref())?,
            wire::position_of(voted.last),
            voted.granted,
        ))
    }
}

/// An append that is ready to be sent.
pub(super) struct Encoded {
    kind: RaftCall,
    body: Bytes,
    /// The position before its entries, and the follower's last one afterwards.
    prev: Option<Position>,
    last: Option<Position>,
}

/// Encodes an append and chooses its kind of call.
fn encode(rpc: AppendEntriesRequest<Types>, place: Option<StreamPosition>) -> Encoded {
    let (prev_log_id, last) = (rpc.prev_log_id, rpc.entries.last().map(|last| last.log_id));
    let empty = rpc.entries.is_empty();
    let (prev, commit) = (
        wire::at(rpc.prev_log_id.as_ref()),
        wire::at(rpc.leader_commit.as_ref()),
    );
    let body = wire::encode(&Append {
        place,
        vote: Some(wire::ballot(&rpc.vote)),
        prev,
        commit,
        ..Append::new(rpc.entries)
    });
    let kind = match body.len() {
        _ if empty => RaftCall::Heartbeat,
        0..=SHARED_BODY_BYTES_MAX => RaftCall::Append,
        _ => RaftCall::AppendBulk,
    };
    Encoded {
        kind,
        body,
        prev: prev_log_id,
        last: last.or(prev_log_id),
    }
}

/// A node that cannot be reached is left alone for a while; everything else is tried again at once.
fn rpc_error(error: TransportError) -> RpcError {
    match error {
        TransportError::Unknown(_) => RPCError::Network(NetworkError::new(&error)),
        _ => RPCError::Unreachable(Unreachable::new(&error)),
    }
}

fn vote(ballot: Option<&wire::Ballot>) -> Result<Vote, RpcError> {
    wire::vote(ballot).map_err(|error| RPCError::Network(NetworkError::new(&error)))
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RpcError> {
        self.append(encode(rpc, None)).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> futures::future::BoxFuture<'s, Result<Streamed<'s>, RpcError>>
    where
        S: futures::Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let answers = pipeline::run(self.clone(), input);
        Box::pin(std::future::ready(Ok(answers)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RpcError> {
        self.request_vote(RaftCall::Vote, rpc, option.soft_ttl())
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RpcError> {
        self.request_vote(RaftCall::PreVote, rpc, option.soft_ttl())
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let (ballot, last) = (
            wire::ballot(&vote),
            wire::at(snapshot.meta.last_log_id.as_ref()),
        );
        let install = Install::new(&snapshot.meta.last_membership, snapshot.snapshot);
        let body = wire::encode(&Install {
            vote: Some(ballot),
            last,
            ..install
        });
        let transfer = Duration::from_secs((body.len() / SNAPSHOT_BYTES_PER_SECOND) as u64);
        let deadline = option.soft_ttl() + transfer;
        let request = std::pin::pin!(self.exchange::<Voted>(RaftCall::Snapshot, body, deadline));
        match futures::future::select(request, std::pin::pin!(cancel)).await {
            futures::future::Either::Left((answer, _)) => {
                Ok(SnapshotResponse::new(self::vote(answer?.vote.as_ref())?))
            }
            futures::future::Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<openraft::raft::TransferLeaderResponse<Types>, RpcError> {
        let (from, last) = (
            Some(wire::ballot(rpc.from_leader())),
            wire::at(rpc.last_log_id()),
        );
        let body = wire::encode(&Transfer {
            from,
            to: *rpc.to_node_id(),
            last,
        });
        let transferred: Transferred = self
            .exchange(RaftCall::TransferLeader, body, option.soft_ttl())
            .await?;
        match transferred.refusal {
            none if none.is_empty() => Ok(Ok(())),
            refusal => Err(RPCError::Network(NetworkError::new(&AnyError::error(
                refusal,
            )))),
        }
    }
}
