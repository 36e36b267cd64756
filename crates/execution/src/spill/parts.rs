//! Runs a grouping, a join or a window once for each part of its keys.
//!
//! The inputs are split on disk first. Rows with equal keys are in the same part, so the results of
//! the parts together are the result of the whole.

mod split;

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::common::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec, WindowExpr};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::pieces::Pieces;
use super::{Plan, given, sort};
use crate::limits::checkpoint;
use crate::optimizer::single_phase;
use crate::plans::{unordered, with_inputs};
use split::{Keys, Splitter};

pub(super) fn replace(node: &Plan, threads: usize) -> Result<Option<Plan>> {
    let mut operator = Arc::clone(node);
    let keys = if let Some(last) = node.downcast_ref::<AggregateExec>() {
        let is_last = matches!(
            last.mode(),
            AggregateMode::Final | AggregateMode::FinalPartitioned
        );
        if !is_last || last.limit_options().is_some() {
            return Ok(None);
        }
        match last
            .input()
            .downcast_ref()
            .filter(|partial| single_phase::applies(partial))
        {
            Some(partial) => {
                operator = single_phase::over(partial, Arc::clone(partial.input()))?;
                vec![partial.group_expr().input_exprs()]
            }
            None => vec![last.group_expr().input_exprs()],
        }
    } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        // For NOT IN, a null on one side decides about all rows of the other.
        if join.null_aware {
            return Ok(None);
        }
        <[Keys; 2]>::from(join.on().iter().cloned().unzip::<_, _, Keys, Keys>()).into()
    } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>() {
        vec![common_keys(window.window_expr())]
    } else if let Some(window) = node.downcast_ref::<WindowAggExec>() {
        vec![common_keys(window.window_expr())]
    } else {
        return Ok(None);
    };
    let can_split = operator.children().iter().zip(&keys).all(|(input, keys)| {
        !keys.is_empty() && !keys.iter().any(is_volatile) && !input.schema().fields().is_empty()
    });
    Ok(can_split.then(|| in_parts(operator, keys, threads)))
}

/// Runs `operator` for each part of the keys of its inputs.
pub fn in_parts(operator: Plan, keys: Vec<Keys>, threads: usize) -> Plan {
    Arc::new(InParts {
        properties: unordered(operator.schema(), threads),
        inputs: operator.children().into_iter().cloned().collect(),
        operator,
        keys,
        parts: OnceLock::new(),
    })
}

fn common_keys(windows: &[Arc<dyn WindowExpr>]) -> Keys {
    let mut keys = windows[0].partition_by().to_vec();
    keys.retain(|key| {
        windows
            .iter()
            .all(|window| window.partition_by().contains(key))
    });
    keys
}

/// The parts that have not run yet, each with the rows of every input.
struct Parts {
    waiting: Mutex<Vec<Vec<Pieces>>>,
    /// Holds their memory.
    _splitter: Arc<Splitter>,
}

type Splitting = Shared<BoxFuture<'static, Result<Arc<Parts>, Arc<DataFusionError>>>>;

#[derive(Debug)]
pub struct InParts {
    /// Describes the work; copies of it are executed.
    pub operator: Plan,
    inputs: Vec<Plan>,
    /// For each input.
    pub keys: Vec<Keys>,
    properties: Arc<PlanProperties>,
    /// Every partition waits for it, and then takes one part after the other.
    parts: OnceLock<Splitting>,
}

impl Parts {
    async fn of(inputs: Vec<Plan>, keys: Vec<Keys>, context: Arc<TaskContext>) -> Result<Self> {
        let splitter = Splitter::new(context);
        let mut parts = Vec::from_iter((0..splitter.parts).map(|_| Vec::new()));
        for (input, keys) in inputs.iter().zip(&keys) {
            let split = splitter.split(input, keys).await?;
            for (part, pieces) in parts.iter_mut().zip(split) {
                part.push(pieces);
            }
        }
        let bytes = |part: &Vec<Pieces>| part.iter().map(Pieces::bytes).sum::<u64>();
        parts.retain(|part| bytes(part) > 0);
        // The largest runs first, so that the threads end together and a refusal comes before any row.
        parts.sort_by_cached_key(bytes);
        Ok(Self {
            waiting: Mutex::new(parts),
            _splitter: splitter,
        })
    }
}

/// The operator over one part.
fn for_part(operator: &Plan, part: Vec<Pieces>) -> Result<Plan> {
    let is_first_larger = part[0].bytes() > part[part.len() - 1].bytes();
    let inputs = part.into_iter().zip(operator.children());
    let mut inputs = Vec::from_iter(inputs.map(|(pieces, input)| {
        given::plan(pieces.read(input.schema()), unordered(input.schema(), 1))
    }));
    if let Some(join) = operator.downcast_ref::<HashJoinExec>() {
        let join = join.builder().reset_state().with_new_children(inputs)?;
        let join = join
            .with_partition_mode(PartitionMode::CollectLeft)
            .build()?;
        // A join keeps its first input in memory.
        return if is_first_larger && join.join_type().supports_swap() {
            join.swap_inputs(PartitionMode::CollectLeft)
        } else {
            Ok(Arc::new(join))
        };
    }
    if let Some(order) = operator.required_input_ordering().swap_remove(0) {
        let input = inputs.swap_remove(0);
        inputs.push(sort::external(SortExec::new(
            order.into_single().into(),
            input,
        )));
    }
    with_inputs(Arc::clone(operator), inputs)
}

impl DisplayAs for InParts {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of ", self.name())?;
        self.operator.fmt_as(format, f)
    }
}

impl ExecutionPlan for InParts {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "InParts"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        self.inputs.iter().collect()
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false; self.inputs.len()]
    }

    fn with_new_children(self: Arc<Self>, inputs: Vec<Plan>) -> Result<Plan> {
        Ok(Arc::new(Self {
            operator: Arc::clone(&self.operator),
            inputs,
            keys: self.keys.clone(),
            properties: Arc::clone(&self.properties),
            parts: OnceLock::new(),
        }))
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let splitting = self.parts.get_or_init(|| {
            let parts = Parts::of(self.inputs.clone(), self.keys.clone(), Arc::clone(&context));
            parts.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
        });
        let operator = Arc::clone(&self.operator);
        let results = splitting
            .clone()
            .map_err(DataFusionError::Shared)
            .map_ok(|parts| {
                let taken = std::iter::from_fn(move || parts.waiting.lock().pop());
                stream::iter(taken.map(move |part| {
                    checkpoint::insert(for_part(&operator, part)?)?.execute(0, Arc::clone(&context))
                }))
                .try_flatten()
            });
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            self.schema(),
            results.try_flatten_stream(),
        )))
    }
}
