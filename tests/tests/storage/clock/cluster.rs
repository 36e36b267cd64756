//! The nodes of a cluster compare their clocks.

use std::path::Path;

use watershed_tests::cluster::Cluster;
use watershed_tests::released;

use super::*;

const OFFSET: &str = "TEST_CLOCK_OFFSET";
const OF_TODAY: &str =
    "events WHERE ingested_at BETWEEN now() - INTERVAL '1 day' AND now() + INTERVAL '1 day'";

/// Three nodes of a program, each with a clock of its own.
async fn three(program: &Path, dir: &Path) -> (Cluster, [Clock; 3]) {
    let clocks = [(); 3].map(|()| Clock::new().unwrap());
    let offsets = clocks.each_ref().map(|clock| with(clock, &[])[1].1);
    let environment = with(&clocks[0], &RETENTION);
    let cluster = Cluster::start_program(program, dir, OFFSET, &offsets, &environment);
    cluster.settled(0).await;
    (cluster, clocks)
}

async fn committer(cluster: &Cluster) -> usize {
    for place in 0..3 {
        let status = cluster.node(place).client().await.status().await.unwrap();
        if status.node == status.control_leader_node {
            return place;
        }
    }
    0
}

#[tokio::test(flavor = "multi_thread")]
async fn one_wrong_clock_is_reported_and_outvoted_and_a_common_jump_is_held() {
    let dir = tempfile::tempdir().unwrap();
    let (cluster, clocks) = three(&watershed_tests::binary(), dir.path()).await;
    let nodes = [0, 1, 2].map(|place| cluster.node(place));
    track_and_archive(nodes[0], 0..10).await;
    let leader = committer(&cluster).await;
    let follower = (leader + 1) % 3;
    for (first, wrong, offset, span) in [
        (10, leader, YEAR, "365 days"),
        (20, leader, -YEAR, "365 days"),
        (30, follower, 5 * MINUTE, "5 minutes"),
    ] {
        clocks[wrong].set_offset_seconds(offset).unwrap();
        for node in nodes {
            until_readyz(node, span).await;
        }
        assert_contains(&nodes[follower].cli(&["cluster", "status"]).0, span);
        assert_held(nodes[follower], span).await;
        until_readyz(nodes[wrong], &format!(" and {span}")).await;
        track_and_archive(nodes[wrong], first..first + 10).await;
        assert_dated_right(nodes[follower], "").await;
        clocks[wrong].set_offset_seconds(0).unwrap();
        for node in nodes {
            until_trusted(node).await;
        }
    }
    maintain(nodes[0]).await;
    assert_eq!(count(nodes[0], OF_TODAY).await, 40);

    for clock in &clocks {
        clock.set_offset_seconds(YEAR).unwrap();
    }
    for node in nodes {
        until_readyz(node, "has jumped 365 days ahead").await;
    }
    assert_held(nodes[0], "has jumped").await;
    assert_eq!(count(nodes[0], "events").await, 40);
    confirm(0, nodes[follower], &with(&clocks[0], &[]));
    until_count(nodes[0], "events", 0).await;
}

/// An event that a node takes for one from the future gets its arrival time, by which retention deletes it.
#[tokio::test(flavor = "multi_thread")]
async fn clock_that_goes_back_dates_nothing_while_a_third_node_is_down() {
    let dir = tempfile::tempdir().unwrap();
    let (mut cluster, clocks) = three(&watershed_tests::binary(), dir.path()).await;
    clocks[2].set_offset_seconds(5 * MINUTE).unwrap();
    until_readyz(cluster.node(0), "5 minutes").await;
    cluster.kill(2);
    // The doubt ends with the first comparison without that node.
    until_trusted(cluster.node(0)).await;
    clocks[0].set_offset_seconds(-YEAR).unwrap();
    track(cluster.node(0), 0..10).await;
    until_readyz(cluster.node(1), "365 days").await;
    track(cluster.node(0), 10..20).await;
    cluster.kill(0);
    cluster.start_these(&[0]);
    track(cluster.node(0), 20..30).await;
    clocks[0].set_offset_seconds(0).unwrap();
    until_trusted(cluster.node(1)).await;
    assert_eq!(count(cluster.node(1), OF_TODAY).await, 30);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_of_a_release_without_times_raise_no_doubt() {
    let dir = tempfile::tempdir().unwrap();
    let release = released::binary("0866123", dir.path().join("release"));
    let (mut cluster, clocks) = three(&release, dir.path()).await;
    track_and_archive(cluster.node(0), 0..10).await;
    cluster.set_program(&watershed_tests::binary());
    for (place, clock) in clocks.iter().enumerate() {
        cluster.end(place);
        cluster.start_again();
        cluster.settled(place).await;
        maintain(cluster.node(place)).await;
        assert_eq!(cluster.metric(IN_DOUBT), 0.0);
        // A small step shows only beside another node that reports its time.
        let (offset, reason) = match place {
            0 => (DAY, "has jumped 24 hours ahead"),
            _ => (5 * MINUTE, "5 minutes behind node"),
        };
        clock.set_offset_seconds(offset).unwrap();
        until_readyz(cluster.node(0), reason).await;
        clock.set_offset_seconds(0).unwrap();
        until("all trust their clocks", async || {
            cluster.metric(IN_DOUBT) == 0.0
        })
        .await;
    }
    assert_eq!(count(cluster.node(0), "events").await, 10);
}
