//! Carries out a plan of faults, and undoes each when its time is over.

mod damage;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::Cluster;
use crate::damage::When;
use crate::fault::{Fault, Kind, Target};
use crate::history::Clock;
use crate::settle;
use crate::shell::print_note;
use crate::silence::{Episode, FAILOVER_MAX, OPERATION_MAX};

/// Longest a node may take to end after SIGTERM; the product's drain timeouts are shorter.
const DRAIN_MAX: Duration = Duration::from_secs(60);
/// Longest a node may take to be ready again in a rolling restart.
const READY_MAX: Duration = Duration::from_secs(30);

/// The faults as they happened.
#[derive(Debug, Default)]
pub struct Outcome {
    /// One for each fault that was carried out.
    pub episodes: Vec<Episode>,
    /// The number of files that were damaged.
    pub files_damaged: usize,
    /// The reason why the rest of the plan was left out.
    pub problem: Option<anyhow::Error>,
}

/// Does all faults, each at its time; they may overlap. Damage overlaps nothing: it waits until all
/// replicas have caught up, and the rest of the plan waits until they have again.
///
/// # Errors
/// When one cannot be done at all.
pub async fn run(cluster: &Arc<Cluster>, plan: &[Fault], clock: Clock) -> anyhow::Result<Outcome> {
    let (mut began, mut outcome) = (Instant::now(), Outcome::default());
    for faults in plan.chunk_by(|one, next| one.damage.is_none() && next.damage.is_none()) {
        let is_damage = faults[0].damage.is_some();
        if is_damage && let Err(problem) = settle::caught_up(cluster).await {
            outcome.problem = Some(problem.context("before damage"));
            break;
        }
        began += began
            .elapsed()
            .saturating_sub(Duration::from_millis(faults[0].at_ms));
        let all = faults.iter().map(|fault| async move {
            sleep_until(began + Duration::from_millis(fault.at_ms)).await;
            carry_out(cluster, fault, clock).await
        });
        for (episode, files) in futures::future::try_join_all(all).await? {
            outcome.episodes.push(episode);
            outcome.files_damaged += files;
        }
        if is_damage && let Err(problem) = settle::caught_up(cluster).await {
            outcome.problem = Some(problem.context(faults[0].to_string()));
            break;
        }
    }
    Ok(outcome)
}

/// Also returns the number of files that it has damaged.
async fn carry_out(
    cluster: &Cluster,
    fault: &Fault,
    clock: Clock,
) -> anyhow::Result<(Episode, usize)> {
    let places = resolve(cluster, fault.target).await;
    print_note(&format!("{fault}: {places:?}"));
    let (began_us, lasts) = (clock.us(), Duration::from_millis(fault.lasts_ms));
    begin(cluster, fault, &places).await?;
    let mut files = 0;
    if let Some(damage) = &fault.damage {
        files = damage::inflict(cluster, places[0], damage, lasts).await?;
    } else if !matches!(fault.kind, Kind::Restart | Kind::Committer) {
        // The length is part of the plan; there is no condition to wait for.
        sleep(lasts).await;
    }
    end(cluster, fault, &places)?;
    print_note(&format!("over: {} {}", fault.kind.name(), fault.target));
    for place in places {
        recovered(cluster, place).await;
    }
    // The node that lost its disk remains a silent voter.
    let ended_us = if fault.kind == Kind::Wipe {
        u64::MAX
    } else {
        clock.us()
    };
    let episode = Episode {
        name: fault.kind.name(),
        during_us: began_us..ended_us,
        limit: limit(fault, cluster.nodes.len()),
    };
    Ok((episode, files))
}

/// The nodes that a fault hits now. Node 0 if the target is not found, so that no fault is skipped.
async fn resolve(cluster: &Cluster, target: Target) -> Vec<usize> {
    match target {
        Target::All => (0..cluster.nodes.len()).collect(),
        Target::Place(place) => vec![place],
        Target::Leader(shard) => vec![leader(cluster, shard).await.unwrap_or_default()],
        Target::Committer => vec![committer(cluster).await.unwrap_or_default()],
        Target::Follower(shard) => {
            let leader = leader(cluster, shard).await.unwrap_or_default();
            vec![(leader + 1) % cluster.nodes.len()]
        }
    }
}

/// As the one sees it whose term is the newest.
async fn leader(cluster: &Cluster, shard: u32) -> Option<usize> {
    let statuses = cluster.statuses().await;
    let shards = statuses.iter().flatten().flat_map(|status| &status.shards);
    let known = shards.filter(|status| status.shard == shard && status.leader_node > 0);
    cluster.place_of(known.max_by_key(|status| status.term)?.leader_node)
}

/// As most see it.
async fn committer(cluster: &Cluster) -> Option<usize> {
    let statuses = cluster.statuses().await;
    let named: Vec<u64> = statuses
        .iter()
        .flatten()
        .map(|status| status.control_leader_node)
        .filter(|node| *node > 0)
        .collect();
    let votes = |node: &&u64| named.iter().filter(|other| other == node).count();
    cluster.place_of(*named.iter().max_by_key(votes)?)
}

