//! Handles Raft messages from other replicas.

use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::SnapshotMetaOf;
use tokio::time::Instant;
use watershed_schema::{GroupId, NodeId, Term};
use watershed_supervision::boxed;

use super::network::{WINDOW_BYTES, window_share};
use super::types::{Types, Vote, leader_of};
use super::wire::{
    self, Append, AppendResponse, Install, Outcome, RequestVote, Transfer, Transferred, Voted,
};
use super::{Group, GroupError, stopped};
use crate::transport::RaftCall;

const READER_AGE_MAX: Duration = Duration::from_secs(3);
/// A leader repeats what is not answered in time, and openraft queues calls by their number. It takes none while
/// its state machine is 1 024 commits behind, as after a start with a long log.
pub(super) const WAITING_BYTES_MAX: usize = 4 * WINDOW_BYTES as usize;

impl Group {
    /// Carries out a call of another replica; the answer is for the transport to bring back. Calls of one sender may
    /// run at the same time and come in any order. An append is answered when its entries are durable here.
    ///
    /// # Errors
    /// [`GroupError::BadMessage`] when the body is not understood or came too late, [`GroupError::Busy`],
    /// [`GroupError::Stopped`].
    #[boxed]
    pub async fn receive(&self, kind: RaftCall, body: Bytes) -> Result<Bytes, GroupError> {
        let _waiting = (!kind.is_urgent())
            .then(|| self.receiving.try_acquire_many(window_share(&body)))
            .transpose()
            .map_err(|_full| GroupError::Busy)?;
        match kind {
            RaftCall::Append | RaftCall::AppendBulk | RaftCall::Heartbeat => {
                self.receive_append(&body).await
            }
            RaftCall::Vote | RaftCall::PreVote => self.receive_vote(kind, &body).await,
            RaftCall::Snapshot => self.receive_snapshot(&body).await,
            RaftCall::TransferLeader => self.receive_transfer(&body).await,
            RaftCall::Sleep => Ok(wire::encode(
                &self.heart.pulse.answer(&wire::decode(&body)?),
            )),
        }
    }

    /// Tells the leader that this follower wants each commit at once, until a few seconds after the last call.
    /// Otherwise a shard's follower learns of it with the next append or heartbeat, which halves its messages.
    pub fn note_reader(&self) {
        *self.heart.read_at.lock() = Instant::now();
    }

    fn is_unread(&self) -> bool {
        self.heart.group != GroupId::CONTROL && self.heart.read_at.lock().elapsed() > READER_AGE_MAX
    }

    async fn receive_append(&self, body: &Bytes) -> Result<Bytes, GroupError> {
        let mut append: Append = wire::decode(body)?;
        // The leader then backs off, instead of waiting for its deadline.
        if !append.items.is_empty() && self.is_stalled() {
            return Err(GroupError::DiskStalled);
        }
        let vote = wire::vote(append.vote.as_ref())?;
        let (prev_log_id, leader_commit) = (
            wire::position_of(append.prev),
            wire::position_of(append.commit),
        );
        let (entries, place) = (append.entries()?, append.place);
        let last = entries.last().map(|entry| entry.log_id).or(prev_log_id);
        let leader = leader_of(Term(vote.leader_id.term));
        let committed = leader_commit.filter(|entry| entry.leader_id == leader);
        let rpc = AppendEntriesRequest {
            vote,
            prev_log_id,
            entries,
            leader_commit,
        };
        let sender = vote.leader_id.voted_for;
        if let Some(place) = place {
            self.inbound.turn(sender, place).await?;
        }
        let mut call = Box::pin(tokio::task::unconstrained(self.raft.append_entries(rpc)));
        // The first poll puts the append into openraft's queue; then it is the next one's turn.
        let first = futures::poll!(&mut call);
        if let Some(place) = place {
            self.inbound.passed(sender, place);
        }
        let answer = match first {
            Poll::Ready(answer) => answer,
            Poll::Pending => call.await,
        };
        let answer = answer.map_err(|error| stopped(&error))?;
        if !matches!(answer, Err(AppendError::HigherVote(_))) {
            self.heart.follow();
        }
        let [committed, last] = [committed, last].map(|entry| entry.map(|entry| entry.index));
        if answer.is_ok() && self.catch_up.is_reached(committed, last) {
            self.join_elections().await?;
        }
        Ok(wire::encode(&appended(&answer, self.is_unread())))
    }

