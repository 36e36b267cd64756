//! The queue between the program and the sender thread, bounded by bytes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tonic::{Code, Status};

use super::batch::{Ack, Batch};
use super::options::Options;
use crate::credentials::Credentials;
use crate::{Error, Refused};

/// Largest encoded event.
const EVENT_BYTES_MAX: usize = 8 << 20;
/// Refused events that one error lists; more are only counted.
const LISTED_MAX: usize = 1_000;

/// Queues aggregated values periodically and before each flush.
pub(crate) trait Collector: std::fmt::Debug + Send + Sync {
    fn collect(&self, queue: &Queue);
}

#[derive(Debug)]
pub(crate) struct Queue {
    options: Options,
    /// Provides timers to callers that have no runtime.
    pub(crate) runtime: tokio::runtime::Handle,
    /// One permit for each free byte; the batch in flight holds its permits.
    space: Semaphore,
    state: Mutex<State>,
    collectors: Mutex<Vec<Arc<dyn Collector>>>,
    filled: Notify,
    /// The number of the last batch that is done.
    done: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct State {
    batches: VecDeque<Batch>,
    last_number: u64,
    events: usize,
    last_error: Option<String>,
    for_flush: Refusals,
    for_handler: Refusals,
}

#[derive(Debug, Default)]
struct Refusals {
    code: Option<Code>,
    count: u64,
    listed: Vec<Refused>,
}

impl Refusals {
    fn add(&mut self, code: Code, row: &[u8], reason: &str) {
        self.code.get_or_insert(code);
        self.count += 1;
        if self.listed.len() < LISTED_MAX {
            self.listed.push(Refused::of(row, reason));
        }
    }

    fn take(&mut self) -> Option<Error> {
        let taken = std::mem::take(self);
        Some(Error::refusal(taken.code?, taken.count, &taken.listed))
    }
}

// === The program's side ===

impl Queue {
    pub(super) fn new(options: Options, runtime: tokio::runtime::Handle) -> Self {
        Self {
            space: Semaphore::new(options.queue_bytes.min(Semaphore::MAX_PERMITS)),
            options,
            runtime,
            state: Mutex::default(),
            collectors: Mutex::default(),
            filled: Notify::new(),
            done: watch::Sender::new(0),
        }
    }

    pub(crate) async fn send(&self, credentials: &Credentials, row: &[u8]) -> Result<(), Error> {
        self.reserve(row).await?;
        let (ack, outcome) = oneshot::channel();
        self.push(credentials, row, Some(ack));
        match self.within(self.options.send_timeout, outcome).await {
            Some(Ok(outcome)) => outcome,
            _ => Err(self.not_durable(self.options.send_timeout, "they stay queued")),
        }
    }

    pub(crate) async fn enqueue(&self, credentials: &Credentials, row: &[u8]) -> Result<(), Error> {
        self.reserve(row).await?;
        self.push(credentials, row, None);
        Ok(())
    }

    pub(crate) fn try_enqueue(&self, credentials: &Credentials, row: &[u8]) -> Result<(), Error> {
        let space = self.space.try_acquire_many(self.size(row)?);
        space.map_err(|_no_permits| self.full())?.forget();
        self.push(credentials, row, None);
        Ok(())
    }

    /// Queues telemetry, whose producer can neither wait nor handle an error.
    pub(crate) fn enqueue_or_report(&self, credentials: &Credentials, row: &[u8]) {
        if let Err(error) = self.try_enqueue(credentials, row) {
            self.refuse(Code::DataLoss, row, &error.to_string());
        }
    }

    pub(crate) fn add_collector(&self, collector: Arc<dyn Collector>) {
        self.collectors.lock().push(collector);
    }

    pub(crate) async fn flush(&self) -> Result<(), Error> {
        if !self.drain(self.options.send_timeout).await {
            return Err(self.not_durable(self.options.send_timeout, "they stay queued"));
        }
        self.state.lock().for_flush.take().map_or(Ok(()), Err)
    }

    /// Blocks the thread until the queue is empty or the shutdown timeout has passed.
    pub(super) fn flush_on_shutdown(self: &Arc<Self>) {
        let timeout = self.options.shutdown_timeout;
        let (queue, (result, drained)) = (Arc::clone(self), std::sync::mpsc::sync_channel(1));
        self.runtime
            .spawn(async move { result.send(queue.drain(timeout).await) });
        if drained.recv_timeout(timeout) != Ok(true) && self.state.lock().events > 0 {
            (self.options.on_error.0)(&self.not_durable(timeout, "the client is shutting down"));
        }
        self.report();
    }

