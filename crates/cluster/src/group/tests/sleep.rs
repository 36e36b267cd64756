//! An idle group sleeps, and is as available as one that is awake.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use crate::RaftCall;

/// Returns once the group has sent nothing through Raft for ten seconds.
async fn asleep(cluster: &Cluster) {
    for node in cluster.nodes.values() {
        node.group.heart.pulse.allow_sleep();
    }
    sleep(Duration::from_secs(5)).await;
    let through_raft = || {
        let mut calls = cluster.net.traffic().calls;
        calls.remove(&(RaftCall::Sleep as u8));
        calls
    };
    let before = through_raft();
    sleep(Duration::from_secs(10)).await;
    assert_eq!(through_raft(), before);
}

#[tokio::test(start_paused = true)]
async fn sleeping_leader_stays_and_serves_the_first_request() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let (group, successor) = (&cluster.at(leader).group, cluster.others(leader)[0]);
    let term = group.term();
    asleep(&cluster).await;
    assert!(
        cluster
            .nodes
            .values()
            .all(|node| node.group.live_leader() == Some(leader))
    );
    group.read_index().await.expect("confirmed");
    asleep(&cluster).await;
    cluster.propose(leader, 0).await.expect("committed");
    asleep(&cluster).await;
    assert!(cluster.nodes.values().all(|node| node.group.term() == term));
    group.transfer_leader(successor).await.expect("handed over");
    cluster.check(&[0], &[]).await;
}

#[tokio::test(start_paused = true)]
async fn sleeping_leader_that_is_cut_off_is_replaced_within_an_election_timeout() {
    let cluster = Cluster::start(3).await;
    for round in 0..10 {
        asleep(&cluster).await;
        let (leader, began) = (cluster.leader().await, Instant::now());
        cluster.isolate(leader);
        let new = cluster
            .leader_among(&cluster.others(leader).into_iter().collect())
            .await;
        // The lease and an election timeout, and another one after a split vote.
        assert!(
            began.elapsed() < Duration::from_millis(2_500),
            "{:?}",
            began.elapsed()
        );
        assert_eq!(cluster.at(leader).group.live_leader(), None);
        cluster.propose(new, round).await.expect("committed");
        cluster.net.heal();
    }
    cluster.check(&Vec::from_iter(0..10), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn follower_that_hears_nothing_or_restarts_does_not_depose_a_sleeping_leader() {
    let mut cluster = Cluster::start(3).await;
    cluster.write(0..3).await;
    let leader = cluster.leader().await;
    let (follower, term) = (cluster.others(leader)[0], cluster.at(leader).group.term());
    asleep(&cluster).await;
    cluster.net.cut(leader, follower);
    sleep(Duration::from_secs(10)).await;
    cluster.net.heal();
    asleep(&cluster).await;
    cluster.restart(follower).await;
    asleep(&cluster).await;
    assert!(cluster.nodes.values().all(|node| node.group.term() == term));
    cluster.check(&[0, 1, 2], &[]).await;
}
