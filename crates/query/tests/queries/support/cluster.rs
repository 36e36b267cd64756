//! Engines that share their storage and reach each other through pipes in memory.

use std::io;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use watershed_query::{Connection, DistributionSettings, Engine, Nodes};
use watershed_schema::{NodeId, ShardId};

const NODES: u64 = 3;

struct Member {
    me: NodeId,
    engines: Arc<OnceLock<Vec<Engine>>>,
}

/// Three nodes that distribute every query that they can.
pub(crate) fn cluster(engine: &Engine) -> Vec<Engine> {
    cluster_with(|settings| engine.clone().with_distribution(settings))
}

pub(crate) fn cluster_with(engine: impl Fn(DistributionSettings) -> Engine) -> Vec<Engine> {
    let engines = Arc::new(OnceLock::new());
    let node = |me| {
        let nodes = Arc::new(Member {
            me: NodeId(me),
            engines: Arc::clone(&engines),
        });
        engine(DistributionSettings {
            nodes,
            build: 1,
            rows_min: 0,
        })
    };
    engines
        .get_or_init(|| (0..NODES).map(node).collect())
        .clone()
}

#[async_trait]
impl Nodes for Member {
    fn me(&self) -> NodeId {
        self.me
    }

    fn others(&self) -> Vec<NodeId> {
        (0..NODES)
            .map(NodeId)
            .filter(|node| *node != self.me)
            .collect()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        Some(NodeId((u64::from(shard.0) + 1) % NODES))
    }

    fn has_replica(&self, _: ShardId) -> bool {
        true
    }

    async fn connect(&self, node: NodeId) -> io::Result<Connection> {
        let (near, far) = tokio::io::duplex(64 << 10);
        self.engines.get().expect("started")[usize::try_from(node.0).expect("small")]
            .serve_node(Box::new(far));
        Ok(Box::new(near))
    }
}