    async fn drain(&self, timeout: Duration) -> bool {
        self.collect();
        let last = self.state.lock().last_number;
        let mut done = self.done.subscribe();
        self.within(timeout, done.wait_for(|done| *done >= last))
            .await
            .is_some()
    }

    async fn reserve(&self, row: &[u8]) -> Result<(), Error> {
        let bytes = self.size(row)?;
        let space = match self.space.try_acquire_many(bytes) {
            Ok(space) => Some(space),
            Err(_) => {
                let waiting = self.space.acquire_many(bytes);
                self.within(self.options.send_timeout, waiting)
                    .await
                    .and_then(Result::ok)
            }
        };
        space.ok_or_else(|| self.full())?.forget();
        Ok(())
    }

    fn size(&self, row: &[u8]) -> Result<u32, Error> {
        let limit = self.options.queue_bytes.min(EVENT_BYTES_MAX);
        match u32::try_from(row.len()) {
            Ok(bytes) if row.len() <= limit => Ok(bytes),
            _ => Err(Refused::of(row, &format!("{} bytes, limit {limit}", row.len())).into()),
        }
    }

    fn push(&self, credentials: &Credentials, row: &[u8], ack: Option<Ack>) {
        let mut state = self.state.lock();
        state.events += 1;
        match state
            .batches
            .iter_mut()
            .rfind(|batch| batch.credentials == *credentials)
        {
            Some(batch) if !batch.is_full() => batch.push(row, ack),
            _ => {
                state.last_number += 1;
                let mut batch = Batch::new(state.last_number, credentials.clone());
                batch.push(row, ack);
                state.batches.push_back(batch);
                self.filled.notify_one();
            }
        }
    }

    async fn within<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        let limited = {
            let _runtime = self.runtime.enter();
            tokio::time::timeout(timeout, work)
        };
        limited.await.ok()
    }

    fn full(&self) -> Error {
        let limit = self.options.queue_bytes;
        self.error(
            Code::ResourceExhausted,
            format!("the send queue is full, limit {limit} bytes"),
        )
    }

    fn not_durable(&self, timeout: Duration, consequence: &str) -> Error {
        let events = self.state.lock().events;
        let message =
            format!("{events} events are not acknowledged after {timeout:?}; {consequence}");
        self.error(Code::DeadlineExceeded, message)
    }

    fn error(&self, code: Code, message: String) -> Error {
        let message = match &self.state.lock().last_error {
            Some(cause) => format!("{message}; last error: {cause}"),
            None => message,
        };
        Error::local(Status::new(code, message))
    }
}

// === The sender thread's side ===

impl Queue {
    pub(super) async fn next_batch(&self) -> Batch {
        loop {
            if let Some(batch) = self.state.lock().batches.pop_front() {
                return batch;
            }
            self.filled.notified().await;
        }
    }

    /// Acknowledges the events of `batch` that were not refused, and frees its bytes.
    pub(super) fn finish(&self, batch: Batch) {
        let mut state = self.state.lock();
        state.events -= batch.len();
        state.last_error = None;
        drop(state);
        self.report();
        self.space.add_permits(batch.bytes());
        self.done.send_replace(batch.number);
        for ack in batch.acks.into_values() {
            drop(ack.send(Ok(())));
        }
    }

    pub(super) fn note_retry(&self, error: &Error) {
        self.state.lock().last_error = Some(error.to_string());
    }

    /// Records a refused event that no caller waits for.
    pub(super) fn refuse(&self, code: Code, row: &[u8], reason: &str) {
        let mut state = self.state.lock();
        state.for_flush.add(code, row, reason);
        state.for_handler.add(code, row, reason);
    }

    /// Passes new refusals to the error handler.
    pub(super) fn report(&self) {
        let error = self.state.lock().for_handler.take();
        if let Some(error) = error {
            self.call_handler(&error);
        }
    }

    /// A handler that panics does not end the thread.
    pub(super) fn call_handler(&self, error: &Error) {
        let call = std::panic::AssertUnwindSafe(|| (self.options.on_error.0)(error));
        drop(std::panic::catch_unwind(call));
    }

    pub(super) fn collect(&self) {
        for collector in &*self.collectors.lock() {
            collector.collect(self);
        }
    }
}
