//! A client's byte stream that reports its traffic, accounts for the buffers above it, and fails
//! when the registry closes it. It stays in place when a connection becomes a WebSocket.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use super::registry::Registration;

/// The size to which hyper's buffers may grow, which also limits the headers of HTTP/1.
pub(super) const BUFFER_BYTES_MAX: usize = 128 << 10;
/// Input that fits into the initial buffers.
const INITIAL_BYTES: usize = 8 << 10;
/// A frame and the message that it continues.
const WEBSOCKET_INPUT_BYTES_MAX: usize = 1 << 20;
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(super) struct Socket<S> {
    stream: S,
    registration: Registration,
    /// The part of the HTTP/2 preface that has not arrived; `None` for HTTP/1.
    preface: Option<&'static [u8]>,
    /// Bytes read since the last write: an estimate of the input that is buffered.
    input_bytes: usize,
    /// The largest write of a WebSocket, whose output buffer never shrinks.
    output_bytes: usize,
    is_shut_down: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket<S> {
    pub(super) fn new(stream: S, registration: Registration) -> Self {
        Self {
            stream,
            registration,
            preface: Some(HTTP2_PREFACE),
            input_bytes: 0,
            output_bytes: 0,
            is_shut_down: false,
        }
    }

    fn pending<T>(&self, context: &Context<'_>) -> Poll<io::Result<T>> {
        let activity = &self.registration.activity;
        activity.socket_waker.register(context.waker());
        if activity.state.lock().is_closed {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Poll::Pending
    }

    fn record_read(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.preface = self
            .preface
            .and_then(|rest| rest.strip_prefix(&bytes[..bytes.len().min(rest.len())]));
        let (mut state, now) = (self.registration.activity.state.lock(), Instant::now());
        state.last_traffic = now;
        if self.preface.is_some_and(<[u8]>::is_empty) {
            state.head_since = None;
        } else if state.is_idle() {
            state.head_since.get_or_insert(now);
        }
        let limit = if state.is_websocket {
            WEBSOCKET_INPUT_BYTES_MAX
        } else {
            BUFFER_BYTES_MAX
        };
        drop(state);
        self.input_bytes = (self.input_bytes + bytes.len()).min(limit);
        self.reserve()
    }

    fn record_write<T>(
        &mut self,
        context: &Context<'_>,
        offered_bytes: usize,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let (mut state, now) = (self.registration.activity.state.lock(), Instant::now());
        if state.is_websocket {
            self.output_bytes = self.output_bytes.max(offered_bytes);
        }
        if written.is_pending() {
            state.blocked_since.get_or_insert(now);
            drop(state);
            return self.pending(context);
        }
        state.blocked_since = None;
        state.last_traffic = now;
        drop(state);
        self.input_bytes = 0;
        self.reserve()?;
        written
    }

    fn reserve(&mut self) -> io::Result<()> {
        let bytes = (self.input_bytes + self.output_bytes).saturating_sub(INITIAL_BYTES);
        if self.registration.reserve_buffers(bytes) {
            Ok(())
        } else {
            Err(io::ErrorKind::OutOfMemory.into())
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        match Pin::new(&mut self.stream).poll_read(context, buffer)? {
            Poll::Pending => self.pending(context),
            Poll::Ready(()) => Poll::Ready(self.record_read(&buffer.filled()[before..])),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.record_write(context, bytes.len(), written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.record_write(
            context,
            slices.iter().map(|slice| slice.len()).sum(),
            written,
        )
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        if flushed.is_pending() {
            return self.record_write(context, 0, flushed);
        }
        self.registration.activity.state.lock().blocked_since = None;
        flushed
    }

    /// After a refusal, discards input until the client closes (RFC 9112, section 9.6). Otherwise
    /// a client that is still sending its body gets a reset instead of the response.
    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_shut_down {
            self.registration.activity.close_gracefully();
            ready!(Pin::new(&mut self.stream).poll_shutdown(context))?;
            self.is_shut_down = true;
        }
        let mut discarded = [0; 16 << 10];
        while self.preface.is_none() && self.registration.activity.state.lock().was_refused {
            let mut buffer = ReadBuf::new(&mut discarded);
            self.input_bytes = 0;
            ready!(self.as_mut().poll_read(context, &mut buffer))?;
            if buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}
