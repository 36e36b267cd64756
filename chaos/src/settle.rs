//! After the faults: waits until the cluster is whole, writes go on, and all readers have come to rest.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use tokio::time::{Instant, sleep};

use crate::checker::{Moment, Read};
use crate::cluster::Cluster;
use crate::shell::print_note;
use crate::sql;
use crate::workload::{Shared, Workload};

/// Longest until all nodes answer and all shards are led.
const WHOLE_MAX: Duration = Duration::from_secs(90);
/// Longest until a write is acknowledged again.
const WRITES_MAX: Duration = Duration::from_secs(60);
/// Longest until every reader sees the same.
const QUIET_MAX: Duration = Duration::from_secs(90);
/// Longest until everything is in the lake.
const ARCHIVED_MAX: Duration = Duration::from_secs(120);
/// Longest until a deletion has trimmed a log past an absent subscriber.
const TRIMMED_MAX: Duration = Duration::from_secs(120);
const LOOK_AGAIN: Duration = Duration::from_millis(500);

/// Waits for `done`; what is not yet so, when it never comes.
pub(crate) async fn until(
    what: &str,
    most: Duration,
    mut done: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (begin, end) = (Instant::now(), Instant::now() + most);
    loop {
        match done().await {
            Ok(()) => {
                print_note(&format!(
                    "{what}, after {:.1} s",
                    begin.elapsed().as_secs_f64()
                ));
                return Ok(());
            }
            Err(why) if Instant::now() > end => {
                return Err(anyhow!("{what} not within {} s: {why}", most.as_secs()));
            }
            Err(_not_yet) => sleep(LOOK_AGAIN).await,
        }
    }
}

/// Whether all nodes respond and know each shard's leader, with this many voters.
///
/// # Errors
/// Which does not.
pub async fn whole(cluster: &Cluster, voters_min: usize) -> anyhow::Result<()> {
    until("the cluster is whole", WHOLE_MAX, async || {
        for (place, status) in cluster.statuses().await.iter().enumerate() {
            if !cluster.nodes[place].is_member() {
                continue;
            }
            let status = status
                .as_ref()
                .ok_or_else(|| anyhow!("node {place} does not answer"))?;
            let led = |shard: &&watershed_client::ShardStatus| {
                shard.leader_node > 0 && shard.voters.len() >= voters_min
            };
            if let Some(shard) = status.shards.iter().find(|shard| !led(shard)) {
                let (number, leader, voters) = (shard.shard, shard.leader_node, &shard.voters);
                return Err(anyhow!(
                    "node {place}: shard {number} is led by {leader}, voters {voters:?}"
                ));
            }
        }
        Ok(())
    })
    .await
}

/// Waits until every replica votes, and has the events that any had at the start of the wait.
pub(crate) async fn caught_up(cluster: &Cluster) -> anyhow::Result<()> {
    let mut wanted = None;
    until("all replicas have caught up", WHOLE_MAX, async || {
        let mut replicas = Vec::new();
        for (place, status) in cluster.statuses().await.into_iter().enumerate() {
            let status = status.ok_or_else(|| anyhow!("node {place} does not answer"))?;
            anyhow::ensure!(
                status.outages.is_empty(),
                "node {place}: {:?}",
                status.outages
            );
            replicas.extend(status.shards.into_iter().map(|shard| (place, shard)));
        }
        let wanted: &Vec<_> = wanted.get_or_insert_with(|| replicas.clone());
        for (place, replica) in &replicas {
            let mut peers = wanted.iter().filter(|(_, it)| it.shard == replica.shard);
            anyhow::ensure!(
                replica.leader_node > 0
                    && ["leader", "follower"].contains(&replica.role.as_str())
                    && replica.voters.len() == cluster.nodes.len()
                    && peers.all(|(_, peer)| peer.tail_seq <= replica.tail_seq),
                "node {place}: {replica:?}"
            );
        }
        Ok(())
    })
    .await
}

