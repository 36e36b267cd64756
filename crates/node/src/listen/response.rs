//! Tracks a request until its response has ended, and notices when the client stops reading.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use hyper::body::{Frame, SizeHint};
use tokio::time::Instant;
use watershed_memory::{Exhausted, MemoryBudget, Purpose, Reservation};

use super::activity::{Activity, Unread};

/// The task and the protocol state of a request, without its headers.
const REQUEST_BYTES: usize = 4 << 10;
/// Larger chunks are passed on in parts, so that a client that reads slowly shows progress.
const CHUNK_BYTES_MAX: usize = 128 << 10;

/// A request in progress.
pub(super) struct InProgress {
    activity: Arc<Activity>,
    number: u64,
    /// The share of the budget that the response uses.
    purpose: Purpose,
    memory: Reservation,
}

impl InProgress {
    pub(super) fn begin(activity: &Arc<Activity>, path: &str, memory: &MemoryBudget) -> Self {
        let is_stream = watershed_protocols::is_stream(path);
        let mut state = activity.state.lock();
        state.requests += 1;
        state.requests_total += 1;
        state.head_since = None;
        Self {
            activity: Arc::clone(activity),
            number: state.requests_total,
            purpose: if is_stream {
                Purpose::Stream
            } else {
                Purpose::Query
            },
            memory: memory.empty(Purpose::Connection),
        }
    }

    /// Reserves memory for a request that shares its connection with others.
    pub(super) fn reserve(&mut self, request: &Request) -> Result<(), Exhausted> {
        if self.activity.state.lock().requests == 1 {
            return Ok(());
        }
        let header_bytes: usize = request
            .headers()
            .values()
            .map(|value| value.len() + 64)
            .sum();
        self.memory.try_grow(REQUEST_BYTES + header_bytes)
    }

    /// Ends the request with `response`. With a budget, chunks are charged to it until written.
    pub(super) fn respond(
        self,
        response: Response,
        budget: Option<MemoryBudget>,
    ) -> Response<Tracked> {
        let mut state = self.activity.state.lock();
        state.is_websocket |= response.status() == StatusCode::SWITCHING_PROTOCOLS;
        state.was_refused = response.status() >= StatusCode::BAD_REQUEST;
        drop(state);
        response.map(|body| Tracked {
            body,
            rest: Bytes::new(),
            request: self,
            budget,
        })
    }

    fn mark_read(&self) {
        self.activity
            .state
            .lock()
            .unread
            .retain(|unread| unread.request != self.number);
    }

    fn mark_unread(&self) {
        self.activity.state.lock().unread.push(Unread {
            request: self.number,
            purpose: self.purpose,
            since: Instant::now(),
        });
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.mark_read();
        let mut state = self.activity.state.lock();
        state.requests -= 1;
        state.idle_since = Instant::now();
        state.last_traffic = state.idle_since;
    }
}

/// A response body. hyper polls it only when the client can take more, so the time since the last
/// chunk without a poll is the time for which the client has not read.
pub(super) struct Tracked {
    body: Body,
    rest: Bytes,
    request: InProgress,
    budget: Option<MemoryBudget>,
}

impl hyper::body::Body for Tracked {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.request.mark_read();
        if self.rest.is_empty() {
            let chunk =
                match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
                    Some(Ok(chunk)) => chunk,
                    Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                    None => return Poll::Ready(None),
                };
            self.rest = match &self.budget {
                Some(budget) => budget.charge(self.request.purpose, chunk),
                None => chunk,
            };
        }
        self.request.mark_unread();
        let chunk = if self.rest.len() > CHUNK_BYTES_MAX {
            self.rest.split_to(CHUNK_BYTES_MAX)
        } else {
            std::mem::take(&mut self.rest)
        };
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let exact = self.body.size_hint().exact();
        exact.map_or_else(SizeHint::new, |bytes| {
            SizeHint::with_exact(bytes + self.rest.len() as u64)
        })
    }
}
