//! The sender thread: publishes one batch after another until each event is stored or refused.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use watershed_schema::proto::PublishResponse;

use super::batch::Batch;
use super::queue::Queue;
use crate::backoff::Backoff;
use crate::credentials::{Credentials, Service};
use crate::{Error, Refused, publish};

const COLLECT_INTERVAL: Duration = Duration::from_secs(10);
/// A node that has not responded by then is frozen or gone: the request is retried.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

struct Worker {
    queue: Arc<Queue>,
    endpoint: Endpoint,
    channel: Channel,
}

pub(super) async fn run(queue: Arc<Queue>, endpoint: Endpoint) {
    tokio::spawn(collect(Arc::clone(&queue)));
    let mut worker = Worker {
        queue,
        channel: endpoint.connect_lazy(),
        endpoint,
    };
    loop {
        let mut batch = worker.queue.next_batch().await;
        worker.deliver(&mut batch).await;
        worker.queue.finish(batch);
    }
}

async fn collect(queue: Arc<Queue>) {
    loop {
        tokio::time::sleep(COLLECT_INTERVAL).await;
        queue.collect();
        queue.report();
    }
}

impl Worker {
    /// A response names only the first refused events. If it does not name all, the halves of the
    /// request are sent again until each event's outcome is known.
    async fn deliver(&mut self, batch: &mut Batch) {
        let mut parts = Vec::from_iter(Some(0..batch.len()));
        while let Some(rows) = parts.pop() {
            let status = match self
                .publish(&batch.credentials, batch.encode(rows.clone()))
                .await
            {
                Ok(response) => match named_refusals(&response, &rows) {
                    Some(refusals) => {
                        // Further lines report values that were stored with a change.
                        for warning in &response.reasons[refusals.len()..] {
                            self.queue
                                .call_handler(&Error::local(Status::data_loss(warning)));
                        }
                        for (index, reason) in refusals {
                            self.refuse(batch, index, Code::InvalidArgument, reason);
                        }
                        continue;
                    }
                    None => Status::invalid_argument(response.reasons.join("; ")),
                },
                Err(status) => status,
            };
            let depends_on_events = matches!(
                status.code(),
                Code::InvalidArgument | Code::ResourceExhausted
            );
            if depends_on_events && rows.len() > 1 {
                let middle = rows.start.midpoint(rows.end);
                parts.extend([middle..rows.end, rows.start..middle]);
            } else {
                let code = if depends_on_events {
                    Code::InvalidArgument
                } else {
                    status.code()
                };
                rows.for_each(|index| self.refuse(batch, index, code, status.message()));
            }
        }
    }

    fn refuse(&self, batch: &mut Batch, index: usize, code: Code, reason: &str) {
        let is_delivered = batch.acks.remove(&index).is_some_and(|ack| {
            let refused = Refused::of(batch.row(index), reason);
            ack.send(Err(Error::refusal(code, 1, &[refused]))).is_ok()
        });
        if !is_delivered {
            self.queue.refuse(code, batch.row(index), reason);
        }
    }

    /// Retries until the node gives a final response.
    async fn publish(
        &mut self,
        credentials: &Credentials,
        batch: Bytes,
    ) -> Result<PublishResponse, Status> {
        let mut backoff = Backoff::default();
        loop {
            let attempt = publish::one(
                Service::new(self.channel.clone(), credentials.clone()),
                batch.clone(),
            );
            let status = match tokio::time::timeout(ATTEMPT_TIMEOUT, attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(status)) => status,
                Err(_) => {
                    self.channel = self.endpoint.connect_lazy();
                    Status::unavailable(format!("no response within {ATTEMPT_TIMEOUT:?}"))
                }
            };
            let error = Error::from(status.clone());
            let is_transient = match status.code() {
                // Without a retry time, the request is too large.
                Code::ResourceExhausted => error.retry_after().is_some() || error.is_unreachable(),
                // The outcome is unknown.
                Code::Cancelled | Code::DeadlineExceeded | Code::Internal | Code::Unknown => true,
                _ => error.is_retryable(),
            };
            if !is_transient {
                return Err(status);
            }
            self.queue.note_retry(&error);
            match error.retry_after() {
                Some(delay) => tokio::time::sleep(delay).await,
                None => backoff.wait().await,
            }
        }
    }
}

/// Returns index and reason of every refused event, if the response names all of them.
fn named_refusals<'a>(
    response: &'a PublishResponse,
    rows: &Range<usize>,
) -> Option<Vec<(usize, &'a str)>> {
    let parse = |line: &'a String| {
        let (index, reason) = line.strip_prefix("event ")?.split_once(": ")?;
        Some((rows.clone().nth(index.parse().ok()?)?, reason))
    };
    let count = usize::try_from(response.rejected).ok()?;
    response.reasons.get(..count)?.iter().map(parse).collect()
}
