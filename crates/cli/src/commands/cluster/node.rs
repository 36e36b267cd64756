//! `watershed cluster add`, `drain` and `remove`.

use std::time::Duration;

use clap::Args;
use watershed_client::{ClusterAdmin, DescribeClusterResponse, NodeStatus};

use crate::Target;
use crate::out::{self, Failure};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Replicas of a shard in a cluster with enough nodes.
const REPLICAS: usize = 3;

#[derive(Args)]
pub(super) struct Node {
    #[command(flatten)]
    target: Target,
    /// The node's number, its address, or the start of its address; see `watershed cluster status`.
    node: String,
}

impl Node {
    pub(super) async fn add(&self) -> Result<(), Failure> {
        let cluster = self.target.connect().await?.cluster();
        let nodes = cluster.describe().await?.nodes;
        let node = find(&nodes, &self.node, |node| node.reachable)?;
        cluster.resume(node.node).await?;
        out::print_note(&format!("{} is active", name(node)));
        Ok(())
    }

    pub(super) async fn drain(&self, wait: bool) -> Result<(), Failure> {
        let cluster = self.target.connect().await?.cluster();
        let nodes = cluster.describe().await?.nodes;
        let node = find(&nodes, &self.node, |node| node.reachable)?;
        let (number, name) = (node.node, name(node));
        cluster.drain(number).await?;
        out::print_note(&format!(
            "draining {name}; to cancel, run `watershed cluster add {number}`"
        ));
        warn_of_fewer_replicas(&nodes, number);
        if wait {
            until(&cluster, |now| remaining(now, number)).await?;
            out::print_note(&format!(
                "{name} is drained and may be stopped; with its data folder it returns drained, with an empty one as a new node; \
                 to remove it, run `watershed cluster remove {number}`"
            ));
        }
        Ok(())
    }

    pub(super) async fn remove(&self) -> Result<(), Failure> {
        let cluster = self.target.connect().await?.cluster();
        let nodes = cluster.describe().await?.nodes;
        let node = find(&nodes, &self.node, |node| !node.reachable)?;
        cluster.remove(node.node).await?;
        let exit = if node.reachable {
            "its process exits by itself, and "
        } else {
            ""
        };
        out::print_note(&format!(
            "removed {}; {exit}its data folder cannot be used again: delete it, or its volume claim",
            name(node)
        ));
        warn_of_fewer_replicas(&nodes, node.node);
        Ok(())
    }
}

fn name(node: &NodeStatus) -> String {
    format!("node {} ({})", node.node, node.address)
}

/// Finds a node by number or address. A replaced node shares its address with its successor:
/// `prefer` chooses between the two.
fn find<'a>(
    nodes: &'a [NodeStatus],
    wanted: &str,
    prefer: fn(&NodeStatus) -> bool,
) -> Result<&'a NodeStatus, Failure> {
    if let Ok(number) = wanted.parse::<u64>() {
        let found = nodes.iter().find(|node| node.node == number);
        return found.ok_or_else(|| Failure::refused(&format!("node: {number} is not known")));
    }
    let is_exact = nodes.iter().any(|node| node.address == wanted);
    let mut found: Vec<_> = nodes
        .iter()
        .filter(|node| node.state != "removed" && node.address.starts_with(wanted))
        .filter(|node| !is_exact || node.address == wanted)
        .collect();
    if found
        .windows(2)
        .all(|pair| pair[0].address == pair[1].address)
        && found.iter().any(|node| prefer(node))
    {
        found.retain(|node| prefer(node));
    }
    match found[..] {
        [node] => Ok(node),
        [] => Err(Failure::refused(&format!(
            "node: no address begins with {wanted}"
        ))),
        _ => {
            let names: Vec<_> = found.into_iter().map(name).collect();
            Err(Failure::refused(&format!(
                "node: several addresses begin with {wanted}: {}; use the number",
                names.join(", ")
            )))
        }
    }
}

fn warn_of_fewer_replicas(nodes: &[NodeStatus], leaving: u64) {
    let left = nodes
        .iter()
        .filter(|node| node.node != leaving && node.state == "active" && node.reachable)
        .count();
    if left < REPLICAS {
        out::print_note(&format!(
            "warning: each shard is left with {left} of {REPLICAS} replicas, so one more failure stops writes; add a node"
        ));
    }
}

/// The progress of a drain; `None` when it is complete.
fn remaining(now: &DescribeClusterResponse, node: u64) -> Option<String> {
    let open = now
        .replicas
        .iter()
        .filter(|replica| replica.node == node && replica.shard.is_some())
        .count();
    let known = now.nodes.iter().find(|known| known.node == node)?;
    let shards = open.max(known.shards as usize);
    let is_blocked = now
        .nodes
        .iter()
        .any(|node| node.state != "removed" && !node.reachable);
    let reason = if is_blocked {
        format!("; next: {}", now.next_step)
    } else {
        String::new()
    };
    (shards > 0 || known.votes_in_control)
        .then(|| format!("node {node} holds {shards} shards{reason}"))
}

/// Prints the remaining work whenever it changes, until there is none.
pub(super) async fn until(
    cluster: &ClusterAdmin,
    remaining: impl Fn(&DescribeClusterResponse) -> Option<String>,
) -> Result<(), Failure> {
    let mut printed = String::new();
    while let Some(now) = remaining(&cluster.describe().await?) {
        if now != printed {
            out::print_note(&now);
            printed = now;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
