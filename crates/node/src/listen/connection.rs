//! One client connection, from accepting it to closing it.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use super::dispatch::Dispatcher;
use super::endpoint::Shared;
use super::registry::Registration;
use super::socket::{BUFFER_BYTES_MAX, Socket};
use watershed_protocols::Port;

const ACCEPT_RETRY: Duration = Duration::from_millis(50);
const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Connection {
    port: Port,
    pub(super) peer: SocketAddr,
    shared: Arc<Shared>,
    registration: Registration,
}

impl Connection {
    /// The next connection, or `None` when the server stops.
    pub(super) async fn accept(
        listener: &TcpListener,
        port: Port,
        shared: &Arc<Shared>,
    ) -> Option<(TcpStream, Self)> {
        let (stream, peer, registration) = accept(listener, shared).await?;
        let connection = Self {
            port,
            peer,
            shared: Arc::clone(shared),
            registration,
        };
        Some((stream, connection))
    }

    /// Serves HTTP/1 and HTTP/2 over the stream that `transport` yields, such as a TLS handshake.
    pub(super) async fn serve<S>(self, transport: impl Future<Output = io::Result<S>> + Send)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let Self {
            port,
            peer,
            shared,
            registration,
        } = self;
        let activity = Arc::clone(&registration.activity);
        let stopping = shared.stopping.child_token();
        let stream = tokio::select! {
            stream = transport => match stream {
                Ok(stream) => stream,
                Err(error) => return tracing::debug!(%error, %peer, "handshake failed"),
            },
            () = activity.wait_until(|state| state.is_closed) => return,
            () = stopping.cancelled() => return,
        };
        let builder = builder(shared.registry.config.http2_streams);
        let dispatcher = Arc::new(Dispatcher {
            port,
            peer,
            shared,
            activity: Arc::clone(&activity),
            is_excess: registration.is_excess,
        });
        let service = hyper::service::service_fn(move |request| {
            dispatcher.call(request).map(Ok::<_, Infallible>)
        });
        let socket = TokioIo::new(Socket::new(stream, registration));
        let mut serving = Some(Box::pin(
            builder.serve_connection_with_upgrades(socket, service),
        ));
        let mut is_closing = false;
        // Dropping the socket marks the connection as closed. A WebSocket outlives `serving`.
        while !activity.state.lock().is_closed {
            tokio::select! {
                Some(_) = futures::future::OptionFuture::from(serving.as_mut()) => serving = None,
                () = stopping.cancelled(), if !is_closing => activity.close_gracefully(),
                () = activity.changed.notified() => {}
            }
            if !is_closing && activity.state.lock().closing_since.is_some() {
                is_closing = true;
                if let Some(serving) = &mut serving {
                    serving.as_mut().graceful_shutdown();
                }
            }
        }
    }
}

/// Accepts and registers the next connection of any port; `None` when the server stops.
pub(super) async fn accept(
    listener: &TcpListener,
    shared: &Shared,
) -> Option<(TcpStream, SocketAddr, Registration)> {
    loop {
        match shared
            .stopping
            .run_until_cancelled(listener.accept())
            .await?
        {
            Ok((stream, peer)) => {
                let Some(registration) = shared.registry.register() else {
                    continue;
                };
                if let Err(error) = configure(&stream) {
                    tracing::debug!(%error, %peer, "cannot set socket options");
                }
                return Some((stream, peer, registration));
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                shared.registry.warn(&format!(
                    "cannot accept connections: {error}; check the limit for open files (ulimit -n)"
                ));
                shared.registry.evict(None);
                tokio::time::sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

fn builder(http2_streams: u32) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    // Without `writev`, hyper would copy responses and release their reservations too early.
    builder.http1().max_buf_size(BUFFER_BYTES_MAX).writev(true);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(http2_streams)
        .max_pending_accept_reset_streams(http2_streams as usize)
        .max_send_buf_size(BUFFER_BYTES_MAX)
        .keep_alive_interval(HTTP2_PING_INTERVAL);
    builder
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // The kernel would queue megabytes for a client that does not read, at the container's cost.
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(64 << 10)?;
    Ok(())
}
