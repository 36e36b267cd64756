//! The port to the other nodes of a cluster; `node` fills it in.

use std::collections::HashMap;
use std::sync::Arc;
use std::{fmt, io};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use watershed_schema::{NodeId, ShardId};

/// Bytes in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection between two nodes. It must be authenticated: it can read every tenant's events.
pub type Connection = Box<dyn Duplex>;

/// The members of the cluster, as this node sees them.
#[async_trait]
pub trait Nodes: Send + Sync {
    /// This node.
    fn me(&self) -> NodeId;

    /// The other nodes that are reachable now.
    fn others(&self) -> Vec<NodeId>;

    /// The leader of a shard.
    fn leader(&self, shard: ShardId) -> Option<NodeId>;

    /// Whether this node reads a shard from its own disk.
    fn has_replica(&self, shard: ShardId) -> bool;

    /// Connects to [`crate::Engine::serve_node`] on another node.
    async fn connect(&self, node: NodeId) -> io::Result<Connection>;
}

/// The settings for queries on several nodes.
pub struct DistributionSettings {
    /// The cluster.
    pub nodes: Arc<dyn Nodes>,
    /// Identifies the program. Plans travel only between nodes with the same value.
    pub build: u64,
    /// Smaller scans stay on one node. In rows of the lake.
    pub rows_min: u64,
}

/// The distributed work of a node since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct DistributionCounts {
    /// Attempts of its own queries on several nodes.
    pub coordinated: u64,
    /// Those of them that failed.
    pub failed: u64,
    /// Attempts of other nodes' queries that it has worked on.
    pub for_others: u64,
    /// The size of the files, or of their parts, that were assigned to it.
    pub assigned_bytes: u64,
}

/// A request of another node. Dropping it declines.
pub struct Errand {
    pub(crate) request: Vec<u8>,
    pub(crate) response: oneshot::Sender<Vec<u8>>,
}

/// The state that the distributed queries of a node share.
pub(crate) struct Distribution {
    pub(crate) settings: DistributionSettings,
    /// Not the query threads, where a busy node would look like a lost one.
    pub(crate) runtime: Handle,
    /// A permit for each query of another node. They are apart from those of the node's own queries,
    /// or busy nodes would wait for each other.
    pub(crate) slots: Arc<Semaphore>,
    /// For each query that this node works on, the receiver of its connections.
    pub(crate) queries: Mutex<HashMap<u128, mpsc::Sender<Connection>>>,
    pub(crate) counts: Mutex<DistributionCounts>,
    /// The receiver of errands, if this node takes any.
    pub(crate) errands: Mutex<Option<mpsc::Sender<Errand>>>,
}

impl Distribution {
    pub(crate) fn new(settings: DistributionSettings, concurrency: usize) -> Self {
        Self {
            settings,
            runtime: Handle::current(),
            slots: Arc::new(Semaphore::new(concurrency)),
            queries: Mutex::default(),
            counts: Mutex::default(),
            errands: Mutex::default(),
        }
    }
}

impl fmt::Debug for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Distribution")
    }
}
