//! Finds the nodes' reports of damage, which are false alarms in a run that damages nothing.

use std::process::Command;

use anyhow::Context as _;

use crate::cluster::{Cluster, Node};

const METRIC: &str = "watershed_hot_damage_total";
const WORD: &str = "damaged";

/// The lines of logs and metrics that report damage. The logs cover the processes that have ended.
pub(crate) fn of_damage(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let mut alarms = Vec::new();
    for (place, node) in cluster.nodes.iter().enumerate() {
        let log = node.log();
        let metrics = if node.is_member() {
            metrics(node)?
        } else {
            String::new()
        };
        alarms.extend(reports(&log, &metrics).map(|line| format!("node {place}: {line}")));
    }
    Ok(alarms)
}

/// Empty for a node that does not answer, which other checks report.
fn metrics(node: &Node) -> anyhow::Result<String> {
    let output = Command::new("curl")
        .args(["--silent", "--noproxy", "*", "--max-time", "10"])
        .arg(format!("http://{}:4318/metrics", node.address()))
        .output()
        .context("curl")?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn reports<'a>(log: &'a str, metrics: &'a str) -> impl Iterator<Item = &'a str> {
    let counted = |line: &&str| line.starts_with(METRIC) && !line.ends_with(" 0");
    let logged = log.lines().filter(|line| line.contains(WORD));
    logged.chain(metrics.lines().filter(counted))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_log_lines_and_counters_above_zero() {
        let log = "INFO started\nWARN shard-0.db is damaged";
        let metrics = "# HELP watershed_hot_damage_total Damaged files.
watershed_hot_damage_total{log=\"control\"} 0
watershed_hot_damage_total{log=\"0\"} 10
watershed_panics_total 1";
        assert_eq!(
            Vec::from_iter(reports(log, metrics)),
            [
                "WARN shard-0.db is damaged",
                "watershed_hot_damage_total{log=\"0\"} 10"
            ]
        );
    }
}
