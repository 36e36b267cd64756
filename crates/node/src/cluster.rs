//! This node's identity in its cluster and its connections to the other nodes.

mod gauges;
mod join;
pub(crate) mod monitor;
mod presence;
mod seeds;
pub(crate) mod workers;

use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use watershed_actors::recovery::StoredControl;
use watershed_actors::{Backlog, Budget, Gateway, Membership, Peers, TableLog};
use watershed_peer::{Config as PeerConfig, Fabric, Security};
use watershed_schema::NodeId;
use watershed_schema::proto::{FoundCluster, JoinNode, NodeState};
use watershed_transport::FabricPeers;

use crate::Config;
pub(crate) use gauges::Gauges;
pub(crate) use presence::Presence;
use watershed_storage::identity::{Identity, new_cluster_id};

/// Replicas of a shard, as soon as there are so many nodes.
const REPLICAS: u32 = 3;
/// Number of the node that founds a cluster.
const FOUNDER: u64 = 1;
/// The prefix of the example secret in `deploy/k8s`.
const PLACEHOLDER: &str = "replace-me";

/// Reads or obtains the node's identity and connects it. Without `join`, a new node founds its own cluster.
pub(crate) async fn membership(
    config: &Config,
    shards: u16,
    tables: TableLog,
    presence: &Presence,
) -> anyhow::Result<Membership> {
    let identity = match Identity::read(&config.data_dir)? {
        Some(identity) if identity.has_joined() => identity,
        begun => first_start(config, begun, presence).await.context("join")?,
    };
    let founding = (identity.node == FOUNDER).then(|| FoundCluster {
        cluster_id: identity.cluster_id.clone(),
        shards: u32::from(shards),
        replicas: REPLICAS,
        founder: Some(member(config, &identity.join_id)),
    });
    let member = member(config, &identity.join_id);
    let me = NodeId(identity.node);
    let gateway = Gateway::new(
        me,
        Budget::new(config.budget.0),
        Backlog::new(config.backlog_bytes_max()),
    );
    presence.set_gateway(gateway.clone());
    let peers = connect(config, identity, &gateway, presence).await?;
    Ok(Membership {
        me,
        gateway,
        peers,
        founding,
        member,
        tables,
    })
}

/// Listens for the other nodes and dials them, if there are any.
async fn connect(
    config: &Config,
    identity: Identity,
    gateway: &Gateway,
    presence: &Presence,
) -> anyhow::Result<Arc<dyn Peers>> {
    let (me, folder) = (NodeId(identity.node), config.data_dir.display());
    // A log that cannot be read is reported when the control group opens it.
    let stored = StoredControl::read(&config.data_dir.join("shards")).unwrap_or_default();
    let is_alone = stored.end.voters.iter().all(|voter| *voter == me);
    if config.join.is_empty() && is_alone && !stored.end.replaces_damaged {
        presence.enter("opening the shards");
        return Ok(Arc::new(watershed_actors::Alone));
    }
    anyhow::ensure!(
        !config.advertise_addr.is_empty() && !config.has_own_lake()?,
        "data_dir {folder} belongs to node {me} of a cluster; start it with the cluster's settings \
         (join, advertise_addr, secret or certificates, lake), or see `watershed cluster recover --help`"
    );
    presence.enter("waiting for the other nodes and for the replicas to catch up");
    let settings = peer_config(config, me, identity.cluster_id)?;
    let fabric = Arc::new(
        Fabric::start(settings, watershed_transport::service(gateway.clone()))
            .await
            .context("cluster_addr")?,
    );
    for node in &identity.fenced {
        fabric.remove_peer(NodeId(*node)).await;
    }
    presence.set_fabric(Arc::clone(&fabric));
    let peers = FabricPeers::new(Arc::clone(&fabric), me, gateway.clone(), identity.fenced);
    let members = stored
        .view
        .nodes
        .iter()
        .filter(|(id, node)| **id != me && node.state != NodeState::Removed);
    let addresses = members
        .map(|(_, node)| &node.address)
        .chain(&config.join)
        .filter(|address| **address != config.advertise_addr);
    seeds::dial(
        &fabric,
        addresses.cloned().collect(),
        presence,
        &peers.knows_members,
    )
    .await
    .with_context(|| format!("data_dir {folder}"))?;
    Ok(Arc::new(peers))
}

/// Stores the folder's join id before contacting other nodes, so that a crash while joining does not create a second member.
async fn first_start(
    config: &Config,
    begun: Option<Identity>,
    presence: &Presence,
) -> anyhow::Result<Identity> {
    let mut identity = begun.unwrap_or_else(Identity::draw);
    identity.write(&config.data_dir)?;
    (identity.node, identity.cluster_id) =
        match join::join(config, &member(config, &identity.join_id), presence).await? {
            Some((node, cluster_id)) => (node.0, cluster_id),
            None => (FOUNDER, new_cluster_id(&config.data_dir)),
        };
    identity.write(&config.data_dir)?;
    Ok(identity)
}

fn member(config: &Config, join_id: &str) -> JoinNode {
    JoinNode {
        join_id: join_id.to_owned(),
        address: config.advertise_addr.clone(),
        zone: config.zone.clone(),
        revision: watershed_cluster::CONTROL_REVISION,
        version: watershed_cluster::RELEASE.to_owned(),
    }
}

/// Checks the secret or the certificates of a node that joins a cluster.
///
/// # Errors
/// The error that `serve` would end with.
pub fn check_peering(config: &Config) -> anyhow::Result<()> {
    if !config.join.is_empty() {
        Fabric::check(&peer_config(config, NodeId(1), String::new())?)?;
    }
    Ok(())
}

fn peer_config(config: &Config, me: NodeId, cluster_id: String) -> anyhow::Result<PeerConfig> {
    let previous = &config.cluster_previous_secret_file;
    Ok(PeerConfig {
        me,
        cluster: config.cluster_name.clone(),
        cluster_id,
        listen: config.cluster_addr,
        advertise: Some(config.advertise_addr.clone()),
        security: security(config)?,
        previous: (!previous.as_os_str().is_empty())
            .then(|| secret("cluster_previous_secret_file", previous))
            .transpose()?,
    })
}

fn security(config: &Config) -> anyhow::Result<Security> {
    let [cert, key, ca] = [
        &config.cluster_tls_cert_file,
        &config.cluster_tls_key_file,
        &config.cluster_tls_ca_file,
    ]
    .map(Clone::clone);
    if !cert.as_os_str().is_empty() {
        return Ok(Security::Mtls { cert, key, ca });
    }
    secret("cluster_secret_file", &config.cluster_secret_file)
}

fn secret(setting: &str, path: &Path) -> anyhow::Result<Security> {
    let secret =
        std::fs::read_to_string(path).with_context(|| format!("{setting} {}", path.display()))?;
    if secret.starts_with(PLACEHOLDER) {
        tracing::warn!(file = %path.display(), "the example's secret is public; generate your own");
    }
    Ok(Security::Secret(secret.trim().to_owned()))
}
