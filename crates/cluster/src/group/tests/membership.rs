//! Nodes come and go.

use std::collections::BTreeSet;

use watershed_schema::{EntryKind, LogRecord, Lsn, NodeId};

use super::cluster::{Cluster, node};
use crate::group::log::durable;
use crate::group::types::json;
use crate::group::{GroupError, ReplicaStore as _, Role};

fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
    numbers.iter().map(|number| node(*number)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_node_learns_then_votes_and_another_goes() {
    let mut cluster = Cluster::start(3).await;
    cluster.write(0..200).await;
    let leader = cluster.leader().await;
    cluster.add(node(4)).await;
    let group = cluster.at(leader).group.clone();
    group.add_learner(node(4)).await.expect("added");
    group.add_learner(node(4)).await.expect("is there already");
    cluster.check(&(0..200).collect::<Vec<_>>(), &[]).await;
    assert_eq!(cluster.at(node(4)).group.status().role, Role::Learner);
    cluster
        .until("caught up", || group.status().lag.get(&node(4)) == Some(&0))
        .await;
    group
        .change_voters(nodes(&[1, 2, 3, 4]))
        .await
        .expect("votes");
    let gone = cluster.others(leader)[0];
    group.remove(gone).await.expect("removed");
    cluster.stop(gone).await;
    cluster.nodes.remove(&gone);
    cluster.write(200..300).await;
    let status = group.status();
    assert_eq!(status.voters, cluster.nodes.keys().copied().collect());
    assert!(
        status.learners.is_empty() && !status.lag.contains_key(&gone),
        "{status:?}"
    );
    // The newcomer counts: with another one cut off, the quorum needs it.
    let cut = cluster
        .nodes
        .keys()
        .copied()
        .find(|id| *id != leader && *id != node(4))
        .expect("a third");
    cluster.isolate(cut);
    cluster.propose(leader, 300).await.expect("committed");
    cluster.net.heal();
    cluster.check(&(0..=300).collect::<Vec<_>>(), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn changes_that_are_too_large_or_too_early_are_refused() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let group = cluster.at(leader).group.clone();
    assert_eq!(
        group.change_voters(nodes(&[1, 2, 3, 4])).await,
        Err(GroupError::NotMember { node: node(4) })
    );
    assert_eq!(
        group.change_voters(nodes(&[1])).await,
        Err(GroupError::OneAtATime)
    );
    assert_eq!(
        group.change_voters(nodes(&[])).await,
        Err(GroupError::OneAtATime)
    );
    assert_eq!(group.change_voters(nodes(&[1, 2, 3])).await, Ok(()));
    cluster.add(node(4)).await;
    cluster.isolate(node(4));
    group.add_learner(node(4)).await.expect("added");
    cluster.write(0..100).await;
    let early = group.change_voters(nodes(&[1, 2, 3, 4])).await;
    assert!(
        matches!(early, Err(GroupError::Lagging { entries: 100.., .. })),
        "{early:?}"
    );
    let follower = cluster.others(leader)[0];
    let elsewhere = Err(GroupError::NotLeader {
        leader: Some(leader),
    });
    assert_eq!(
        cluster.at(follower).group.add_learner(node(5)).await,
        elsewhere
    );
    assert_eq!(cluster.at(follower).group.remove(node(4)).await, elsewhere);
    group.remove(node(4)).await.expect("a learner goes");
    assert!(group.status().learners.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_second_change_waits_for_the_first() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let group = cluster.at(leader).group.clone();
    cluster.isolate(leader);
    let first = tokio::spawn({
        let group = group.clone();
        async move { group.add_learner(node(4)).await }
    });
    cluster
        .until("the first change in the log", || {
            group.status().learners.contains(&node(4))
        })
        .await;
    assert_eq!(
        group.add_learner(node(5)).await,
        Err(GroupError::MembershipBusy)
    );
    cluster.net.heal();
    let outcome = tokio::time::timeout(super::cluster::DEADLINE, first)
        .await
        .expect("answered")
        .expect("no panic");
    assert!(
        matches!(outcome, Ok(()) | Err(GroupError::Unknown)),
        "{outcome:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_leader_hands_over_before_it_is_removed() {
    let mut cluster = Cluster::start(3).await;
    cluster.write(0..10).await;
    let leader = cluster.leader().await;
    let rest: BTreeSet<NodeId> = cluster.others(leader).into_iter().collect();
    let group = cluster.at(leader).group.clone();
    assert_eq!(group.remove(leader).await, Err(GroupError::LeaderStays));
    assert_eq!(
        group.change_voters(rest.clone()).await,
        Err(GroupError::LeaderStays)
    );
    group
        .transfer_leader(cluster.others(leader)[0])
        .await
        .expect("handed over");
    let next = cluster.leader_among(&rest).await;
    cluster
        .at(next)
        .group
        .remove(leader)
        .await
        .expect("removed");
    assert!(group.leader() != Some(leader) && cluster.at(next).group.votes());
    cluster.stop(leader).await;
    cluster.nodes.remove(&leader);
    cluster.propose(next, 10).await.expect("committed");
    assert_eq!(cluster.at(next).group.status().voters, rest);
    cluster.check(&(0..=10).collect::<Vec<_>>(), &[]).await;
}

/// Appends a membership entry to the log of a stopped replica.
async fn write_membership(cluster: &Cluster, at: NodeId, configs: &[&[NodeId]]) {
    let store = &cluster.at(at).store;
    let (last, term) = store.last().expect("readable").expect("an entry");
    let configs = configs
        .iter()
        .map(|voters| voters.iter().map(|voter| voter.0).collect())
        .collect();
    let members = openraft::Membership::<u64, openraft::EmptyNode>::new_with_defaults(configs, []);
    let record = LogRecord {
        lsn: Lsn(last.0 + 1),
        term,
        kind: EntryKind::Membership,
        payload: json(&members),
    };
    durable(|done| store.append(vec![record], done))
        .await
        .expect("written");
}

/// Two stopped replicas with equal logs; the leader is the first.
async fn stopped_pair() -> (Cluster, [NodeId; 2]) {
    let cluster = Cluster::start(2).await;
    cluster.write(0..10).await;
    cluster.agreed().await;
    let leader = cluster.leader().await;
    let pair = [leader, cluster.others(leader)[0]];
    for id in pair {
        cluster.stop(id).await;
    }
    (cluster, pair)
}

/// The logs of openraft issue 2091: only the leader has the entry that removes it.
#[tokio::test(start_paused = true)]
async fn a_leader_that_restarts_during_its_removal_is_replaced() {
    let (mut cluster, [a, b]) = stopped_pair().await;
    for id in [a, b] {
        write_membership(&cluster, id, &[&[a, b], &[b]]).await;
    }
    write_membership(&cluster, a, &[&[b]]).await;
    for id in [a, b] {
        cluster.restart(id).await;
    }
    cluster.leader_among(&[b].into()).await;
    cluster.propose(b, 10).await.expect("committed");
    assert_eq!(cluster.at(b).journal.lines().len(), 11);
}

#[tokio::test(start_paused = true)]
async fn a_leader_elected_during_its_removal_does_not_complete_it() {
    let (mut cluster, [a, b]) = stopped_pair().await;
    write_membership(&cluster, a, &[&[a, b], &[b]]).await;
    for id in [a, b] {
        cluster.restart(id).await;
    }
    assert_eq!(cluster.leader().await, a, "it has the longer log");
    assert_eq!(
        cluster.at(a).group.add_learner(node(3)).await,
        Err(GroupError::LeaderStays)
    );
    assert_eq!(cluster.leader().await, b);
}
