//! Spreads the tasks of a round over the nodes of a cluster.
//!
//! A worker only writes a file that no snapshot names. The committer checks its rows and commits it,
//! so a worker that fails or dies leaves at most an orphan, and its files wait for the next round.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use iceberg::spec::DataFile;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use watershed_schema::NodeId;
use watershed_schema::proto::PeerMerge;

use super::merge::{Merger, Task};
use super::remote;
use crate::LakeError;

/// The time for which a node gets no work after a failure, because a round waits for each attempt.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(60);

/// The way to the other nodes.
#[async_trait]
pub trait Mergers: Send + Sync {
    /// The other nodes that answer now.
    fn nodes(&self) -> Vec<NodeId>;

    /// Runs [`crate::Lake::merge`] on a node, for a limited time.
    ///
    /// # Errors
    /// The reason, for the log.
    async fn merge(&self, node: NodeId, job: PeerMerge) -> Result<BTreeMap<u32, String>, String>;
}

/// The nodes that merge for a committer. The default has only that node itself.
#[derive(Default)]
pub struct Workers {
    others: Option<Arc<dyn Mergers>>,
    history: Mutex<History>,
}

/// Another node, or none for this one.
pub(crate) type Worker = Option<NodeId>;

#[derive(Default)]
struct History {
    /// The work that each node has had beyond the least loaded one. It evens out small rounds.
    ahead: BTreeMap<Worker, u64>,
    failed_at: BTreeMap<NodeId, Instant>,
}

/// The merges that succeeded.
#[derive(Default)]
pub(crate) struct Merged {
    pub(crate) files: Vec<(Task, Option<DataFile>)>,
    /// Of the merges on this node.
    pub(super) decoded_bytes_peak: usize,
}

impl History {
    /// Gives each task, largest first, to the node with the least work. `lead_max` bounds what
    /// earlier rounds count, so that a new node does not get a whole round.
    fn assign(
        &mut self,
        mut tasks: Vec<Task>,
        nodes: &[Worker],
        lead_max: u64,
    ) -> BTreeMap<Worker, Vec<Task>> {
        let ahead = |node: &Worker| (*node, self.ahead.get(node).copied().unwrap_or(0));
        let mut loads = BTreeMap::from_iter(nodes.iter().map(ahead));
        let mut shares = BTreeMap::<Worker, Vec<Task>>::new();
        tasks.sort_by_key(|task| Reverse(task.cost_bytes()));
        for task in tasks {
            let is_portable = remote::encode(&task).is_some();
            let able = loads
                .iter_mut()
                .filter(|(node, _)| is_portable || node.is_none());
            let least = able.min_by_key(|(_, load)| **load);
            let (node, load) = least.expect("invariant: this node is a worker");
            *load += task.cost_bytes();
            shares.entry(*node).or_default().push(task);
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
    pub(crate) fn available(&self) -> Vec<Worker> {
        let others = self.others.iter().flat_map(|others| others.nodes());
        let mut history = self.history.lock();
        history
            .failed_at
            .retain(|_, at| at.elapsed() < PAUSE_AFTER_FAILURE);
        let others = others.filter(|node| !history.failed_at.contains_key(node));
        std::iter::once(None).chain(others.map(Some)).collect()
    }

    /// Runs the tasks on `nodes`, as far as they start within half of `deadline`. It is an error only
    /// if none succeeds and one fails on this node; the others wait for the next round.
    pub(crate) async fn merge(
        &self,
        merger: &Merger<'_>,
        tasks: Vec<Task>,
        nodes: &[Worker],
        deadline: Duration,
    ) -> Result<Merged, LakeError> {
        let mut shares = (self.history.lock()).assign(tasks, nodes, merger.limits.target_bytes);
        let own = shares.remove(&None).unwrap_or_default();
        // Tasks of their own, because a merge keeps this thread busy.
        let mut elsewhere = JoinSet::new();
        for (node, tasks) in shares {
            if let Some((node, others)) = node.zip(self.others.clone()) {
                let job = remote::job(merger, &tasks)?;
                elsewhere.spawn(async move { (node, tasks, others.merge(node, job).await) });
            }
        }
        let mut merged = Merged::default();
        let (done, failure) = merger.run_until(&own, Instant::now() + deadline / 2).await;
        for (at, done) in done {
            let peak = done.as_ref().map_or(0, |done| done.decoded_bytes_peak);
            merged.decoded_bytes_peak = merged.decoded_bytes_peak.max(peak);
            merged
                .files
                .push((own[at].clone(), done.map(|done| done.file)));
        }
        for (node, tasks, result) in elsewhere.join_all().await {
            let files = result
                .inspect_err(|error| self.note_failure(node, error))
                .unwrap_or_default();
            for (task, json) in
                (tasks.into_iter().zip(0..)).filter_map(|(task, at)| Some((task, files.get(&at)?)))
            {
                match remote::read_result(merger.table, &task, json) {
                    Ok(file) => {
                        if let Some(file) = &file {
                            merger.written.noted(file.file_path().to_owned());
                        }
                        merged.files.push((task, file));
                    }
                    Err(error) => self.note_failure(node, &error.to_string()),
                }
            }
        }
        match failure {
            Some(error) if merged.files.is_empty() => Err(merger.written.remove_after(error).await),
            _ => Ok(merged),
        }
    }

    fn note_failure(&self, node: NodeId, error: &str) {
        metrics::counter!("watershed_compaction_worker_failures_total").increment(1);
        tracing::info!(%node, error, "a node did not merge its files, other nodes will");
        self.history.lock().failed_at.insert(node, Instant::now());
    }
}
