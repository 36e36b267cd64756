//! Ingest actors: each decodes one request at a time, in the request's scope, and hands the batches on.
//!
//! They compute on threads of their own, so a slow job delays neither Raft nor health checks. Only an idle actor
//! gets a job, and none gets one that is known to be brief. Commits are not waited for here.

mod turns;

use std::sync::Arc;

use parking_lot::Mutex;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef};
use tokio::sync::oneshot;
use watershed_memory::request::{Exceeded, Scope};
use watershed_schema::EventBatch;

use crate::control::shards::Shards;
use crate::{AppendError, Appended, Permit};
pub use turns::Sender;

/// The actors for senders that arrive while all cores decode for others.
const SPARE_ACTORS: usize = 8;

/// The result of decoding and appending a request.
#[derive(Debug)]
pub struct Ingested<T> {
    /// The decoder's output besides the batches.
    pub output: T,
    /// The total of the batches that were committed.
    pub appended: Appended,
    /// The error of the first batch that failed. Later batches were not tried.
    pub error: Option<AppendError>,
}

/// The reason why a request was not decoded.
#[derive(Debug, thiserror::Error)]
pub enum IngestError {
    /// The node stops.
    #[error("the node is shutting down")]
    Stopping,
    /// The decoder panicked, and would on any other node.
    #[error("the request could not be decoded; the node's log has the cause")]
    Panicked,
    /// The decoder was interrupted.
    #[error(transparent)]
    Exceeded(Exceeded),
}

pub(crate) struct Job {
    sender: Sender,
    work: Box<dyn FnOnce() + Send>,
}

impl ractor::Message for Job {}

/// `None` once the actors have stopped.
type Turns = Arc<Mutex<Option<turns::Turns<ActorRef<Job>, Job>>>>;

struct IngestActor(Turns);

impl Actor for IngestActor {
    type Msg = Job;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Job>, (): ()) -> Result<(), ActorProcessingErr> {
        if let Some(turns) = &mut *self.0.lock() {
            turns.add_idle(myself);
        }
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Job>,
        first: Job,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        let mut next = Some(first);
        while let Some(job) = next.take() {
            tokio::task::spawn_blocking(job.work).await?;
            if let Some(turns) = &mut *self.0.lock() {
                next = turns.finish(&job.sender);
                if next.is_none() {
                    turns.add_idle(myself.clone());
                }
            }
        }
        Ok(())
    }
}

/// The ingest actors of a node.
pub(crate) struct Ingest {
    actors: Vec<ActorRef<Job>>,
    turns: Turns,
    shards: Shards,
}

impl Ingest {
    pub(crate) async fn start(
        cores: usize,
        shards: &Shards,
        supervisor: &ActorCell,
    ) -> Result<Self, ractor::SpawnErr> {
        let turns = Arc::new(Mutex::new(Some(turns::Turns::new(cores))));
        let mut actors = Vec::new();
        for _ in 0..cores + SPARE_ACTORS {
            let actor = IngestActor(Arc::clone(&turns));
            let spawned = IngestActor::spawn_linked(None, actor, (), supervisor.clone());
            actors.push(spawned.await?.0);
        }
        Ok(Self {
            actors,
            turns,
            shards: shards.clone(),
        })
    }

    pub(crate) fn is_backlogged(&self, sender: &Sender) -> bool {
        (self.turns.lock().as_ref()).is_some_and(|turns| turns.is_backlogged(sender))
    }

    /// Decodes, then appends. Both go on if the result is dropped.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        sender: Sender,
        scope: Scope,
        is_brief: bool,
        decode: impl FnOnce() -> (T, Vec<EventBatch>) + Send + 'static,
        permit: Permit,
    ) -> Result<Ingested<T>, IngestError> {
        let (reply, received) = oneshot::channel();
        let shards = self.shards.clone();
        let work = move || {
            let (output, batches) =
                match watershed_supervision::isolate("decoder", || scope.run(decode)) {
                    Ok(Ok(decoded)) => decoded,
                    Ok(Err(limit)) => return drop(reply.send(Err(IngestError::Exceeded(limit)))),
                    Err(_panic) => return drop(reply.send(Err(IngestError::Panicked))),
                };
            // Tokio would copy the future several times.
            tokio::spawn(Box::pin(async move {
                let (appended, error) = append(&shards, batches, permit).await;
                drop(scope);
                drop(reply.send(Ok(Ingested {
                    output,
                    appended,
                    error,
                })));
            }));
        };
        // A hand-over costs more than a brief job.
        if is_brief {
            work();
        } else {
            let work = Box::new(work);
            self.submit(Job { sender, work });
        }
        received.await.unwrap_or(Err(IngestError::Stopping))
    }

    /// A job that cannot run is dropped, and its reply with it.
    fn submit(&self, job: Job) {
        metrics::counter!("watershed_ingest_jobs_total").increment(1);
        let sender = job.sender.clone();
        let started = (self.turns.lock().as_mut()).and_then(|turns| turns.arrive(&sender, job));
        if started.is_some_and(|(actor, job)| actor.cast(job).is_err()) {
            *self.turns.lock() = None;
        }
    }

    pub(crate) async fn stop(&self) {
        for actor in &self.actors {
            crate::common::supervisor::join(actor).await;
        }
        *self.turns.lock() = None;
    }
}

/// Appends batches until one fails.
async fn append(
    shards: &Shards,
    batches: Vec<EventBatch>,
    permit: Permit,
) -> (Appended, Option<AppendError>) {
    let (permit, mut appended) = (Arc::new(permit), Appended::default());
    let _open = Vec::from_iter(
        batches
            .iter()
            .map(|it| shards.appending().begin(it.tenant())),
    );
    for batch in batches {
        match shards.append(batch, Arc::clone(&permit)).await {
            Ok(done) => {
                appended.events += done.events;
                appended.duplicates += done.duplicates;
            }
            Err(error) => return (appended, Some(error)),
        }
    }
    (appended, None)
}
