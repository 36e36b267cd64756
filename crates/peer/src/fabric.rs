//! All connections of this node, from outside.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SupervisionEvent};
use ractor_cluster::node::NodeConnectionMode;
use ractor_cluster::{IncomingEncryptionMode, NodeServer, NodeServerMessage};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;
use watershed_schema::NodeId;
use watershed_supervision::boxed;

use crate::config::check_address;
use crate::credentials::{Credential, Credentials, read_identity};
use crate::directory::Directory;
use crate::gateway::{Dispatcher, Tokens};
use crate::handshake::{Dialled, dial};
use crate::hello::BootId;
use crate::home::LocalNode;
use crate::library::{Arrivals, Events, Server};
use crate::limits::{CALL_DEADLINE_MAX, FRAME_BYTES_MAX, GUEST_NODE_MIN, HANDSHAKE_DEADLINE};
use crate::peer::PeerState;
use crate::proof::token;
use crate::tunnel::{self, Tunnel};
use crate::{
    CallError, CertificateError, Config, DialError, Request, Service, StartError, listener, socket,
    tls,
};

const STOP_DEADLINE: Duration = Duration::from_secs(10);

/// The actor library has tables for the whole process.
static IS_STARTED: AtomicBool = AtomicBool::new(false);

/// This node among the others. One per process.
pub struct Fabric {
    home: Arc<LocalNode>,
    directory: Arc<Directory>,
    address: SocketAddr,
    listening: JoinHandle<()>,
}

impl Fabric {
    /// Checks the settings and the certificate files without starting anything.
    ///
    /// # Errors
    /// The error that starting would return for them.
    pub fn check(config: &Config) -> Result<(), StartError> {
        config.check()?;
        read_identity(&config.advertised(config.listen), &config.security)?;
        Ok(())
    }

    /// Listens, and answers calls with `service`. Must run inside a tokio runtime.
    ///
    /// # Errors
    /// A setting that is not valid, an address that is taken, certificates that cannot be used, a second fabric.
    #[boxed]
    pub async fn start(config: Config, service: Arc<dyn Service>) -> Result<Self, StartError> {
        config.check()?;
        let refuse = |source| StartError::Listen {
            address: config.listen,
            source,
        };
        let listener = socket::listen(config.listen).map_err(refuse)?;
        let address = listener.local_addr().map_err(refuse)?;
        read_identity(&config.advertised(address), &config.security)?;
        if IS_STARTED.swap(true, Ordering::SeqCst) {
            return Err(StartError::AlreadyStarted);
        }
        let started = start_actors(config, service, address).await;
        let home = started.inspect_err(|_| IS_STARTED.store(false, Ordering::SeqCst))?;
        if !home.involves_guest(home.me) {
            tracing::info!(node = %home.me, %address, "listening for nodes");
        }
        let directory = Arc::new(Directory::new(Arc::clone(&home)));
        let listening = listener::run(Arc::clone(&home), Arc::clone(&directory), listener);
        let listening = tokio::spawn(watershed_supervision::essential("peer-listener", listening));
        Ok(Self {
            home,
            directory,
            address,
            listening,
        })
    }

    /// Where this node listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// This life of the node.
    #[must_use]
    pub fn boot(&self) -> BootId {
        self.home.boot
    }

    /// Returns when an authenticated member has refused this node as removed from the cluster.
    #[boxed]
    pub async fn removed(&self) {
        drop(self.home.removed.subscribe().wait_for(|is| *is).await);
    }