    async fn receive_vote(&self, kind: RaftCall, body: &Bytes) -> Result<Bytes, GroupError> {
        let request: RequestVote = wire::decode(body)?;
        if !self.catch_up.may_vote() {
            return Err(GroupError::CatchingUp);
        }
        let mut rpc = VoteRequest::<Types>::new(
            wire::vote(request.vote.as_ref())?,
            wire::position_of(request.last),
        );
        rpc.leadership_transfer_from = match &request.transfer_from {
            Some(from) => Some(wire::vote(Some(from))?),
            None => (request.transfer).then(|| self.raft.server_metrics().borrow_watched().vote),
        };
        let candidate = NodeId(rpc.vote.leader_id.voted_for);
        if !request.transfer
            && self.heart.holds_lease_in_sleep()
            && self.leader() != Some(candidate)
        {
            return Err(GroupError::HasLeader);
        }
        let answer = if kind == RaftCall::PreVote {
            self.raft.pre_vote(rpc).await
        } else {
            self.raft.vote(rpc).await
        };
        answer
            .map(|answer| wire::encode(&voted(&answer)))
            .map_err(|error| stopped(&error))
    }

    async fn receive_snapshot(&self, body: &Bytes) -> Result<Bytes, GroupError> {
        let install: Install = wire::decode(body)?;
        let (vote, last_log_id) = (
            wire::vote(install.vote.as_ref())?,
            wire::position_of(install.last),
        );
        let meta = SnapshotMetaOf::<Types> {
            last_log_id,
            last_membership: install.membership()?,
        };
        let snapshot = openraft::Snapshot {
            meta,
            snapshot: install.snapshot,
        };
        let answer = self
            .raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(|error| stopped(&error))?;
        Ok(wire::encode(&voted(&VoteResponse::new(
            answer.vote,
            None,
            true,
        ))))
    }

    async fn receive_transfer(&self, body: &Bytes) -> Result<Bytes, GroupError> {
        let transfer: Transfer = wire::decode(body)?;
        // Only a follower learns that it has caught up. The leader repeats its request.
        if self.damage().is_some() {
            return Err(GroupError::CatchingUp);
        }
        let (from, last) = (
            wire::vote(transfer.from.as_ref())?,
            wire::position_of(transfer.last),
        );
        let answer = self
            .raft
            .handle_transfer_leader(TransferLeaderRequest::new(from, transfer.to, last))
            .await;
        let answer = answer.map_err(|error| stopped(&error))?;
        Ok(wire::encode(&Transferred {
            refusal: answer
                .err()
                .map_or_else(String::new, |error| error.to_string()),
        }))
    }
}

fn appended(answer: &AppendResult<Types>, is_unread: bool) -> AppendResponse {
    let (outcome, vote): (_, Option<&Vote>) = match answer {
        Ok(_) => (Outcome::Durable, None),
        Err(AppendError::Conflict { .. }) => (Outcome::Conflict, None),
        Err(AppendError::HigherVote(vote)) => (Outcome::HigherVote, Some(vote)),
    };
    AppendResponse {
        outcome: outcome.into(),
        vote: vote.map(wire::ballot),
        is_unread,
    }
}

fn voted(answer: &VoteResponse<Types>) -> Voted {
    let (vote, last) = (
        Some(wire::ballot(&answer.vote)),
        wire::at(answer.last_log_id.as_ref()),
    );
    Voted {
        vote,
        last,
        granted: answer.vote_granted,
    }
}
