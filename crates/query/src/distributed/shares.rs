//! Weighs the scans of a plan, and divides them among the workers.

use std::cmp::Reverse;

use datafusion::common::Result;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use serde::{Deserialize, Serialize};
use watershed_lake::FileToRead;
use watershed_schema::NodeId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::plans::Plan;
use crate::scan::hot::HotScan;
use crate::scan::lake::portable::{FilePart, LakeScan};
use crate::{HotRange, Nodes};

/// The cost of a hot event in rows of the lake: on this node, and when it has to be fetched.
const HOT_WEIGHT: u64 = 10;
const FETCHED_WEIGHT: u64 = 200;
/// The rows of the longest row group.
const PART_ROWS: u64 = 1 << 20;
/// Cutting a plan takes time that may grow with the square of its operators.
const OPERATORS_MAX: usize = 500;

/// The input of one scan.
pub(super) enum Scanned {
    Lake(Vec<FileToRead>),
    Hot {
        ranges: Vec<HotRange>,
        reads_only_headers: bool,
    },
}

/// The part of it that one worker reads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Share {
    pub(super) files: Vec<FilePart>,
    /// The size of the row groups in `files`, estimated.
    pub(super) bytes: u64,
    pub(super) ranges: Vec<HotRange>,
}

/// A quick test whether it is worth looking for stages.
pub(super) fn is_large(plan: &Plan, nodes: &dyn Nodes, rows_min: u64) -> Result<bool> {
    let (mut rows, mut operators, mut is_recursive) = (0, 0, false);
    plan.apply(|node| {
        rows += Scanned::of(node)?.map_or(0, |scan| scan.weight(nodes));
        operators += 1;
        // It runs its input many times, and a stage runs once.
        is_recursive |= node.is::<RecursiveQueryExec>();
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(rows >= rows_min && operators <= OPERATORS_MAX && !is_recursive)
}

/// Orders the nodes for a key, in the same way on all coordinators (rendezvous hashing).
pub(super) fn rank(key: &str, part: u64, node: NodeId) -> u64 {
    xxh3_64_with_seed(
        &node.0.to_le_bytes(),
        xxh3_64_with_seed(key.as_bytes(), part),
    )
}

/// The position of the worker that computes the states of a settled file ahead.
pub(super) fn owner(file: &FileToRead, workers: &[NodeId]) -> usize {
    let first = (0..workers.len()).min_by_key(|at| rank(&file.path, 0, workers[*at]));
    first.unwrap_or(0)
}

impl Scanned {
    /// `None` for another operator, and for a lookup.
    pub(super) fn of(node: &Plan) -> Result<Option<Self>> {
        if let Some(scan) = LakeScan::of(node) {
            let files = scan.parts()?.into_iter().map(|part| part.file);
            return Ok(Some(Self::Lake(files.collect())));
        }
        let scan = node
            .downcast_ref::<HotScan>()
            .filter(|scan| scan.predicates.ids.is_empty());
        Ok(scan.map(|scan| Self::Hot {
            ranges: scan.ranges().collect(),
            reads_only_headers: scan.reads_only_headers(),
        }))
    }

    /// In rows of the lake.
    pub(super) fn weight(&self, nodes: &dyn Nodes) -> u64 {
        let ranges = match self {
            Self::Lake(files) => return files.iter().map(|file| file.rows).sum(),
            Self::Hot {
                reads_only_headers: true,
                ..
            } => return 0,
            Self::Hot { ranges, .. } => ranges,
        };
        let is_one_shard = ranges.iter().all(|range| range.shard == ranges[0].shard);
        let of_range = |range: &HotRange| {
            let each = match (nodes.has_replica(range.shard), is_one_shard) {
                (false, _) => FETCHED_WEIGHT,
                (true, false) => HOT_WEIGHT,
                // Its leader would be no faster than this node.
                (true, true) => 0,
            };
            (range.to.0 - range.trimmed.0) * each
        };
        ranges.iter().map(of_range).sum()
    }

    /// A share for each worker. The first one reads the shards whose leader is not among them.
    pub(super) fn divide(
        &self,
        workers: &[NodeId],
        nodes: &dyn Nodes,
        is_prepared: bool,
    ) -> Vec<Share> {
        match self {
            Self::Lake(files) => {
                let has_states = |file: &FileToRead| is_prepared && file.is_settled();
                let (owned, others): (Vec<_>, Vec<_>) = files.iter().cloned().partition(has_states);
                let mut shares = divide_files(&others, workers);
                for file in owned {
                    let (share, bytes) = (&mut shares[owner(&file, workers)], 0..file.size);
                    share.bytes += file.size;
                    share.files.push(FilePart { file, bytes });
                }
                shares
            }
            Self::Hot { ranges, .. } => {
                let mut shares = vec![Share::default(); workers.len()];
                for range in ranges {
                    let leader = nodes.leader(range.shard);
                    let at = workers.iter().position(|worker| Some(*worker) == leader);
                    shares[at.unwrap_or(0)].ranges.push(*range);
                }
                shares
            }
        }
    }
}

/// A part goes to the first node of its ranking that stays within 105 % of an even share.
fn divide_files(files: &[FileToRead], workers: &[NodeId]) -> Vec<Share> {
    let mut parts = Vec::from_iter(files.iter().flat_map(parts_of));
    parts.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let even = files.iter().map(|file| file.size).sum::<u64>() / workers.len() as u64;
    let mut shares = vec![Share::default(); workers.len()];
    for (part, bytes) in parts {
        let best = shares
            .iter_mut()
            .zip(workers)
            .min_by_key(|(share, worker)| {
                let excess = (share.bytes + bytes).saturating_sub(even + even / 20);
                (excess, rank(&part.file.path, part.bytes.start, **worker))
            });
        let (share, _) = best.expect("invariant: the coordinator is a worker");
        share.bytes += bytes;
        share.files.push(part);
    }
    shares
}

/// The parts of a file, and their estimated sizes. They cover it whatever its row groups are; the cuts
/// are halfway between the likely starts of full ones.
fn parts_of(file: &FileToRead) -> impl Iterator<Item = (FilePart, u64)> {
    let count = file.rows.div_ceil(PART_ROWS).max(1);
    let group_bytes = file.size.saturating_mul(PART_ROWS) / file.rows.max(PART_ROWS);
    let cut = move |at: u64| {
        if at == count {
            file.size
        } else {
            (at * group_bytes).saturating_sub(group_bytes / 2)
        }
    };
    (0..count).map(move |at| {
        let part = FilePart {
            file: file.clone(),
            bytes: cut(at)..cut(at + 1),
        };
        (part, group_bytes.min(file.size - at * group_bytes))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn files(count: usize) -> Vec<FileToRead> {
        let mut random = fastrand::Rng::with_seed(1);
        let file = |n| {
            let rows = random.u64(0..5 * PART_ROWS) >> random.u8(0..8);
            FileToRead {
                path: format!("{n}.parquet"),
                size: 900 + rows * random.u64(1..90),
                rows,
                owner: None,
                statistics: Default::default(),
            }
        };
        (0..count).map(file).collect()
    }

    /// The end and the worker of each part, by path and start.
    fn owners(files: &[FileToRead], workers: &[NodeId]) -> BTreeMap<(String, u64), (u64, NodeId)> {
        let mut owners = BTreeMap::new();
        for (share, worker) in divide_files(files, workers).into_iter().zip(workers) {
            for FilePart { file, bytes } in share.files {
                assert_eq!(
                    owners.insert((file.path, bytes.start), (bytes.end, *worker)),
                    None
                );
            }
        }
        owners
    }

    #[test]
    fn shares_are_even_and_have_every_byte_once() {
        let files = files(200);
        for count in [2, 3, 6, 16] {
            let workers = Vec::from_iter((1..=count).map(NodeId));
            let mut parts = owners(&files, &workers);
            for file in &files {
                let mut at = 0;
                while at != file.size {
                    at = parts.remove(&(file.path.clone(), at)).unwrap().0;
                }
            }
            assert!(parts.is_empty());
            let even = files.iter().map(|file| file.size).sum::<u64>() / count;
            assert!(
                divide_files(&files, &workers)
                    .iter()
                    .all(|share| share.bytes < even * 11 / 10)
            );
        }
    }

    #[test]
    fn most_files_keep_their_node_for_another_coordinator_and_range() {
        let files = files(1_000);
        let all = owners(&files, &[1, 2, 3].map(NodeId));
        assert_eq!(all, owners(&files, &[3, 1, 2].map(NodeId)));
        let some = owners(&files[100..], &[1, 2, 3].map(NodeId));
        let kept = some
            .iter()
            .filter(|(part, owner)| all[*part] == **owner)
            .count();
        assert!(kept * 10 > some.len() * 7, "{kept} of {}", some.len());
    }
}
