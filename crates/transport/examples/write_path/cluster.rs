//! Three nodes in this process, which call each other over loopback and share a lake in a folder.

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
const NODES: usize = 3;
const DEADLINE: Duration = Duration::from_secs(120);
// These and the settings below are the defaults of a node.
const SHARDS: u16 = 4;
const BUDGET_BYTES: usize = 64 << 20;

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    lake: Arc<Lake>,
}

fn settings(folder: &Path) -> Settings {
    Settings {
        data_dir: folder.join("shards"),
        storage: Default::default(),
        shards: SHARDS,
        high_volume: Vec::new(),
        threshold: Default::default(),
        ingest_actors: std::thread::available_parallelism().map_or(1, usize::from),
        hot_retention: Duration::from_secs(300),
        flush_interval: Duration::from_secs(60),
        archive_rows: 32_768,
        archive_bytes: 32 << 20,
        archive_attempts: 5,
        maintenance: Default::default(),
    }
}

async fn open_lake(folder: &Path) -> anyhow::Result<Arc<Lake>> {
    let (file, warehouse) = (
        folder.join("catalog.db"),
        format!("file://{}/warehouse", folder.display()),
    );
    let catalog = SqliteCatalog::open(&file, "watershed", &warehouse, storage::local()).await?;
    Ok(Arc::new(Lake::open(Arc::new(catalog)).await?))
}

/// Listens for the other nodes. Without a founder, the node is the founder.
async fn connect(
    me: NodeId,
    founder: Option<&(Gateway, String)>,
    secret: &str,
) -> anyhow::Result<Membership> {
    let gateway = Gateway::new(me, Budget::new(BUDGET_BYTES), Backlog::new(u64::MAX));
    let config = Config {
        me,
        cluster: NAME.to_owned(),
        cluster_id: NAME.to_owned(),
        listen: ([127, 0, 0, 1], 0).into(),
        advertise: None,
        security: Security::Secret(secret.to_owned()),
        previous: None,
    };
    let fabric = Arc::new(Fabric::start(config, service(gateway.clone())).await?);
    let alone = Membership::alone(NAME, SHARDS, BUDGET_BYTES);
    let member = JoinNode {
        join_id: me.to_string(),
        address: fabric.address().to_string(),
        ..alone.member
    };
    let mut founding = alone.founding.filter(|_| founder.is_none());
    if let Some(founding) = &mut founding {
        founding.founder = Some(member.clone());
    }
    if let Some((founder, address)) = founder {
        let request = member.encode_to_vec().into();
        let answer = founder.answer(Method::Join as u8, GroupId::CONTROL, request);
        let answer = PeerAnswer::decode(answer.await?)?;
        ensure!(answer.node == me.0, "node {me} has not joined: {answer:?}");
        fabric.dial_seed(address).await?;
    }
    Ok(Membership {
        me,
        peers: Arc::new(FabricPeers::new(fabric, me, gateway.clone(), Vec::new())),
        gateway,
        founding,
        member,
        tables: alone.tables,
    })
}

impl Cluster {
    /// Returns when each shard has all its replicas, and no leader is about to move.
    pub(crate) async fn start(folder: &Path) -> anyhow::Result<Self> {
        let (mut nodes, mut founder) = (Vec::new(), None);
        let secret = uuid::Uuid::new_v4().to_string();
        for number in (1..).take(NODES) {
            let membership = connect(NodeId(number), founder.as_ref(), &secret).await?;
            founder.get_or_insert((
                membership.gateway.clone(),
                membership.member.address.clone(),
            ));
            let (settings, lake) = (
                settings(&folder.join(number.to_string())),
                open_lake(folder).await?,
            );
            nodes.push(Node::start(settings, membership, Some(lake)).await?);
        }
        let is_settled = async || {
            let now = nodes[0].operator().describe().await;
            let mut leaders = now.replicas.iter().filter(|one| one.leader == one.node);
            now.next_step.is_empty()
                && leaders.clone().count() > SHARDS.into()
                && leaders.all(|one| one.voters.len() == NODES)
        };
        let settled = timeout(DEADLINE, async {
            while !is_settled().await {
                sleep(Duration::from_millis(100)).await;
            }
        });
        settled.await.context("the cluster has not settled")?;
        let lake = open_lake(folder).await?;
        Ok(Self { nodes, lake })
    }

    /// Flushes until the lake has at least so many rows, and returns their number.
    pub(crate) async fn archive(&self, rows: u64) -> anyhow::Result<u64> {
        let archived = timeout(DEADLINE, async {
            loop {
                for node in &self.nodes {
                    node.flush().await;
                }
                let count = self.lake.row_count().await?;
                if count >= rows {
                    return Ok(count);
                }
                sleep(Duration::from_millis(100)).await;
            }
        });
        archived.await.context("the spans were not archived")?
    }

    pub(crate) async fn stop(self) {
        futures::future::join_all(self.nodes.iter().map(Node::stop)).await;
    }
}
