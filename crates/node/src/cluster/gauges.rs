//! Metrics of the cluster, the disk and the certificates, computed at each scrape.

use std::path::PathBuf;

use metrics::gauge;
use watershed_actors::{GroupHealth, Health};
use watershed_schema::proto::NodeState;

use super::presence::Presence;
use crate::Config;

/// The sources of the gauges.
pub(crate) struct Gauges {
    presence: Presence,
    data_dir: PathBuf,
    certificates: [(&'static str, PathBuf); 3],
}

impl Gauges {
    pub(crate) fn new(config: &Config, presence: Presence) -> Self {
        Self {
            presence,
            data_dir: config.data_dir.clone(),
            certificates: [
                ("server", config.tls_cert_file.clone()),
                ("cluster", config.cluster_tls_cert_file.clone()),
                ("cluster_ca", config.cluster_tls_ca_file.clone()),
            ],
        }
    }

    pub(crate) fn update(&self, is_ready: bool) {
        gauge!("watershed_ready").set(u8::from(is_ready));
        gauge!("watershed_cluster_previous_secret_sessions")
            .set(self.presence.sessions_with_previous_secret() as f64);
        if let Ok(disk) = rustix::fs::statvfs(&self.data_dir) {
            gauge!("watershed_disk_free_bytes").set(disk.f_bavail as f64 * disk.f_frsize as f64);
            gauge!("watershed_disk_size_bytes").set(disk.f_blocks as f64 * disk.f_frsize as f64);
        }
        for (name, file) in &self.certificates {
            if !file.as_os_str().is_empty() {
                // An unreadable file counts as expired: new connections fail in both cases.
                let expiry = watershed_peer::certificate_expiry(file).unwrap_or(0);
                gauge!("watershed_certificate_expiry_timestamp_seconds", "certificate" => *name)
                    .set(expiry as f64);
            }
        }
        if let Some(health) = self.presence.health() {
            nodes(&health);
            for group in &health.groups {
                replicas(&health, group);
            }
        }
    }
}

fn nodes(health: &Health) {
    for (name, state) in [
        ("active", NodeState::Active),
        ("draining", NodeState::Draining),
        ("removed", NodeState::Removed),
    ] {
        let count = health
            .view
            .nodes
            .values()
            .filter(|node| node.state == state)
            .count();
        gauge!("watershed_cluster_nodes", "state" => name).set(count as f64);
    }
    gauge!("watershed_cluster_nodes_unreachable").set(health.unreachable.len() as f64);
    gauge!("watershed_hot_damaged_replicas").set(health.damage.len() as f64);
    let stalls = health
        .groups
        .iter()
        .filter_map(|group| Some(group.replica.as_ref()?.stalled_for));
    gauge!("watershed_disk_stalled_seconds").set(stalls.max().unwrap_or_default());
}

fn replicas(health: &Health, group: &GroupHealth) {
    let replica = group.replica.as_ref();
    let Some(shard) = group.id.shard() else {
        let leader = replica.and_then(|replica| replica.leader);
        gauge!("watershed_control_has_quorum").set(u8::from(group.has_quorum()));
        gauge!("watershed_control_leader").set(leader.map_or(0, |node| node.0) as f64);
        return;
    };
    let labels = [("shard", shard.to_string())];
    let lag = replica.and_then(|replica| replica.lag.values().max().copied());
    gauge!("watershed_shard_has_quorum", &labels).set(u8::from(group.has_quorum()));
    gauge!("watershed_shard_has_leader", &labels).set(u8::from(group.has_leader()));
    gauge!("watershed_shard_replicas_missing", &labels).set(health.replicas_missing(group) as f64);
    gauge!("watershed_shard_replica_lag_entries", &labels).set(lag.unwrap_or(0) as f64);
}
