//! The state that all connections share.

use std::net::SocketAddr;

use anyhow::Context as _;
use axum::Router;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use watershed_memory::MemoryBudget;

use crate::Config;

/// One of the two client ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Grpc,
    Http,
}

impl Port {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Grpc => "grpc",
            Self::Http => "http",
        }
    }
}

/// A bound port and its current router.
pub(super) struct Endpoint {
    pub(super) address: SocketAddr,
    router: watch::Sender<Option<Router>>,
}

impl Endpoint {
    pub(super) async fn bind(
        port: Port,
        address: SocketAddr,
    ) -> anyhow::Result<(Self, TcpListener)> {
        let listener = TcpListener::bind(address)
            .await
            .with_context(|| format!("{}_addr {address}", port.as_str()))?;
        let endpoint = Self {
            address: listener.local_addr()?,
            router: watch::Sender::new(None),
        };
        Ok((endpoint, listener))
    }

    /// Waits until the port has a router.
    pub(super) async fn router(&self) -> Router {
        let mut changes = self.router.subscribe();
        let current = changes.wait_for(Option::is_some).await.ok();
        current
            .and_then(|router| router.clone())
            .unwrap_or_default()
    }
}

pub(super) struct Shared {
    grpc: Endpoint,
    http: Endpoint,
    pub(super) stopping: CancellationToken,
}

impl Shared {
    pub(super) fn new(_: &Config, _: &MemoryBudget, grpc: Endpoint, http: Endpoint) -> Self {
        Self {
            grpc,
            http,
            stopping: CancellationToken::new(),
        }
    }

    pub(super) fn endpoint(&self, port: Port) -> &Endpoint {
        match port {
            Port::Grpc => &self.grpc,
            Port::Http => &self.http,
        }
    }

    pub(super) fn route(&self, port: Port, router: Router) {
        // Without `with_state`, axum builds a route's service again for each request.
        let router = router.with_state(());
        self.endpoint(port).router.send_replace(Some(router));
    }
}
