//! The state that all connections share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use watershed_memory::MemoryBudget;
use watershed_protocols::Port;
use watershed_protocols::inbound::BodyLimits;

use super::browser::BrowserPolicy;
use super::registry::Registry;
use crate::Config;

/// A bound port and its current router.
pub(super) struct Endpoint {
    pub(super) address: SocketAddr,
    router: watch::Sender<Option<Router>>,
}

impl Endpoint {
    pub(super) fn bind(port: Port, address: SocketAddr) -> anyhow::Result<(Self, TcpListener)> {
        let listener = bind(port.as_str(), address)?;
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

/// Listens on the address of the setting `NAME_addr`.
pub(super) fn bind(name: &str, address: SocketAddr) -> anyhow::Result<TcpListener> {
    listen(address).with_context(|| {
        format!(
            "cannot listen on {name}_addr {address} (choose another address with --{name}-addr)"
        )
    })
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    /// With the default of 128, a burst of connections makes other clients wait for a second.
    const BACKLOG: u32 = 4096;
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

pub(super) struct Shared {
    grpc: Endpoint,
    http: Endpoint,
    pub(super) stopping: CancellationToken,
    pub(super) registry: Arc<Registry>,
    pub(super) bodies: Arc<BodyLimits>,
    pub(super) browsers: BrowserPolicy,
}

impl Shared {
    pub(super) fn new(
        config: &Config,
        memory: &MemoryBudget,
        grpc: Endpoint,
        http: Endpoint,
    ) -> Self {
        let stopping = CancellationToken::new();
        Self {
            grpc,
            http,
            registry: Registry::start(&config.connections, memory, stopping.clone()),
            bodies: Arc::new(BodyLimits {
                memory: memory.clone(),
                request_bytes_max: config.limits.request_size.0,
                timeout: config.connections.body_timeout.0,
                bytes_per_second_min: config.connections.body_min_rate.0,
                stopping: stopping.clone(),
                stop_grace: (config.drain_timeout.0 / 4).max(Duration::from_millis(1)),
            }),
            browsers: BrowserPolicy::new(&config.http),
            stopping,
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
