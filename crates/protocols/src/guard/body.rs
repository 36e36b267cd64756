//! A response body that ends with an error when its caller loses access.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use hyper::body::Frame;
use watershed_access::{Caller, Denial};

use crate::codes;
use crate::port::Port;

/// A unary response is a message and trailers. It is never cut, and pays nothing for the watch.
const UNWATCHED_FRAMES: u8 = 2;

enum Protocol {
    Grpc,
    ServerSentEvents,
    Other,
}

struct Watched {
    /// `None` once access has ended.
    inner: Option<Body>,
    protocol: Protocol,
    caller: Arc<Caller>,
    unwatched_frames: u8,
    ended: Option<BoxFuture<'static, Denial>>,
}

pub(super) fn watch(response: Response, port: Port, caller: Arc<Caller>) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    let protocol = match response.headers().get(CONTENT_TYPE) {
        _ if port == Port::Grpc => Protocol::Grpc,
        Some(kind) if kind.as_bytes().starts_with(b"text/event-stream") => {
            Protocol::ServerSentEvents
        }
        _ => Protocol::Other,
    };
    response.map(|inner| {
        Body::new(Watched {
            inner: Some(inner),
            protocol,
            caller,
            unwatched_frames: UNWATCHED_FRAMES,
            ended: None,
        })
    })
}

impl Protocol {
    fn last_frame(&self, denial: Denial) -> Result<Frame<Bytes>, axum::Error> {
        match self {
            Self::Grpc => {
                let mut trailers = HeaderMap::new();
                let status = codes::status(denial.into());
                status.add_header(&mut trailers).map_err(axum::Error::new)?;
                Ok(Frame::trailers(trailers))
            }
            Self::ServerSentEvents => {
                let event = format!("event: error\ndata: {}\n\n", codes::access_ended(&denial));
                Ok(Frame::data(event.into()))
            }
            // Aborts the transfer, so that a partial result does not look complete.
            Self::Other => Err(axum::Error::new(denial)),
        }
    }
}

impl HttpBody for Watched {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        let Some(inner) = &mut this.inner else {
            return Poll::Ready(None);
        };
        if this.unwatched_frames == 0 {
            let ended = this.ended.get_or_insert_with(|| this.caller.ended());
            if let Poll::Ready(denial) = ended.poll_unpin(context) {
                this.inner = None;
                return Poll::Ready(Some(this.protocol.last_frame(denial)));
            }
        }
        let frame = Pin::new(inner).poll_frame(context);
        if frame.is_pending() && this.unwatched_frames > 0 {
            this.unwatched_frames = 0;
            context.waker().wake_by_ref();
        }
        this.unwatched_frames = this.unwatched_frames.saturating_sub(1);
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Body::is_end_stream)
    }
}