/// Breaks what the fault breaks. A rolling restart is over when it returns, the committer's fault is in its fail points,
/// and damage has steps of its own.
async fn begin(cluster: &Cluster, fault: &Fault, places: &[usize]) -> anyhow::Result<()> {
    let mut nodes = places.iter().map(|place| &cluster.nodes[*place]);
    match fault.kind {
        Kind::Kill => nodes.try_for_each(|node| node.kill()),
        Kind::Power => nodes.try_for_each(|node| node.cut_power()),
        Kind::Wipe => nodes.try_for_each(|node| node.lose_disk()),
        Kind::Full => nodes.try_for_each(|node| node.fill_disk()),
        Kind::Stop => {
            nodes.for_each(|node| node.signal("STOP"));
            Ok(())
        }
        Kind::Partition | Kind::Oneway => {
            let mut ways = ways(cluster, fault, places).into_iter();
            ways.try_for_each(|(from, to)| {
                cluster.nodes[from].cut_way_to(cluster.nodes[to].address())
            })
        }
        Kind::Restart => rolling_restart(cluster, places).await,
        Kind::Clock => nodes.try_for_each(|node| node.move_clock(fault.offset_s.unwrap_or(0))),
        Kind::Committer | Kind::Damage => Ok(()),
    }
}

/// Takes it back.
fn end(cluster: &Cluster, fault: &Fault, places: &[usize]) -> anyhow::Result<()> {
    let mut nodes = places.iter().map(|place| &cluster.nodes[*place]);
    match fault.kind {
        Kind::Kill | Kind::Power | Kind::Wipe => nodes.try_for_each(|node| node.start()),
        Kind::Full => {
            nodes.for_each(|node| node.free_disk());
            Ok(())
        }
        Kind::Stop => {
            nodes.for_each(|node| node.signal("CONT"));
            Ok(())
        }
        Kind::Partition | Kind::Oneway => {
            let mut ways = ways(cluster, fault, places).into_iter();
            ways.try_for_each(|(from, to)| {
                cluster.nodes[from].mend_way_to(cluster.nodes[to].address())
            })
        }
        Kind::Clock => nodes.try_for_each(|node| node.move_clock(0)),
        Kind::Restart | Kind::Committer | Kind::Damage => Ok(()),
    }
}

/// Ways from a node to another on which nothing arrives.
fn ways(cluster: &Cluster, fault: &Fault, places: &[usize]) -> Vec<(usize, usize)> {
    let cut: BTreeSet<usize> = places.iter().copied().collect();
    let others: Vec<usize> = (0..cluster.nodes.len())
        .filter(|place| !cut.contains(place))
        .collect();
    let is_deaf = fault.kind == Kind::Partition || !fault.is_mute;
    let is_mute = fault.kind == Kind::Partition || fault.is_mute;
    let pairs = cut
        .iter()
        .flat_map(|place| others.iter().map(|other| (*place, *other)));
    pairs
        .flat_map(|(place, other)| [(is_mute, (place, other)), (is_deaf, (other, place))])
        .filter(|(is, _)| *is)
        .map(|(_, way)| way)
        .collect()
}

/// One after the other, each when the one before is ready again.
async fn rolling_restart(cluster: &Cluster, places: &[usize]) -> anyhow::Result<()> {
    for place in places {
        let began = Instant::now();
        let was_well = cluster.nodes[*place].terminate(DRAIN_MAX).await?;
        print_note(&format!(
            "node {place}: ended {} after {:.1} s",
            if was_well { "well" } else { "badly" },
            began.elapsed().as_secs_f64()
        ));
        cluster.nodes[*place].start()?;
        recovered(cluster, *place).await;
    }
    Ok(())
}

/// Waits until a node is in contact with the leaders of all its shards.
async fn recovered(cluster: &Cluster, place: usize) {
    let works = async || {
        let status = cluster.status(place).await.context("no answer")?;
        anyhow::ensure!(
            status.outages.is_empty() && status.shards.iter().all(|shard| shard.leader_node > 0),
            "no leader"
        );
        Ok(())
    };
    if let Err(late) = settle::until(&format!("node {place} works"), READY_MAX, works).await {
        print_note(&late.to_string());
    }
}

/// The longest acceptable silence during a fault; `None` if it leaves no quorum.
fn limit(fault: &Fault, nodes: usize) -> Option<Duration> {
    match (fault.kind, fault.target) {
        _ if nodes < 3 => None,
        _ if fault.damage.is_some_and(|it| it.when == When::OthersLag) => None,
        (Kind::Restart, _) => Some(OPERATION_MAX),
        (_, Target::All) => None,
        (Kind::Stop | Kind::Partition | Kind::Oneway, _) => Some(FAILOVER_MAX),
        // A leader without disk space refuses writes.
        (Kind::Full, _) => Some(OPERATION_MAX + Duration::from_millis(fault.lasts_ms)),
        _ => Some(OPERATION_MAX),
    }
}
