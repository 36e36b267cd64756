//! Ingest actors: as many as cores, each decodes one request at a time and hands the batch on.
//!
//! Decoding is the one part of an append that burns CPU before anything is known of the batch; a fixed number of
//! decoders keeps a flood of requests from starving readers and consensus. Commits are not waited for here.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef};
use tokio::sync::oneshot;
use watershed_schema::EventBatch;

use crate::shards::Shards;
use crate::{AppendError, Appended, Permit};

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
}

type Work = Box<dyn FnOnce(Shards) + Send>;

pub(crate) struct Job(Work);

impl ractor::Message for Job {}

struct IngestActor;

impl Actor for IngestActor {
    type Msg = Job;
    type State = Shards;
    type Arguments = Shards;

    async fn pre_start(
        &self,
        _: ActorRef<Job>,
        shards: Shards,
    ) -> Result<Shards, ActorProcessingErr> {
        Ok(shards)
    }

    async fn handle(
        &self,
        _: ActorRef<Job>,
        Job(work): Job,
        shards: &mut Shards,
    ) -> Result<(), ActorProcessingErr> {
        work(shards.clone());
        Ok(())
    }
}

/// The ingest actors of a node.
pub(crate) struct Ingest {
    actors: Vec<ActorRef<Job>>,
    next: AtomicUsize,
}

impl Ingest {
    pub(crate) async fn start(
        count: usize,
        shards: &Shards,
        supervisor: &ActorCell,
    ) -> Result<Self, ractor::SpawnErr> {
        let mut actors = Vec::new();
        for _ in 0..count.max(1) {
            actors.push(
                IngestActor::spawn_linked(None, IngestActor, shards.clone(), supervisor.clone())
                    .await?
                    .0,
            );
        }
        Ok(Self {
            actors,
            next: AtomicUsize::new(0),
        })
    }

    /// Decodes on an ingest actor, then appends.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        decode: impl FnOnce() -> (T, Vec<EventBatch>) + Send + 'static,
        permit: Permit,
    ) -> Result<Ingested<T>, IngestError> {
        let (sender, received) = oneshot::channel();
        let work: Work = Box::new(move |shards| {
            let Ok((output, batches)) = watershed_supervision::isolate("decoder", decode) else {
                return drop(sender.send(Err(IngestError::Panicked)));
            };
            tokio::spawn(async move {
                let (permit, mut appended, mut error) =
                    (Arc::new(permit), Appended::default(), None);
                for batch in batches {
                    match shards.append(batch, Arc::clone(&permit)).await {
                        Ok(done) => {
                            appended.events += done.events;
                            appended.duplicates += done.duplicates;
                        }
                        Err(failed) => {
                            error = Some(failed);
                            break;
                        }
                    }
                }
                drop(permit);
                drop(sender.send(Ok(Ingested {
                    output,
                    appended,
                    error,
                })));
            });
        });
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % self.actors.len();
        // A job that cannot be sent is dropped with its sender.
        drop(self.actors[turn].cast(Job(work)));
        received.await.unwrap_or(Err(IngestError::Stopping))
    }

    pub(crate) async fn stop(&self) {
        for actor in &self.actors {
            crate::supervisor::join(actor).await;
        }
    }
}