/// Each tenant gets an acknowledgement from now on; those that are spread write to every shard.
///
/// # Errors
/// Names the tenants without an acknowledgement.
pub async fn writable(shared: &Shared, workload: &mut Workload) -> anyhow::Result<()> {
    let since_us = shared.clock.us();
    until("writes are acknowledged again", WRITES_MAX, async || {
        let tenants = workload
            .subscribers()
            .iter()
            .map(|followed| followed.tenant());
        let waits: Vec<&str> = tenants
            .filter(|tenant| !shared.history.is_acknowledged_since(tenant, since_us))
            .collect();
        let waits = waits.join(", ");
        if waits.is_empty() || workload.senders() == 0 {
            Ok(())
        } else {
            Err(anyhow!("nothing of {waits}"))
        }
    })
    .await
}

/// Every node, the subscription and any live query have seen as many events, and that stays so.
///
/// # Errors
/// Lists the count of each reader.
pub async fn quiet(cluster: &Arc<Cluster>, workload: &Workload) -> anyhow::Result<()> {
    let mut before = Vec::new();
    until("readers agree", QUIET_MAX, async || {
        let mut now = Vec::new();
        for followed in workload.subscribers() {
            let mut counts = vec![followed.count()];
            counts.extend(followed.live_count());
            for endpoint in cluster.endpoints() {
                let count = sql::count(&endpoint, followed.tenant(), "").await;
                counts.push(count.map_err(|error| anyhow!("{endpoint}: {error:#}"))?);
            }
            now.push((followed.tenant().to_owned(), counts));
        }
        let agree = now
            .iter()
            .all(|(_, counts)| counts.iter().all(|count| count == &counts[0]));
        let is_still = now == before;
        before.clone_from(&now);
        if agree && is_still {
            Ok(())
        } else {
            Err(anyhow!("streams and nodes have seen {now:?}"))
        }
    })
    .await
}

/// No row is only hot.
///
/// # Errors
/// Gives the number of hot rows.
pub async fn archived(cluster: &Arc<Cluster>, tenants: &[String]) -> anyhow::Result<()> {
    until("all is in the lake", ARCHIVED_MAX, async || {
        for endpoint in cluster.endpoints() {
            for tenant in tenants {
                let hot = sql::count(&endpoint, tenant, "WHERE _tier = 'hot'").await;
                let hot = hot.map_err(|error| anyhow!("{endpoint}: {error:#}"))?;
                if hot > 0 {
                    return Err(anyhow!("{hot} rows of {tenant} are hot at {endpoint}"));
                }
            }
        }
        Ok(())
    })
    .await
}

/// Reads all events through each node.
///
/// # Errors
/// Names the node whose query failed.
pub async fn read_all(
    cluster: &Arc<Cluster>,
    tenants: &[String],
    from: &str,
) -> anyhow::Result<Vec<Read>> {
    let mut reads = Vec::new();
    for (place, endpoint) in cluster.endpoints().iter().enumerate() {
        for tenant in tenants {
            let reader = format!("node {place}, {from}");
            let rows = sql::read(endpoint, tenant)
                .await
                .map_err(|error| anyhow!("{reader}: {error:#}"))?;
            reads.push(Read {
                reader,
                tenant: tenant.clone(),
                moment: Moment::Final,
                rows,
            });
        }
    }
    Ok(reads)
}

/// Waits until a subscriber has resumed from the lake. Only a deletion trims the logs so early,
/// and on a busy machine none may get that far while the faults last.
pub(crate) async fn resumed_from_lake(workload: &Workload) -> anyhow::Result<()> {
    until(
        "a subscriber resumes from the lake",
        TRIMMED_MAX,
        async || {
            let mut subscribers = workload.subscribers().iter();
            anyhow::ensure!(
                subscribers.any(|followed| followed.resumed_from_lake() > 0),
                "no log was trimmed past an absent subscriber"
            );
            Ok(())
        },
    )
    .await
}
