//! gRPC methods over raw message bytes.
//!
//! Rows pass through without being decoded into prost structs. A memory reservation that is
//! attached to a response lasts until the response is written, and a stream keeps no buffer
//! between messages. tonic's codec offers neither.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use hyper::body::Frame;
use tonic::{Request, Status};
use tower::service_fn;

use crate::inbound::grpc::{messages, prefix};

/// Messages up to this size are copied behind their prefix, which saves an HTTP/2 frame.
const COPY_BYTES_MAX: usize = 4 << 10;
/// Larger messages would occupy the thread for too long.
const COMPRESS_BYTES_MAX: usize = 1 << 20;

/// The messages of a client stream.
pub(crate) type Incoming = BoxStream<'static, Result<Bytes, Status>>;

/// Marks a response whose messages carry their own memory reservations.
#[derive(Clone, Copy)]
pub struct Reserved;

/// A method with one request and one response.
pub fn unary<F, R>(path: &str, handler: F) -> Router
where
    F: Fn(Request<Bytes>) -> R + Clone + Send + Sync + 'static,
    R: Future<Output = Result<Bytes, Status>> + Send + 'static,
{
    unary_with_headers(path, move |request| {
        handler(request).map_ok(|message| (HeaderMap::new(), message))
    })
}

/// Like [`unary`], with metadata in the response.
pub(super) fn unary_with_headers<F, R>(path: &str, handler: F) -> Router
where
    F: Fn(Request<Bytes>) -> R + Clone + Send + Sync + 'static,
    R: Future<Output = Result<(HeaderMap, Bytes), Status>> + Send + 'static,
{
    method(path, move |request| {
        let response = only_message(request).and_then(handler.clone());
        response.map_ok(|(headers, message)| (headers, stream::iter([Ok(message)])))
    })
}

/// A method with one request and a stream of responses.
pub(super) fn server_streaming<F, R, S>(path: &str, handler: F) -> Router
where
    F: Fn(Request<Bytes>) -> R + Clone + Send + Sync + 'static,
    R: Future<Output = Result<S, Status>> + Send + 'static,
    S: Stream<Item = Result<Bytes, Status>> + Send + 'static,
{
    streaming(path, move |request| {
        only_message(request).and_then(handler.clone())
    })
}

async fn only_message(mut request: Request<Incoming>) -> Result<Request<Bytes>, Status> {
    let message = request.get_mut().try_next().await?;
    let message = message.ok_or_else(|| Status::invalid_argument("gRPC request has no message"))?;
    request.get_mut().try_next().await?;
    Ok(request.map(|_| message))
}

/// A method with streams in both directions.
pub(super) fn streaming<F, R, S>(path: &str, handler: F) -> Router
where
    F: Fn(Request<Incoming>) -> R + Clone + Send + Sync + 'static,
    R: Future<Output = Result<S, Status>> + Send + 'static,
    S: Stream<Item = Result<Bytes, Status>> + Send + 'static,
{
    method(path, move |request| {
        handler(request).map_ok(|responses| (HeaderMap::new(), responses))
    })
}

fn method<F, R, S>(path: &str, handler: F) -> Router
where
    F: Fn(Request<Incoming>) -> R + Clone + Send + Sync + 'static,
    R: Future<Output = Result<(HeaderMap, S), Status>> + Send + 'static,
    S: Stream<Item = Result<Bytes, Status>> + Send + 'static,
{
    let service = service_fn(move |request: http::Request<Body>| {
        let accepted = request.headers().get("grpc-accept-encoding");
        let accepts_zstd = accepted
            .and_then(|names| names.to_str().ok())
            .is_some_and(|names| names.split(',').any(|name| name.trim() == "zstd"));
        let responses = Box::pin(handler(Request::from_http(request.map(messages))));
        async move {
            Ok::<_, Infallible>(match responses.await {
                Ok((headers, responses)) => {
                    let mut response = respond(responses.boxed(), accepts_zstd);
                    response.headers_mut().extend(headers);
                    response
                }
                Err(status) => status.into_http(),
            })
        }
    });
    Router::new().route_service(path, service)
}

fn respond(messages: BoxStream<'static, Result<Bytes, Status>>, accepts_zstd: bool) -> Response {
    let mut response = Response::new(Body::new(Outgoing {
        messages: Some(messages),
        announced: None,
        accepts_zstd,
    }));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    if accepts_zstd {
        headers.insert("grpc-encoding", HeaderValue::from_static("zstd"));
    }
    response.extensions_mut().insert(Reserved);
    response
}

/// A response body: messages, then trailers with the status.
struct Outgoing {
    messages: Option<BoxStream<'static, Result<Bytes, Status>>>,
    /// The message whose prefix was the last frame.
    announced: Option<Bytes>,
    accepts_zstd: bool,
}

impl Outgoing {
    fn first_frame(&mut self, message: Bytes) -> Bytes {
        let data = if message.len() <= COPY_BYTES_MAX {
            [&prefix(false, message.len())[..], &message].concat()
        } else if self.accepts_zstd
            && message.len() <= COMPRESS_BYTES_MAX
            && let Ok(packed) = zstd::bulk::compress(&message, zstd::DEFAULT_COMPRESSION_LEVEL)
        {
            [&prefix(true, packed.len())[..], &packed].concat()
        } else {
            return Bytes::copy_from_slice(&prefix(false, self.announced.insert(message).len()));
        };
        Bytes::from_owner(Framed {
            data,
            _message: message,
        })
    }
}

impl hyper::body::Body for Outgoing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(message) = self.announced.take() {
            return Poll::Ready(Some(Ok(Frame::data(message))));
        }
        let Some(messages) = &mut self.messages else {
            return Poll::Ready(None);
        };
        let status = match ready!(messages.poll_next_unpin(context)) {
            Some(Ok(message)) => {
                return Poll::Ready(Some(Ok(Frame::data(self.first_frame(message)))));
            }
            Some(Err(status)) => status,
            None => Status::ok(""),
        };
        self.messages = None;
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(
            status
                .add_header(&mut trailers)
                .map(|()| Frame::trailers(trailers)),
        ))
    }
}

/// A copy of a message that keeps the reservation of the original.
struct Framed {
    data: Vec<u8>,
    _message: Bytes,
}

impl AsRef<[u8]> for Framed {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
