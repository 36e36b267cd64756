//! Spreads the merges of a round over the nodes of a cluster.
//!
//! A worker only writes a file that no snapshot names. The committer checks its rows and commits it,
//! so a worker that fails or dies leaves at most an orphan, and its files wait for the next round.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use iceberg::spec::DataFile;
use iceberg::table::Table;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout_at;
use watershed_schema::NodeId;
use watershed_schema::proto::PeerMerge;

use super::files::Written;
use super::pick::Group;
use super::{CompactionLimits, merge};
use crate::{EventTable, LakeError};

/// Opening a file costs about as much as merging this many bytes.
const FILE_COST_BYTES: u64 = 64 << 10;
/// The time for which a node gets no work after a failure, because commits wait for each attempt.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60);

/// The way to the other nodes.
#[async_trait]
pub trait Mergers: Send + Sync {
    /// The other nodes that answer now.
    fn nodes(&self) -> Vec<NodeId>;

    /// The time that a node has for all its merges of a round.
    fn time_limit(&self) -> Duration;

    /// Runs [`crate::Lake::merge`] on a node.
    ///
    /// # Errors
    /// The reason, for the log.
    async fn merge(&self, node: NodeId, job: PeerMerge) -> Result<String, String>;
}

/// The nodes that merge for a committer. The default has only that node itself.
#[derive(Default)]
pub struct Workers {
    others: Option<Arc<dyn Mergers>>,
    history: Mutex<History>,
}

/// Another node, or none for this one.
pub(super) type Worker = Option<NodeId>;

#[derive(Default)]
struct History {
    /// The work that each node has had beyond the least loaded one. It evens out small rounds.
    ahead: BTreeMap<Worker, u64>,
    failed_at: BTreeMap<NodeId, Instant>,
}

/// The merges that succeeded.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) files: Vec<(Group, Option<DataFile>)>,
    /// Of the merges on this node.
    pub(super) decoded_bytes_peak: usize,
}

impl History {
    /// Gives each group, largest first, to the node with the least work. `lead_max` bounds what
    /// earlier rounds count, so that a new node does not get a whole round.
    fn assign(
        &mut self,
        mut groups: Vec<Group>,
        nodes: &[Worker],
        lead_max: u64,
    ) -> BTreeMap<Worker, Vec<Group>> {
        let cost = |group: &Group| group.bytes() + group.files.len() as u64 * FILE_COST_BYTES;
        let ahead = |node: &Worker| (*node, self.ahead.get(node).copied().unwrap_or(0));
        let mut loads = BTreeMap::from_iter(nodes.iter().map(ahead));
        let mut shares = BTreeMap::<Worker, Vec<Group>>::new();
        groups.sort_by_key(|group| Reverse(cost(group)));
        for group in groups {
            let least = loads.iter_mut().min_by_key(|(_, load)| **load);
            let (node, load) = least.expect("invariant: this node is a worker");
            *load += cost(&group);
            shares.entry(*node).or_default().push(group);
        }
        let least = loads.values().copied().min().unwrap_or(0);
        let lead = |(node, load): (Worker, u64)| (node, (load - least).min(lead_max));
        self.ahead = loads.into_iter().map(lead).collect();
        shares
    }
}

impl Workers {
    /// This node and `others`.
    #[must_use]
    pub fn new(others: Arc<dyn Mergers>) -> Self {
        Self {
            others: Some(others),
            history: Mutex::default(),
        }
    }

    /// The nodes for the next round, this one first.
    pub(super) fn available(&self) -> Vec<Worker> {
        let others = self.others.iter().flat_map(|others| others.nodes());
        let mut history = self.history.lock();
        history
            .failed_at
            .retain(|_, at| at.elapsed() < PAUSE_AFTER_FAILURE);
        let others = others.filter(|node| !history.failed_at.contains_key(node));
        std::iter::once(None).chain(others.map(Some)).collect()
    }

    /// Merges the groups on `nodes`. Only a failure on this node is an error.
    pub(super) async fn merge(
        &self,
        round: &Round<'_>,
        groups: Vec<Group>,
        nodes: &[Worker],
    ) -> Result<Merged, LakeError> {
        let mut shares = (self.history.lock()).assign(groups, nodes, round.limits.target_bytes);
        let own = shares.remove(&None).unwrap_or_default();
        // Tasks of their own, because a merge keeps this thread busy.
        let mut elsewhere = JoinSet::new();
        for (node, groups) in shares {
            if let Some((node, others)) = node.zip(self.others.clone()) {
                let jobs = groups
                    .into_iter()
                    .map(|group| (merge::job(round.of, round.table, &group), group));
                elsewhere.spawn(in_turn(others, node, jobs.collect()));
            }
        }
        let mut merged = Merged::default();
        for group in own {
            let done = merge::rewrite(round.table, &group, round.limits, round.written).await?;
            merge::count(&group);
            let peak = done.as_ref().map_or(0, |done| done.decoded_bytes_peak);
            merged.decoded_bytes_peak = merged.decoded_bytes_peak.max(peak);
            merged.files.push((group, done.map(|done| done.file)));
        }
        for (node, results) in elsewhere.join_all().await {
            for (group, result) in results {
                let read = |json: String| merge::read_result(round.table, &group, &json);
                match result.and_then(|json| read(json).map_err(|error| error.to_string())) {
                    Ok(file) => {
                        if let Some(file) = &file {
                            round.written.noted(file.file_path().to_owned());
                        }
                        merged.files.push((group, file));
                    }
                    Err(error) => self.note_failure(node, &error),
                }
            }
        }
        Ok(merged)
    }

    fn note_failure(&self, node: NodeId, error: &str) {
        metrics::counter!("watershed_compaction_worker_failures_total").increment(1);
        tracing::info!(%node, error, "a node did not merge its files, other nodes will");
        self.history.lock().failed_at.insert(node, Instant::now());
    }
}

/// The context of a round's merges.
pub(super) struct Round<'a> {
    pub(super) of: &'a EventTable,
    pub(super) table: &'a Table,
    pub(super) limits: &'a CompactionLimits,
    pub(super) written: &'a Written,
}

/// Runs jobs on a node, up to the first that fails.
async fn in_turn(
    others: Arc<dyn Mergers>,
    node: NodeId,
    jobs: Vec<(PeerMerge, Group)>,
) -> (NodeId, Vec<(Group, Result<String, String>)>) {
    let (end, mut results) = (Instant::now() + others.time_limit(), Vec::new());
    for (job, group) in jobs {
        let result = timeout_at(end.into(), others.merge(node, job)).await;
        let result = result.unwrap_or_else(|_elapsed| Err("it took too long".to_owned()));
        let has_failed = result.is_err();
        results.push((group, result));
        if has_failed {
            break;
        }
    }
    (node, results)
}
