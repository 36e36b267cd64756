//! Requests and responses that exceed [`BODY_BYTES_MAX`].
//!
//! One chunk of a call is in flight at a time, so heartbeats pass between the chunks. The call
//! kinds 100 and 101 are reserved for this.

mod error;
mod pending;
mod requests;
mod responses;

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::time::Instant;
use watershed_schema::NodeId;
use watershed_supervision::boxed;

use crate::limits::BODY_BYTES_MAX;
use crate::{CallError, Fabric, Refused, Request, Service};
use requests::{PART, Requests};
use responses::{MORE, Piece, Responses};

static NEXT_CALL: AtomicU64 = AtomicU64::new(0);

impl Fabric {
    /// Sends a request of any size to a [`Chunked`] service.
    ///
    /// # Errors
    /// As [`Self::call`].
    #[boxed]
    pub async fn send_chunked(
        &self,
        to: NodeId,
        request: Request,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        if request.body.len() <= BODY_BYTES_MAX {
            return self.call(to, request, deadline).await;
        }
        let id = NEXT_CALL.fetch_add(1, Ordering::Relaxed);
        let end = Instant::now() + deadline;
        let mut response = Bytes::new();
        for chunk in requests::cut(id, request.kind, &request.body) {
            let chunk =
                Request::new(PART, request.group, chunk).answer_bytes_max(request.answer_bytes_max);
            response = self.call(to, chunk, end - Instant::now()).await?;
        }
        Ok(response)
    }

    /// Like [`Self::send_chunked`], for a kind of call whose response is chunked too.
    ///
    /// # Errors
    /// As [`Self::call`].
    #[boxed]
    pub async fn call_chunked(
        &self,
        to: NodeId,
        request: Request,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let end = Instant::now() + deadline;
        let first = match responses::opened(self.send_chunked(to, request, deadline).await?) {
            Ok(Piece::Whole(response)) => return Ok(response),
            Ok(Piece::First(first)) => first,
            Err(_) => {
                return Err(CallError::Unknown {
                    why: "the response has no header",
                });
            }
        };
        let mut response = BytesMut::from(first.piece);
        while response.len() < first.total {
            let next = Request::new(MORE, 0, responses::more(first.id, response.len()))
                .answer_bytes_max(BODY_BYTES_MAX);
            response.extend_from_slice(&self.call(to, next, end - Instant::now()).await?);
        }
        Ok(response.freeze())
    }
}

/// Wraps a service: reassembles its requests and splits its responses.
pub struct Chunked<S> {
    service: S,
    has_chunked_response: fn(u8) -> bool,
    requests: Requests,
    responses: Responses,
}

impl<S> Chunked<S> {
    /// `has_chunked_response` selects the kinds that are called with [`Fabric::call_chunked`].
    pub fn new(service: S, has_chunked_response: fn(u8) -> bool) -> Self {
        Self {
            service,
            has_chunked_response,
            requests: Requests::default(),
            responses: Responses::default(),
        }
    }
}

#[async_trait]
impl<S: Service> Service for Chunked<S> {
    async fn call(
        &self,
        from: NodeId,
        kind: u8,
        group: u32,
        body: Bytes,
    ) -> Result<Bytes, Refused> {
        let (kind, body) = match kind {
            MORE => return Ok(self.responses.next(from, body)?),
            PART => match self.requests.take(from, body)? {
                Some(whole) => whole,
                None => return Ok(Bytes::new()),
            },
            kind => (kind, body),
        };
        let response = self.service.call(from, kind, group, body).await?;
        if (self.has_chunked_response)(kind) {
            Ok(self.responses.first(from, response)?)
        } else {
            Ok(response)
        }
    }
}
