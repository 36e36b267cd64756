//! The client ports: one accept loop for each. Those of HTTP and gRPC serve a router that can be replaced.
//!
//! Every request carries the client's address as `ConnectInfo<SocketAddr>` in its extensions.

mod activity;
mod browser;
mod connection;
mod dispatch;
mod endpoint;
mod paths;
mod postgres;
mod problem;
mod registry;
mod repoll;
mod response;
mod socket;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use watershed_memory::MemoryBudget;
use watershed_protocols::Port;
use watershed_supervision::essential;

use crate::Config;
use crate::tls::Tls;
use connection::Connection;
use endpoint::{Endpoint, Shared};

/// The listeners of a node. Dropping it closes them and their connections.
pub(crate) struct Server {
    shared: Arc<Shared>,
    tasks: TaskTracker,
    /// The address of the port for PostgreSQL's clients, if there is one.
    pub(crate) pg_addr: Option<SocketAddr>,
    admission: watch::Sender<Option<postgres::Admission>>,
    _abort: DropGuard,
}

impl Server {
    /// Binds the ports and accepts connections. Requests wait until their port has a router.
    pub(crate) async fn bind(config: &Config, memory: &MemoryBudget) -> anyhow::Result<Self> {
        let tls = Tls::load(config)?;
        let (grpc, grpc_listener) = Endpoint::bind(Port::Grpc, config.grpc_addr)?;
        let (http, http_listener) = Endpoint::bind(Port::Http, config.http_addr)?;
        let shared = Arc::new(Shared::new(config, memory, grpc, http));
        let (tasks, abort) = (TaskTracker::new(), CancellationToken::new());
        for (port, listener) in [(Port::Grpc, grpc_listener), (Port::Http, http_listener)] {
            let acceptor = Arc::new(Acceptor {
                port,
                tls: tls.clone(),
                shared: Arc::clone(&shared),
                tasks: tasks.clone(),
                abort: abort.clone(),
            });
            let accepting = essential("listener", acceptor.run(listener));
            tasks.spawn(abort.clone().run_until_cancelled_owned(accepting));
        }
        let (admission, mut pg_addr) = (watch::Sender::new(None), None);
        if let Some(address) = config.pg_address()? {
            let listener = endpoint::bind("pg", address)?;
            pg_addr = Some(listener.local_addr()?);
            let acceptor = Arc::new(postgres::Acceptor {
                tls,
                shared: Arc::clone(&shared),
                admission: admission.subscribe(),
                tasks: tasks.clone(),
                abort: abort.clone(),
            });
            tasks.spawn(
                abort
                    .clone()
                    .run_until_cancelled_owned(essential("listener", acceptor.run(listener))),
            );
        }
        Ok(Self {
            pg_addr,
            admission,
            shared,
            tasks,
            _abort: abort.drop_guard(),
        })
    }

    /// The address that a port is bound to.
    pub(crate) fn address(&self, port: Port) -> SocketAddr {
        self.shared.endpoint(port).address
    }

    /// Serves all further requests to a port with `router`, also on connections that are open.
    pub(crate) fn route(&self, port: Port, router: Router) {
        self.shared.route(port, router);
    }

    /// Decides on all further logins of PostgreSQL's clients with `admission`.
    pub(crate) fn admit_postgres(&self, admission: postgres::Admission) {
        self.admission.send_replace(Some(admission));
    }

    /// Stops accepting, lets requests in progress finish until `deadline`, and closes the rest.
    pub(crate) async fn stop(self, deadline: Duration) {
        self.shared.stopping.cancel();
        self.tasks.close();
        let finished = tokio::time::timeout(deadline, self.tasks.wait()).await;
        if finished.is_err() {
            tracing::warn!(
                connections = self.tasks.len(),
                "closing connections whose requests did not finish within drain_timeout"
            );
        }
    }
}

/// The accept loop of one port.
struct Acceptor {
    port: Port,
    tls: Option<Arc<Tls>>,
    shared: Arc<Shared>,
    tasks: TaskTracker,
    abort: CancellationToken,
}

impl Acceptor {
    async fn run(self: Arc<Self>, listener: TcpListener) {
        while let Some((stream, connection)) =
            Connection::accept(&listener, self.port, &self.shared).await
        {
            let serving = repoll::repolled(Box::pin(Arc::clone(&self).serve(stream, connection)));
            self.tasks
                .spawn(self.abort.child_token().run_until_cancelled_owned(serving));
        }
    }

    /// Chooses the transport of a connection and serves it.
    async fn serve(self: Arc<Self>, stream: TcpStream, connection: Connection) {
        match self.tls.clone() {
            Some(tls) => Box::pin(connection.serve(Box::pin(tls.accept(stream)))).await,
            None => connection.serve(std::future::ready(Ok(stream))).await,
        }
    }
}
