//! A node from ready to stopped: the watch over its health, and its shutdown.
//!
//! Everything acknowledged is in the replicated log, so each step of the shutdown may be cut short.

use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use watershed_actors::Node;
use watershed_streams::Streams;

use crate::cluster::Presence;
use crate::cluster::monitor::Monitor;
use crate::listen::Server;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
const QUORUM_CHECK: Duration = Duration::from_millis(250);
/// Longest wait of a cluster's member for its actors, such as for a commit in progress.
const MEMBER_STOP_DEADLINE: Duration = Duration::from_secs(1);
const RESIGN_DEADLINE: Duration = Duration::from_secs(2);

/// Keeps the log and the gRPC health service up to date, until the future is dropped.
pub(super) async fn watch(node: &Node, reporter: &HealthReporter) -> Infallible {
    let (mut monitor, mut was_ready) = (Monitor::default(), None);
    loop {
        let health = node.operator().health();
        monitor.observe(&health);
        let is_ready = health.is_ready();
        if was_ready.replace(is_ready) != Some(is_ready) {
            report(reporter, is_ready).await;
        }
        sleep(WATCH_INTERVAL).await;
    }
}

/// Sets the status of the gRPC health service.
pub(super) async fn report(reporter: &HealthReporter, is_ready: bool) {
    let status = if is_ready {
        ServingStatus::Serving
    } else {
        ServingStatus::NotServing
    };
    watershed_protocols::set_health(reporter, status).await;
}

/// Sends the clients of streams elsewhere while this node is cut off, until the future is dropped.
pub(super) async fn watch_contact(node: &Node, streams: &Streams) -> Infallible {
    loop {
        sleep(QUORUM_CHECK).await;
        streams.set_cut_off(node.operator().is_cut_off());
    }
}

/// Returns when this node was removed from the cluster, after recording that in its folder.
pub(super) async fn removed(node: &Node, presence: &Presence, folder: &Path) -> anyhow::Result<()> {
    tokio::select! {
        () = node.operator().removed() => {}
        () = presence.removed() => {}
    }
    let explanation = watershed_storage::identity::mark_removed(folder)?;
    tracing::warn!("{explanation}");
    Ok(())
}

/// Hands leadership over, finishes requests and their `records`, archives if `flush` is set, and stops the actors, all
/// within `drain_timeout`.
pub(super) async fn shut_down(
    node: &Node,
    server: Server,
    records: impl Future<Output = ()>,
    drain_timeout: Duration,
    flush: bool,
) {
    let began = Instant::now();
    let after = |share: f64| began + drain_timeout.mul_f64(share);
    let resign_end = after(0.25).min(began + RESIGN_DEADLINE);
    with_quorum(node, resign_end, node.operator().resign()).await;
    server.stop(after(0.7) - Instant::now()).await;
    with_quorum(node, after(0.8), records).await;
    // In a cluster, the new leaders continue the archiving.
    let is_alone = node
        .operator()
        .health()
        .groups
        .iter()
        .all(|group| group.voters.len() == 1);
    if flush && is_alone && with_quorum(node, after(0.85), node.flush()).await.is_none() {
        tracing::info!("events that are not archived yet stay in the log");
    }
    let stop_end = if is_alone {
        after(0.9)
    } else {
        after(0.9).min(Instant::now() + MEMBER_STOP_DEADLINE)
    };
    with_quorum(node, stop_end, node.stop()).await;
    tracing::info!("stopped");
}

/// Runs `work` until `end`, or until a quorum is lost: it could not complete then.
async fn with_quorum<T>(node: &Node, end: Instant, work: impl Future<Output = T>) -> Option<T> {
    let lost = async {
        sleep(QUORUM_CHECK).await;
        while node.operator().health().has_quorum() {
            sleep(QUORUM_CHECK).await;
        }
    };
    tokio::select! {
        done = timeout_at(end, work) => done.ok(),
        () = lost => None,
    }
}
