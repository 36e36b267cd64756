//! Joins the small appends that this node forwards to a shard's leader.
//!
//! One paced message is on its way at a time, besides those that are full. Each append that waits
//! here holds its permit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;
use watershed_schema::NodeId;
use watershed_schema::proto::PeerAppends;
use watershed_supervision::essential;

use crate::Method;
use crate::shard::pace::{Pace, is_full};
use crate::shard::replica::{APPEND_DEADLINE, Appended, Piece};
use crate::shard::route::{RequestError, Route};

struct Forward {
    leader: NodeId,
    piece: Piece,
    reply: oneshot::Sender<Result<Appended, RequestError>>,
}

pub(super) struct Forwards {
    route: Arc<Route>,
    state: Mutex<State>,
    /// As many wait as were expected.
    complete: Notify,
}

struct State {
    /// All for one leader and of one generation, and not full.
    waiting: Vec<Forward>,
    pace: Pace,
    is_running: bool,
}

impl Forwards {
    pub(super) fn new(route: Arc<Route>, commit_wait: Duration) -> Arc<Self> {
        let state = State {
            waiting: Vec::new(),
            // The leader counts from the same commit, so the message is in time for its next one.
            pace: Pace::new(commit_wait * 3 / 4),
            is_running: false,
        };
        Arc::new(Self {
            route,
            state: Mutex::new(state),
            complete: Notify::new(),
        })
    }

    pub(super) async fn append(
        self: &Arc<Self>,
        leader: NodeId,
        piece: Piece,
        deadline: Duration,
    ) -> Result<Appended, RequestError> {
        let (reply, answer) = oneshot::channel();
        self.push(Forward {
            leader,
            piece,
            reply,
        });
        match timeout(deadline, answer).await {
            Ok(Ok(answer)) => answer,
            _ => Err(RequestError::Unknown(format!(
                "node {leader} has not answered within the deadline"
            ))),
        }
    }

    fn push(self: &Arc<Self>, forward: Forward) {
        let mut state = self.state.lock();
        let target = |one: &Forward| (one.leader, one.piece.generation);
        if (state.waiting.first()).is_some_and(|first| target(first) != target(&forward)) {
            self.send_now(std::mem::take(&mut state.waiting));
        }
        state.waiting.push(forward);
        if is_full(state.waiting.iter().map(|one| one.piece.batch.body().len())) {
            self.send_now(std::mem::take(&mut state.waiting));
        } else if !std::mem::replace(&mut state.is_running, true) {
            tokio::spawn(essential("shard", Arc::clone(self).run()));
        } else if (state.pace.wait(Instant::now(), state.waiting.len())).is_none() {
            self.complete.notify_one();
        }
    }

    fn send_now(self: &Arc<Self>, round: Vec<Forward>) {
        let this = Arc::clone(self);
        tokio::spawn(essential("shard", async move { this.send(round).await }));
    }

    /// Sends rounds until no append waits.
    async fn run(self: Arc<Self>) {
        loop {
            let next = {
                let mut state = self.state.lock();
                if state.waiting.is_empty() {
                    state.is_running = false;
                    return;
                }
                let wait = state.pace.wait(Instant::now(), state.waiting.len());
                wait.map_or_else(|| Ok(std::mem::take(&mut state.waiting)), Err)
            };
            match next {
                Ok(round) => self.send(round).await,
                Err(wait) => drop(timeout(wait, self.complete.notified()).await),
            }
        }
    }

    async fn send(&self, mut round: Vec<Forward>) {
        round.retain(|one| !one.reply.is_closed());
        let Some(first) = round.first() else { return };
        let appends = PeerAppends {
            batches: round.iter().map(|one| one.piece.batch.seal()).collect(),
            generation: first.piece.generation,
        };
        metrics::counter!("watershed_forwards_total").increment(1);
        let body = appends.encode_to_vec().into();
        let request = (self.route).request(first.leader, Method::Appends, body, APPEND_DEADLINE);
        let answer = request.await;
        let mut state = self.state.lock();
        let open = round.len() + state.waiting.len();
        state.pace.end(Instant::now(), open);
        drop(state);
        for (index, Forward { piece, reply, .. }) in round.into_iter().enumerate() {
            let appended = answer.as_ref().map_err(Clone::clone).and_then(|answer| {
                let lacking = || RequestError::Unknown("the answer lacks an append".to_owned());
                let duplicates = *answer.duplicates_of_each.get(index).ok_or_else(lacking)?;
                let events = (piece.batch.len() as u64).saturating_sub(duplicates);
                Ok(Appended { events, duplicates })
            });
            drop(piece);
            drop(reply.send(appended));
        }
    }
}