    /// Whether there is a session with a node.
    #[must_use]
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.directory
            .get(node)
            .is_some_and(|peer| peer.session().is_some())
    }

    /// Connects to a node and stays connected. The host name is resolved again at each dial.
    ///
    /// # Errors
    /// The address is not `host:port`, or this node is stopping. An unreachable node is no error.
    #[boxed]
    pub async fn set_peer(&self, node: NodeId, address: &str) -> Result<(), DialError> {
        check_address(address)?;
        if node == self.home.me {
            return Err(DialError::Address(format!("node {node} is this node")));
        }
        self.directory
            .admit(node)
            .await
            .map_err(DialError::Refused)?
            .set_address(address.to_owned());
        Ok(())
    }

    /// Ends the connection to a node and refuses it from now on, until [`Self::set_peer`] names it again.
    #[boxed]
    pub async fn remove_peer(&self, node: NodeId) {
        self.directory.remove(node).await;
    }

    /// Ends what there is with a node: it is dialled no more, and may come back.
    #[boxed]
    pub async fn forget_peer(&self, node: NodeId) {
        self.directory.forget(node).await;
    }

    /// Connects to an address and returns the node's identity once the session is up. From then on the node is
    /// dialled at the address that it advertises.
    ///
    /// # Errors
    /// The address is unreachable, or one side refuses the other. There is no retry.
    #[boxed]
    pub async fn dial_seed(&self, address: &str) -> Result<NodeId, DialError> {
        let (Dialled::Adopted(node) | Dialled::Superseded(node)) =
            dial(&self.home, &*self.directory, address, None).await?;
        // A guest serves no calls and may be gone before its session is up.
        if node.0 >= GUEST_NODE_MIN || self.connected(node, HANDSHAKE_DEADLINE).await {
            Ok(node)
        } else {
            Err(DialError::Timeout(HANDSHAKE_DEADLINE))
        }
    }

    /// Waits until there is a session with a node; whether there is one.
    #[boxed]
    pub async fn connected(&self, node: NodeId, deadline: Duration) -> bool {
        match self.directory.get(node) {
            Some(peer) => timeout(deadline, peer.connected()).await.unwrap_or(false),
            None => false,
        }
    }

    /// Calls a node. Returns by the deadline, which includes the wait for space among the bytes in flight.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::nothing_was_sent`] says whether the peer may have seen the call.
    #[boxed]
    pub async fn call(
        &self,
        to: NodeId,
        request: Request,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        request.check()?;
        let session = self.directory.get(to).and_then(|peer| peer.session());
        session
            .ok_or(CallError::Unreachable { to })?
            .call(request, Instant::now() + deadline.min(CALL_DEADLINE_MAX))
            .await
    }

    /// Opens a tunnel to a node.
    ///
    /// # Errors
    /// The node is unknown or unreachable, or accepts no tunnels.
    #[boxed]
    pub async fn open_tunnel(&self, to: NodeId) -> Result<Tunnel, DialError> {
        let address = self.directory.get(to).and_then(|peer| peer.state().address);
        let address =
            address.ok_or_else(|| DialError::Network(format!("node {to} has no address")))?;
        tunnel::open(&self.home, to, &address).await
    }

    /// From now on, passes the tunnels that other nodes open to `handler`, which must not block.
    pub fn accept_tunnels(&self, handler: impl Fn(Tunnel) + Send + Sync + 'static) {
        *self.directory.tunnels.write() = Some(tunnel::Handler(Arc::new(handler)));
    }

    /// All nodes that are known, connected or not, by number.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerState> {
        self.directory
            .all()
            .iter()
            .map(crate::peer::Peer::state)
            .collect()
    }

    /// Ends all connections and all tasks. Calls under way end with [`CallError::Unknown`].
    #[boxed]
    pub async fn stop(self) {
        self.listening.abort();
        if let Err(error) = self.listening.await
            && !error.is_cancelled()
        {
            tracing::error!(%error, "the listener failed");
        }
        self.directory.stop().await;
        // Its children, the gateway and the library's server, end with it.
        for actor in self
            .home
            .root
            .get_children()
            .into_iter()
            .chain([self.home.root.clone()])
        {
            if let Err(error) = actor.stop_and_wait(None, Some(STOP_DEADLINE)).await {
                tracing::debug!(%error, "an actor had ended already");
            }
        }
        IS_STARTED.store(false, Ordering::SeqCst);
    }
}

async fn start_actors(
    config: Config,
    service: Arc<dyn Service>,
    address: SocketAddr,
) -> Result<Arc<LocalNode>, StartError> {
    let (root, _) = Root::spawn(None, Root, ()).await?;
    let (boot, credentials) = (BootId(token()), Credentials::new(&config));
    let (tokens, arrivals) = (Arc::new(Tokens::default()), Arc::new(Arrivals::default()));
    let advertised = config.advertised(address);
    let sessions = start_library(&config, boot, &credentials, root.get_cell()).await?;
    let subscription = Box::new(Events(Arc::clone(&arrivals)));
    sessions
        .cast(NodeServerMessage::SubscribeToEvents {
            id: "watershed".to_owned(),
            subscription,
        })
        .map_err(|error| ractor::SpawnErr::StartupFailed(error.to_string().into()))?;
    Dispatcher::start(service, Arc::clone(&tokens), root.get_cell()).await?;
    let home = LocalNode {
        me: config.me,
        boot,
        cluster: config.cluster,
        cluster_id: config.cluster_id,
        advertised,
        credentials,
        removed: watch::Sender::new(false),
        attempts: AtomicU64::new(0),
        tokens,
        arrivals,
        sessions,
        root: root.get_cell(),
    };
    Ok(Arc::new(home))
}

async fn start_library(
    config: &Config,
    boot: BootId,
    credentials: &Credentials,
    root: ActorCell,
) -> Result<ActorRef<NodeServerMessage>, StartError> {
    // A name for each life: a restarted node under its old name is refused while its old session looks alive. The host
    // is the same, for the library takes two nodes with equal host and port for one.
    let name = format!("n{}-{boot}", config.me);
    let reject_all = TlsAcceptor::from(tls::reject_all().map_err(CertificateError::Tls)?);
    let server = |credential: &Credential| {
        NodeServer::new(
            0,
            credential.secret.cookie(&config.cluster),
            name.clone(),
            name.clone(),
            Some(IncomingEncryptionMode::Tls(reject_all.clone())),
            Some(NodeConnectionMode::Isolated),
        )
        .with_listen_addr(IpAddr::V4(Ipv4Addr::LOCALHOST))
        .with_max_inbound_frame_size(FRAME_BYTES_MAX)
    };
    let server = Server {
        current: server(&credentials.current),
        previous: credentials.previous.as_ref().map(server),
    };
    Ok(Server::spawn_linked(None, server, (), root).await?.0)
}

/// The supervisor of the actors that connect nodes. The failure of one ends the node.
struct Root;

enum Nothing {}

impl ractor::Message for Nothing {}

impl Actor for Root {
    type Msg = Nothing;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Nothing>, (): ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Nothing>,
        event: SupervisionEvent,
        (): &mut (),
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(_, reason) => watershed_supervision::fail(reason),
            SupervisionEvent::ActorStarted(_)
            | SupervisionEvent::ActorTerminated(..)
            | SupervisionEvent::ProcessGroupChanged(_)
            | SupervisionEvent::PidLifecycleEvent(_) => {}
        }
        Ok(())
    }
}
