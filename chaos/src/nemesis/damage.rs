//! Carries out the fault `damage`.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::{Cluster, Node};
use crate::damage::{Damage, When};
use crate::shell::print_note;

/// The time that the damaged and the lagging node get to elect leaders without the intact one.
const WITHOUT_INTACT_MAX: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// Damages the node at `place`, and starts all nodes again. Returns the number of damaged files.
pub(super) async fn inflict(
    cluster: &Cluster,
    place: usize,
    damage: &Damage,
    lasts: Duration,
) -> anyhow::Result<usize> {
    let node = |offset: usize| &*cluster.nodes[(place + offset) % cluster.nodes.len()];
    let (damaged, lagging, intact) = (node(0), node(1), node(2));
    if damage.when == When::OthersLag {
        lagging.kill()?;
        sleep(lasts).await;
        intact.kill()?;
    }
    if damage.when != When::Running {
        damaged.kill()?;
    }
    let files = damaged.damage(damage)?;
    print_note(&format!("node {place}: hit {files:?}"));
    if damage.when == When::OthersLag {
        [damaged, lagging].into_iter().try_for_each(Node::start)?;
        if timeout(WITHOUT_INTACT_MAX, all_led(cluster, place))
            .await
            .is_ok()
        {
            print_note("all shards are led without the intact node");
        }
        intact.start()?;
    } else {
        sleep(lasts).await;
        // A running node may not have read the damage. It must not stay hidden until the next one.
        damaged.kill()?;
        damaged.start()?;
    }
    Ok(files.len())
}

async fn all_led(cluster: &Cluster, place: usize) {
    loop {
        let shards = cluster.status(place).await.unwrap_or_default().shards;
        if !shards.is_empty() && shards.iter().all(|shard| shard.leader_node > 0) {
            return;
        }
        sleep(LOOK_AGAIN).await;
    }
}
