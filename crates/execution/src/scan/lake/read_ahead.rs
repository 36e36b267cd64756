//! Opens the next files of a scan while the current ones are read, so that requests to a bucket overlap.
//!
//! DataFusion reads one file per core, one request after the other. From a scan's first cache miss on,
//! a task for each of the next files runs DataFusion's reader up to its first batch, which makes exactly
//! the requests that the scan needs. Rows and errors are handed over when the scan reaches the file.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Weak};

use arrow::array::RecordBatch;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::{DataFusionError, Result};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion_datasource::morsel::{Morsel, MorselPlan, MorselPlanner, Morselizer};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use parking_lot::Mutex;
use watershed_lake::Pinned;

use super::tickets::{Allowance, Ticket};

/// The lake fetches a file of up to this size whole, when its footer is read.
const OPENING_BYTES_MAX: u64 = 2 << 20;

type Rows = BoxStream<'static, Result<RecordBatch>>;
/// A file, and the start of the part that one partition reads.
type Part = (Path, Option<i64>);

/// The read-ahead of one execution of a scan. It ends with the last partition.
#[derive(Debug, Default)]
pub(super) struct Shared(Mutex<Weak<ReadAhead>>);

impl Shared {
    /// Wraps the opener of a partition.
    pub(super) fn around(
        &self,
        opener: Box<dyn Morselizer>,
        config: &FileScanConfig,
        pinned: &Pinned,
    ) -> Box<dyn Morselizer> {
        // The order in which DataFusion's partitions take the files.
        let files = || config.file_groups.iter().flat_map(|group| group.iter());
        let (Some(files_max @ 2..), Some(_)) = (pinned.requests_max(), files().nth(1)) else {
            return opener;
        };
        let (opener, mut shared) = (Arc::from(opener), self.0.lock());
        let ahead = shared.upgrade().unwrap_or_else(|| {
            let ahead = Arc::new(ReadAhead {
                opener: Arc::clone(&opener),
                pinned: pinned.clone(),
                allowance: Allowance::new(),
                files_max,
                has_limit: config.limit.is_some(),
                state: Mutex::default(),
            });
            *shared = Arc::downgrade(&ahead);
            let (pinned, weak) = (pinned.clone(), Arc::downgrade(&ahead));
            let mut state = ahead.state.lock();
            state.waiting = files().cloned().collect();
            state.trigger = Some(SpawnedTask::spawn(async move {
                pinned.missed().await;
                weak.upgrade().inspect(|ahead| ahead.start_next());
            }));
            drop(state);
            ahead
        });
        Box::new(Partition { opener, ahead })
    }
}

#[derive(Debug)]
struct ReadAhead {
    opener: Arc<dyn Morselizer>,
    pinned: Pinned,
    allowance: Arc<Allowance>,
    files_max: usize,
    /// Whether the first files may be enough.
    has_limit: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<PartitionedFile>,
    started: HashMap<Part, Started>,
    /// The parts that the scan has reached.
    reached: HashSet<Part>,
    trigger: Option<SpawnedTask<()>>,
}

struct Started {
    task: SpawnedTask<Result<Rows>>,
    ticket: Arc<Ticket>,
}

impl ReadAhead {
    fn start_next(&self) {
        if !self.pinned.has_missed() {
            return;
        }
        let mut state = self.state.lock();
        let files_max = match self.has_limit {
            true => self.files_max.min(2 * state.reached.len()),
            false => self.files_max,
        };
        while state.started.len() < files_max
            && let Some(file) = state.waiting.pop_front()
        {
            let (part, ticket) = (part_of(&file), self.allowance.ticket());
            if !state.reached.contains(&part) {
                let open = open(Arc::clone(&self.opener), file, Arc::clone(&ticket));
                let task = SpawnedTask::spawn(open);
                state.started.insert(part, Started { task, ticket });
            }
        }
    }
}

fn part_of(file: &PartitionedFile) -> Part {
    let start = file.range.as_ref().map(|range| range.start);
    (file.object_meta.location.clone(), start)
}

/// Reads a file up to its first batch.
async fn open(
    opener: Arc<dyn Morselizer>,
    mut file: PartitionedFile,
    ticket: Arc<Ticket>,
) -> Result<Rows> {
    let bytes = file.object_meta.size.min(OPENING_BYTES_MAX);
    ticket.reserve(usize::try_from(bytes).unwrap_or(0)).await;
    file.extensions.insert(Arc::clone(&ticket));
    let (mut planners, mut morsels) = (VecDeque::from([opener.plan_file(file)?]), Vec::new());
    while let Some(planner) = planners.pop_front() {
        let Some(mut plan) = planner.plan()? else {
            continue;
        };
        morsels.extend(plan.take_morsels());
        planners.extend(plan.take_ready_planners());
        if let Some(pending) = plan.take_pending_planner() {
            planners.push_back(pending.await?);
        }
    }
    let mut rows = stream::iter(morsels).flat_map(Morsel::into_stream).boxed();
    let Some(first) = rows.try_next().await? else {
        ticket.release();
        return Ok(stream::empty().boxed());
    };
    ticket.add(first.get_array_memory_size());
    Ok(stream::iter([Ok(first)]).chain(rows).boxed())
}

#[derive(Debug)]
struct Partition {
    opener: Arc<dyn Morselizer>,
    ahead: Arc<ReadAhead>,
}

impl Morselizer for Partition {
    fn plan_file(&self, file: PartitionedFile) -> Result<Box<dyn MorselPlanner>> {
        let (part, mut state) = (part_of(&file), self.ahead.state.lock());
        let started = state.started.remove(&part);
        state.reached.insert(part);
        drop(state);
        self.ahead.start_next();
        match started {
            Some(started) => Ok(Box::new(started)),
            None => self.opener.plan_file(file),
        }
    }
}

impl MorselPlanner for Started {
    fn plan(self: Box<Self>) -> Result<Option<MorselPlan>> {
        Ok(Some(MorselPlan::new().with_morsels(vec![self])))
    }
}

impl Morsel for Started {
    fn into_stream(self: Box<Self>) -> Rows {
        self.ticket.release();
        let joined = async {
            let joined = self.task.join_unwind().await;
            joined.map_err(|error| DataFusionError::ExecutionJoin(Box::new(error)))?
        };
        stream::once(joined).try_flatten().boxed()
    }
}

impl fmt::Debug for Started {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Started")
    }
}
