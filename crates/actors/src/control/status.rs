//! The status reports of replicas.

use std::collections::BTreeMap;

use watershed_cluster::{CONTROL_REVISION, RELEASE, Seen, Status};
use watershed_schema::proto::{PeerAnswer, ReplicaStatus};
use watershed_schema::{GroupId, Lsn, NodeId, Positions, ShardId};

use crate::shard::local::Local;

/// The replicas of this node and its busiest tenants.
pub(crate) fn report(local: &Local) -> PeerAnswer {
    PeerAnswer {
        replicas: replicas(local),
        rates: local.rates().report(),
        damage: super::health::damage::reports(local),
        ..PeerAnswer::default()
    }
}

/// Of every shard here, and of the control group.
fn replicas(local: &Local) -> Vec<ReplicaStatus> {
    let of_shard = |replica: &crate::shard::replica::Replica| ReplicaStatus {
        shard: Some(u32::from(replica.id().0)),
        hot_bytes: replica.hot_bytes(),
        ..of(local.me(), &replica.status(), &replica.positions())
    };
    let control = local.group(GroupId::CONTROL).map(|group| ReplicaStatus {
        version: RELEASE.to_owned(),
        revision: CONTROL_REVISION,
        ..of(local.me(), &group.live_status(), &Positions::default())
    });
    control
        .into_iter()
        .chain(local.replicas().iter().map(of_shard))
        .collect()
}

fn of(me: NodeId, group: &Status, positions: &Positions) -> ReplicaStatus {
    let lsn = |lsn: Option<Lsn>| lsn.map_or(0, |lsn| lsn.0);
    let numbers =
        |nodes: &std::collections::BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect();
    ReplicaStatus {
        node: me.0,
        role: group.role.as_str().to_owned(),
        term: group.term.0,
        committed_lsn: lsn(group.committed),
        durable_lsn: lsn(group.durable),
        applied_lsn: lsn(group.applied),
        trimmed_seq: positions.first().0,
        expired_seq: positions.expired().0,
        archived_seq: positions.archived().0,
        tail_seq: positions.tail().0,
        leader: group.leader.map_or(0, |node| node.0),
        voters: numbers(&group.voters),
        learners: numbers(&group.learners),
        purged_lsn: lsn(group.purged),
        ..ReplicaStatus::default()
    }
}

/// A node's report on its replica of the control group, which names the release that it runs now.
pub(crate) fn of_control(replicas: &[ReplicaStatus], node: NodeId) -> Option<&ReplicaStatus> {
    let mut reports = replicas.iter();
    reports.find(|replica| replica.node == node.0 && replica.shard.is_none())
}

/// The groups as their leaders report them; of two leaders, the one with the higher term.
pub(crate) fn seen(replicas: &[ReplicaStatus]) -> BTreeMap<GroupId, Seen> {
    let mut leaders = BTreeMap::<GroupId, &ReplicaStatus>::new();
    for replica in replicas
        .iter()
        .filter(|replica| replica.leader == replica.node)
    {
        let shard = replica
            .shard
            .map(|shard| ShardId(u16::try_from(shard).unwrap_or(u16::MAX)));
        let known = leaders
            .entry(shard.map_or(GroupId::CONTROL, GroupId::of_shard))
            .or_insert(replica);
        if replica.term > known.term {
            *known = replica;
        }
    }
    let of = |replica: &ReplicaStatus| Seen {
        leader: NodeId(replica.leader),
        voters: replica.voters.iter().copied().map(NodeId).collect(),
    };
    leaders
        .into_iter()
        .map(|(group, replica)| (group, of(replica)))
        .collect()
}
