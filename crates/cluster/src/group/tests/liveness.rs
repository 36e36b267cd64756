//! Frozen nodes, hanging disks and a lost majority.

use std::time::Duration;

use tokio::time::Instant;
use watershed_schema::Lsn;

use super::cluster::Cluster;
use super::memory::Journal;
use crate::{GroupError, ReplicaStore as _, offline};

#[tokio::test(start_paused = true)]
async fn leadership_is_not_handed_to_a_frozen_node() {
    let cluster = Cluster::start(3).await;
    cluster.write(0..5).await;
    let leader = cluster.leader().await;
    let node = cluster.others(leader)[0];
    cluster.isolate(node);
    cluster.at(node).group.out_of_contact().await;
    let group = &cluster.at(leader).group;
    let term = group.term();
    assert_eq!(
        group.transfer_leader(node).await,
        Err(GroupError::Unresponsive { node })
    );
    cluster.propose(leader, 5).await.expect("committed");
    assert_eq!(group.term(), term);
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_hangs_hands_over() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.agreed().await;
    cluster.at(leader).store.fall_silent();
    let began = Instant::now();
    cluster
        .propose(leader, 0)
        .await
        .expect("the followers commit");
    let next = cluster
        .leader_among(&cluster.others(leader).into_iter().collect())
        .await;
    cluster.propose(next, 1).await.expect("committed");
    cluster.at(leader).group.out_of_contact().await;
    assert!(
        began.elapsed() < Duration::from_secs(3),
        "{:?}",
        began.elapsed()
    );
    cluster.at(leader).store.speak();
    cluster.check(&[0, 1], &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_survivor_continues_alone_after_recovery() {
    let mut cluster = Cluster::start(3).await;
    cluster.write(0..10).await;
    cluster.agreed().await;
    let survivor = cluster.leader().await;
    for lost in cluster.others(survivor) {
        cluster.stop(lost).await;
        cluster.nodes.remove(&lost);
    }
    cluster
        .until("loss of contact", || {
            cluster.at(survivor).group.live_leader().is_none()
        })
        .await;
    cluster.stop(survivor).await;
    let store = &*cluster.at(survivor).store;
    let end = offline::replay(store, &mut Journal::default()).expect("readable");
    assert_eq!(end.voters.len(), 3);
    offline::force_sole_voter(store, &end, survivor, Vec::new())
        .await
        .expect("written");
    cluster.restart(survivor).await;
    cluster.write(10..20).await;
    cluster.check(&(0..20).collect::<Vec<_>>(), &[]).await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_lost_its_log_votes_only_after_catching_up() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let [lagging, lost] = cluster.others(leader)[..] else {
        unreachable!()
    };
    cluster.agreed().await;
    cluster.isolate(lagging);
    cluster.write(0..5).await;
    cluster.stop(leader).await;
    cluster.stop(lost).await;
    cluster.add(lost).await;
    // It has received the start of the log when it restarts.
    let start = cluster
        .at(leader)
        .store
        .records(Lsn(0), Lsn(1), usize::MAX)
        .expect("readable");
    cluster
        .at(lost)
        .store
        .append(start, Box::new(|done| done.expect("written")));
    cluster.restart(lost).await;
    cluster.net.heal();
    let term = cluster.at(lagging).group.term();
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.at(lagging).group.term(), term, "no election");

    cluster.restart(leader).await;
    cluster.write(5..6).await;
    cluster.check(&[0, 1, 2, 3, 4, 5], &[]).await;
    cluster.stop(leader).await;
    cluster.leader_among(&[lagging, lost].into()).await;
}

#[tokio::test(start_paused = true)]
async fn replaced_log_gives_a_deposed_leader_no_quorum() {
    let mut cluster = Cluster::start(3).await;
    let deposed = cluster.leader().await;
    cluster.agreed().await;
    cluster.isolate(deposed);
    let others = cluster.others(deposed).into_iter().collect();
    let leader = cluster.leader_among(&others).await;
    let damaged = *others.iter().find(|id| **id != leader).expect("two");
    cluster.propose(leader, 1).await.expect("committed");
    let term = cluster.at(damaged).group.term();
    cluster.stop(leader).await;
    cluster.stop(damaged).await;
    cluster.add(damaged).await;
    for (key, value) in offline::awaiting_copy(term, "a finding") {
        (cluster.at(damaged).store).put_meta(key, value, Box::new(|done| done.expect("written")));
    }
    cluster.restart(damaged).await;
    cluster.net.heal();
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(cluster.at(damaged).group.damage(), Some("a finding"));
    assert!(cluster.propose(deposed, 2).await.is_err());

    cluster.restart(leader).await;
    cluster.write(3..4).await;
    cluster.check(&[1, 3], &[2]).await;
    let has_healed = || cluster.at(damaged).group.damage().is_none();
    cluster.until("healed replica", has_healed).await;
}

#[tokio::test(start_paused = true)]
async fn one_of_two_replicas_votes_after_losing_its_log() {
    let mut cluster = Cluster::start(2).await;
    cluster.write(0..2).await;
    let lost = cluster.leader().await;
    cluster.stop(lost).await;
    cluster.add(lost).await;
    let end = offline::replay(&*cluster.at(lost).store, &mut Journal::default());
    assert!(end.expect("readable").is_catching_up);
    cluster.at(lost).group.set_replica_count(2);
    cluster.write(2..3).await;
    cluster.check(&[0, 1, 2], &[]).await;
}
