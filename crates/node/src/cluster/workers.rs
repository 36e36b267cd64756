//! Connects the query engines of the nodes, through tunnels on the cluster port.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use watershed_actors::{Node, ShardHandle};
use watershed_peer::Fabric;
use watershed_query::{Connection, DistributionSettings, Engine, Nodes};
use watershed_schema::proto::NodeState;
use watershed_schema::{NodeId, ShardId};

use super::Presence;
use crate::Config;

/// Returns the engine for a member of a cluster. It works for the others while the second value lives.
pub(crate) fn connect(
    engine: Engine,
    config: &Config,
    node: &Node,
    presence: &Presence,
) -> (Engine, Option<Arc<Engine>>) {
    let Some(fabric) = presence.fabric() else {
        return (engine, None);
    };
    let build = watershed_storage::build_id().inspect_err(|error| {
        tracing::warn!(%error, "cannot read the program's file, so queries are not distributed");
    });
    let Ok(build) = build else {
        return (engine, None);
    };
    let engine = engine.with_distribution(DistributionSettings {
        nodes: Arc::new(Members {
            node: node.clone(),
            fabric: Arc::clone(&fabric),
        }),
        build,
        rows_min: config.query_distribution_rows,
    });
    let serving = Arc::new(engine.clone());
    let worker = Arc::downgrade(&serving);
    fabric.accept_tunnels(move |tunnel| {
        if let Some(worker) = worker.upgrade() {
            worker.serve_node(Box::new(tunnel));
        }
    });
    (engine, Some(serving))
}

struct Members {
    node: Node,
    fabric: Arc<Fabric>,
}

impl Members {
    fn shard(&self, shard: ShardId) -> Option<&ShardHandle> {
        self.node.shards().get(usize::from(shard.0))
    }
}

#[async_trait]
impl Nodes for Members {
    fn me(&self) -> NodeId {
        self.node.me_and_committer().0
    }

    fn others(&self) -> Vec<NodeId> {
        let cluster = self.node.cluster();
        let members = cluster
            .nodes
            .iter()
            .filter(|(_, node)| node.state != NodeState::Removed);
        members
            .map(|(id, _)| *id)
            .filter(|id| self.fabric.is_connected(*id))
            .collect()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.shard(shard)?.leader()
    }

    fn has_replica(&self, shard: ShardId) -> bool {
        self.shard(shard).is_some_and(ShardHandle::is_here)
    }

    async fn connect(&self, node: NodeId) -> io::Result<Connection> {
        Ok(Box::new(
            self.fabric
                .open_tunnel(node)
                .await
                .map_err(io::Error::other)?,
        ))
    }
}
