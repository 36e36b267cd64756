//! One client connection, from accepting it to closing it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tower::ServiceExt as _;

use super::endpoint::{Port, Shared};

pub(super) struct Connection {
    port: Port,
    pub(super) peer: SocketAddr,
    shared: Arc<Shared>,
}

impl Connection {
    /// The next connection, or `None` when the server stops.
    pub(super) async fn accept(
        listener: &TcpListener,
        port: Port,
        shared: &Arc<Shared>,
    ) -> Option<(TcpStream, Self)> {
        loop {
            match shared
                .stopping
                .run_until_cancelled(listener.accept())
                .await?
            {
                Ok((stream, peer)) => {
                    drop(stream.set_nodelay(true));
                    let shared = Arc::clone(shared);
                    return Some((stream, Self { port, peer, shared }));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Serves HTTP/1 and HTTP/2 over the stream that `transport` yields, such as a TLS handshake.
    pub(super) async fn serve<S>(self, transport: impl Future<Output = io::Result<S>> + Send)
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let Self { port, peer, shared } = self;
        let Ok(Ok(stream)) = tokio::time::timeout(Duration::from_secs(10), transport).await else {
            return;
        };
        let stopping = shared.stopping.clone();
        let service = hyper::service::service_fn(move |mut request: http::Request<Incoming>| {
            let shared = Arc::clone(&shared);
            request.extensions_mut().insert(ConnectInfo(peer));
            async move { shared.endpoint(port).router().await.oneshot(request).await }
        });
        let mut builder = Builder::new(TokioExecutor::new());
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(None)
            .enable_connect_protocol()
            .keep_alive_interval(Duration::from_secs(30));
        let mut serving =
            Box::pin(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
        tokio::select! {
            _ = serving.as_mut() => return,
            () = stopping.cancelled() => {}
        }
        serving.as_mut().graceful_shutdown();
        drop(serving.await);
    }
}
