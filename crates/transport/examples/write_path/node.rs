//! A node without HTTP and SQL. It calls the others over loopback, and shares a lake in a folder.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use prost::Message as _;
use tokio::time::{sleep, timeout};
use watershed_actors::{Backlog, Budget, Gateway, Membership, Method, Node, Settings};
use watershed_catalog::SqliteCatalog;
use watershed_lake::{Lake, storage};
use watershed_peer::{Config, Fabric, Security};
use watershed_schema::proto::{JoinNode, PeerAnswer};
use watershed_schema::{GroupId, NodeId};
use watershed_transport::{FabricPeers, service};

const NAME: &str = "write-path";
pub(crate) const NODES: u32 = 3;
pub(crate) const DEADLINE: Duration = Duration::from_secs(120);
// These and the settings below are the defaults of a node.
const SHARDS: u16 = 4;
const BUDGET_BYTES: usize = 64 << 20;

fn settings(folder: &Path) -> Settings {
    Settings {
        data_dir: folder.join("shards"),
        storage: Default::default(),
        shards: SHARDS,
        high_volume: Vec::new(),
        threshold: Default::default(),
        ingest_actors: std::thread::available_parallelism().map_or(1, usize::from),
        commit_wait: Duration::from_millis(15),
        hot_retention: Duration::from_secs(300),
        flush_interval: Duration::from_secs(60),
        archive_rows: 32_768,
        archive_bytes: 32 << 20,
        archive_attempts: 5,
        maintenance: Default::default(),
    }
}

pub(crate) async fn open_lake(folder: &Path) -> anyhow::Result<Arc<Lake>> {
    let (file, warehouse) = (
        folder.join("catalog.db"),
        format!("file://{}/warehouse", folder.display()),
    );
    let catalog = SqliteCatalog::open(&file, "watershed", &warehouse, storage::local()).await?;
    Ok(Arc::new(Lake::open(Arc::new(catalog)).await?))
}

fn member(me: NodeId, address: String) -> JoinNode {
    JoinNode {
        join_id: me.to_string(),
        address,
        ..Membership::alone(NAME, SHARDS, BUDGET_BYTES).member
    }
}

/// A node that listens for the others. Node 1 founds the cluster.
pub(crate) struct Listener {
    me: NodeId,
    gateway: Gateway,
    pub(crate) fabric: Arc<Fabric>,
}

impl Listener {
    pub(crate) async fn new(me: NodeId, secret: String) -> anyhow::Result<Self> {
        let gateway = Gateway::new(me, Budget::new(BUDGET_BYTES), Backlog::new(u64::MAX));
        let config = Config {
            me,
            cluster: NAME.to_owned(),
            cluster_id: NAME.to_owned(),
            listen: ([127, 0, 0, 1], 0).into(),
            advertise: None,
            security: Security::Secret(secret),
            previous: None,
        };
        let fabric = Arc::new(Fabric::start(config, service(gateway.clone())).await?);
        Ok(Self {
            me,
            gateway,
            fabric,
        })
    }

    pub(crate) async fn start(&self, folder: &Path) -> anyhow::Result<Node> {
        let (me, gateway) = (self.me, self.gateway.clone());
        let member = member(me, self.fabric.address().to_string());
        let alone = Membership::alone(NAME, SHARDS, BUDGET_BYTES);
        let mut founding = alone.founding.filter(|_| me == alone.me);
        if let Some(founding) = &mut founding {
            founding.founder = Some(member.clone());
        }
        let peers = FabricPeers::new(Arc::clone(&self.fabric), me, gateway.clone(), Vec::new());
        let membership = Membership {
            me,
            gateway,
            peers: Arc::new(peers),
            founding,
            member,
            tables: alone.tables,
        };
        let (settings, lake) = (
            settings(&folder.join(me.to_string())),
            open_lake(folder).await?,
        );
        Ok(Node::start(settings, membership, Some(lake)).await?)
    }

    /// Makes another node a member.
    pub(crate) async fn admit(&self, node: NodeId, address: String) -> anyhow::Result<()> {
        let request = member(node, address).encode_to_vec().into();
        let answer = self
            .gateway
            .answer(Method::Join as u8, GroupId::CONTROL, request);
        let answer = PeerAnswer::decode(answer.await?)?;
        ensure!(
            answer.node == node.0,
            "node {node} has not joined: {answer:?}"
        );
        Ok(())
    }
}

/// Returns when each group has all its replicas, and no leader is about to move.
pub(crate) async fn settle(node: &Node) -> anyhow::Result<()> {
    let is_settled = async || {
        let now = node.operator().describe().await;
        let mut leaders = now.replicas.iter().filter(|one| one.leader == one.node);
        now.next_step.is_empty()
            && leaders.clone().count() > SHARDS.into()
            && leaders.all(|one| one.voters.len() == NODES as usize)
    };
    let settled = timeout(DEADLINE, async {
        while !is_settled().await {
            sleep(Duration::from_millis(100)).await;
        }
    });
    settled.await.context("the cluster has not settled")
}
