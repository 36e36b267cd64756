//! A new node obtains its number from a member, or founds the cluster.
//!
//! Until then it is a guest with a random number that no member can have. The first node of `join`
//! founds a cluster only if all others of the list are guests too: a silent one may be a member.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use prost::Message as _;
use tokio::time::{sleep, timeout};
use watershed_actors::Method;
use watershed_peer::limits::{BODY_BYTES_MAX, GUEST_NODE_MIN};
use watershed_peer::{Fabric, Refused, Request, Service};
use watershed_schema::proto::{JoinNode, PeerAnswer};
use watershed_schema::{GroupId, NodeId};

use super::presence::Presence;
use crate::Config;

/// Longest time for which a frozen node delays the replies of the others.
const SEED_DEADLINE: Duration = Duration::from_secs(2);
const JOIN_DEADLINE: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(300);

struct Guest;

#[async_trait]
impl Service for Guest {
    async fn call(&self, _: NodeId, _: u8, _: u32, _: Bytes) -> Result<Bytes, Refused> {
        Err(Refused("this node has not joined yet".to_owned()))
    }
}

/// The reply of another node in `join`.
enum Reply {
    Joined(NodeId, String),
    /// It looks for a cluster itself.
    Guest,
    /// Its cluster has this number of shards, which contradicts the setting.
    OtherShards(u32),
    Nothing,
}

/// The number and the cluster. `None`: this node founds it.
pub(super) async fn join(
    config: &Config,
    member: &JoinNode,
    presence: &Presence,
) -> anyhow::Result<Option<(NodeId, String)>> {
    if config.join.is_empty() {
        return Ok(None);
    }
    let may_found = config.join.first() == Some(&config.advertise_addr);
    let shards = config.is_shards_set.then_some(u32::from(config.shards));
    let random = uuid::Uuid::new_v4().as_u64_pair().0 >> 16;
    let settings = super::peer_config(config, NodeId(GUEST_NODE_MIN + random), String::new())?;
    let fabric = Fabric::start(settings, Arc::new(Guest)).await?;
    presence.enter("waiting for a member in `join`, or for all nodes in `join` to found a cluster");
    let joined = loop {
        let others = config
            .join
            .iter()
            .filter(|address| **address != config.advertise_addr);
        let replies =
            join_all(others.map(|address| request(&fabric, address, member, shards, presence)))
                .await;
        match decided(replies, may_found) {
            Decision::Join(node, cluster_id) => break Ok(Some((node, cluster_id))),
            Decision::Found => break Ok(None),
            Decision::OtherShards(count) => {
                break Err(anyhow::anyhow!(
                    "shards: the cluster has {count}, the settings say {}; remove the setting `shards` or change it to {count}",
                    config.shards
                ));
            }
            Decision::Retry => {}
        }
        sleep(LOOK_AGAIN).await;
    };
    fabric.stop().await;
    joined
}

#[derive(Debug, PartialEq)]
enum Decision {
    Join(NodeId, String),
    Found,
    OtherShards(u32),
    Retry,
}

fn decided(replies: Vec<Reply>, may_found: bool) -> Decision {
    let all_look = replies.iter().all(|reply| matches!(reply, Reply::Guest));
    let joined = replies.into_iter().find_map(|reply| match reply {
        Reply::Joined(node, cluster_id) => Some(Decision::Join(node, cluster_id)),
        Reply::OtherShards(count) => Some(Decision::OtherShards(count)),
        Reply::Guest | Reply::Nothing => None,
    });
    joined.unwrap_or(if may_found && all_look {
        Decision::Found
    } else {
        Decision::Retry
    })
}

async fn request(
    fabric: &Fabric,
    address: &str,
    member: &JoinNode,
    shards: Option<u32>,
    presence: &Presence,
) -> Reply {
    let reply = try_request(fabric, address, member, shards).await;
    presence.dialled(address, reply.as_ref().err().map(ToString::to_string));
    reply.unwrap_or(Reply::Nothing)
}

async fn try_request(
    fabric: &Fabric,
    address: &str,
    joining: &JoinNode,
    shards: Option<u32>,
) -> anyhow::Result<Reply> {
    let member = timeout(SEED_DEADLINE, fabric.dial_seed(address))
        .await
        .context("no answer")??;
    if member.0 >= GUEST_NODE_MIN {
        return Ok(Reply::Guest);
    }
    // Asked first, so that a node that is refused leaves no member behind.
    if let Some(shards) = shards {
        let request = Request::new(Method::Replicas as u8, GroupId::CONTROL.0, Bytes::new())
            .answer_bytes_max(BODY_BYTES_MAX);
        let answer =
            PeerAnswer::decode(fabric.call_chunked(member, request, JOIN_DEADLINE).await?)?;
        let count = answer.shards;
        if count != 0 && count != shards && !answer.shard_counts.contains(&shards) {
            return Ok(Reply::OtherShards(count));
        }
    }
    let request = Request::new(
        Method::Join as u8,
        GroupId::CONTROL.0,
        joining.encode_to_vec().into(),
    );
    let answer = fabric.call_chunked(member, request, JOIN_DEADLINE).await?;
    let answer = PeerAnswer::decode(answer)?;
    anyhow::ensure!(
        answer.refusal.is_none() && answer.node > 0,
        "{}",
        answer.refusal.unwrap_or_default().text
    );
    Ok(Reply::Joined(NodeId(answer.node), answer.cluster_id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined() -> Reply {
        Reply::Joined(NodeId(4), "c".to_owned())
    }

    #[test]
    fn a_cluster_is_founded_only_when_all_others_look_for_one() {
        assert_eq!(
            decided(vec![Reply::Guest, Reply::Guest], true),
            Decision::Found
        );
        assert_eq!(
            decided(vec![], true),
            Decision::Found,
            "there are no others"
        );
        assert_eq!(
            decided(vec![Reply::Guest, Reply::Nothing], true),
            Decision::Retry,
            "the silent one may know a cluster"
        );
        assert_eq!(
            decided(vec![Reply::Guest, Reply::Guest], false),
            Decision::Retry,
            "the first of the list does that"
        );
        for others in [vec![Reply::Nothing, joined()], vec![joined(), Reply::Guest]] {
            assert_eq!(
                decided(others, true),
                Decision::Join(NodeId(4), "c".to_owned())
            );
        }
    }
}
