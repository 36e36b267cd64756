//! Random cuts, restarts, silent disks, purges and hand-overs; then the checker.

use std::time::Duration;

use fastrand::Rng;
use tokio::time::timeout;
use watershed_schema::Lsn;

use super::cluster::{Cluster, node};
use super::net::Weather;
use crate::group::GroupError;

const SEEDS: u64 = 12;
const STEPS: u64 = 40;
const NODES: u64 = 3;

/// The responses that the client received.
#[derive(Default)]
struct Outcomes {
    next: u64,
    acknowledged: Vec<u64>,
    refused: Vec<u64>,
}

impl Outcomes {
    /// Proposes at every node at once, like a client that does not know the leader.
    async fn burst(&mut self, cluster: &Cluster, entries: u64) {
        let numbers = self.next..self.next + entries * NODES;
        self.next = numbers.end;
        let exchange = |number: u64| {
            timeout(
                Duration::from_secs(2),
                cluster.propose(node(number % NODES + 1), number),
            )
        };
        let outcomes = futures::future::join_all(numbers.clone().map(exchange)).await;
        for (number, outcome) in numbers.zip(outcomes) {
            match outcome {
                Ok(Ok(_)) => self.acknowledged.push(number),
                Ok(Err(GroupError::NotLeader { .. })) => self.refused.push(number),
                Ok(Err(_)) | Err(_) => {}
            }
        }
    }
}

async fn disturb(cluster: &mut Cluster, dice: &mut Rng) {
    let (one, other) = (node(dice.u64(..NODES) + 1), node(dice.u64(..NODES) + 1));
    match dice.u64(..10) {
        0 => cluster.isolate(one),
        1 | 2 => cluster.net.cut(one, other),
        3 => cluster.net.heal(),
        4 | 5 => cluster.restart(one).await,
        6 => cluster.at(one).store.fall_silent(),
        7 => cluster.at(one).store.speak(),
        8 => {
            let point = cluster
                .at(one)
                .group
                .status()
                .applied
                .map_or(0, |applied| applied.0.saturating_sub(dice.u64(..20)));
            let purge = cluster.at(one).group.purge_upto(Lsn(point));
            drop(timeout(Duration::from_secs(1), purge).await);
        }
        _ => drop(
            timeout(
                Duration::from_secs(1),
                cluster.at(one).group.transfer_leader(other),
            )
            .await,
        ),
    }
}

async fn storm(seed: u64) -> usize {
    let (mut cluster, mut dice, mut reported) = (
        Cluster::start(NODES).await,
        Rng::with_seed(seed),
        Outcomes::default(),
    );
    for _ in 0..STEPS {
        let bad = Weather {
            lost: dice.u64(..3),
            repeated: dice.u64(..5),
            delay_ms_max: dice.u64(..30),
        };
        cluster.net.set_weather(bad, dice.u64(..u64::MAX));
        disturb(&mut cluster, &mut dice).await;
        reported.burst(&cluster, 1 + dice.u64(..8)).await;
        // The length of this phase, on the paused clock.
        tokio::time::sleep(Duration::from_millis(dice.u64(..1500))).await;
    }
    cluster.net.heal();
    cluster.net.set_weather(Weather::default(), 0);
    cluster.nodes.values().for_each(|node| node.store.speak());
    reported.burst(&cluster, 1).await;
    cluster
        .check(&reported.acknowledged, &reported.refused)
        .await;
    for number in 1..=NODES {
        cluster.stop(node(number)).await;
    }
    reported.acknowledged.len()
}

mod long {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn every_acknowledged_entry_is_applied_once_and_in_one_order_everywhere() {
        let mut acknowledged = 0;
        for seed in 0..SEEDS {
            println!("seed {seed}");
            acknowledged += Box::pin(storm(seed)).await;
        }
        assert!(
            acknowledged > 300,
            "only {acknowledged} entries were acknowledged: the storm is too strong to test anything"
        );
    }
}
