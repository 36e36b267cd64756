//! Caches the partial aggregates of the lake's files. `docs/internals/decisions/states.md` gives the reasons.
//!
//! **Invariant:** the key of a state has the tenant, the whole computation, the files and the part of
//! the time range that cuts them. Files never change, so nothing is ever invalidated.
//!
//! * `recipe`: the computation, without its time range
//! * `units`: the days, hours, files and slices that have a state
//! * `gather`: finds or computes their states
//! * `stored`: a state as bytes
//! * `in_use`: the recipes that are worth computing ahead
//! * `ahead`: the part of that work that is done, also for the built-in views

mod ahead;
mod gather;
mod in_use;
mod recipe;
mod stored;
mod times;
mod units;

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
};

use crate::Optimization;
use crate::plans::{self, Plan, with_inputs};
use crate::runtime::{self, Scope};
use crate::scan::lake::portable::LakeScan;
use crate::spill::partial;
use recipe::{Recipe, Step};

pub use ahead::{Preparation, Records};
pub use gather::Gather;
pub use in_use::{InUse, Use};

/// Lets the partial aggregates of a finished plan take their rows of the lake from the cache.
pub fn apply(plan: Plan, context: &TaskContext, in_use: Option<&InUse>) -> Result<Plan> {
    let bounded = with_states(plan, context, in_use)?.transform_up(|node| {
        Ok(partial::replace_packer(&node).map_or(Transformed::no(node), Transformed::yes))
    });
    Ok(bounded?.data)
}

fn with_states(plan: Plan, context: &TaskContext, in_use: Option<&InUse>) -> Result<Plan> {
    if Scope::current().is_spilling() || !runtime::is_on(Optimization::CachedStates) {
        return Ok(plan);
    }
    let has_join = plan.exists(|node| Ok(plans::is_join(&**node)))?;
    let changed = plan.transform_up(|node| {
        let Some(partial) = partial_below(&node) else {
            return Ok(Transformed::no(node));
        };
        let Split { rest, scans } = Split::of(partial.input())?;
        let gathers = gathers_of(scans, partial, context, has_join)?;
        if gathers.is_empty() || !runtime::applies(Optimization::CachedStates) {
            return Ok(Transformed::no(node));
        }
        let mut inputs = Vec::<Plan>::new();
        if let Some((in_use, first)) = in_use.zip(gathers.first()) {
            in_use.note(
                first,
                context
                    .session_config()
                    .options()
                    .execution
                    .time_zone
                    .as_ref(),
            );
        }
        for gather in gathers {
            let properties = plans::unordered(partial.schema(), 1);
            let gather = Arc::new(gather);
            inputs.push(Arc::new(CachedStates { gather, properties }));
        }
        if let Some(rest) = rest {
            inputs.push(with_inputs(Arc::new(partial.clone()), vec![rest])?);
        }
        let all = vec![UnionExec::try_new(inputs)?];
        Ok(Transformed::yes(with_inputs(node, all)?))
    });
    Ok(changed?.data)
}

/// The same for a stage of a distributed plan. Its exchange is outside, and expects its number of partitions.
pub fn apply_to_stage(stage: Plan, context: &TaskContext) -> Result<Plan> {
    if !stage.is::<AggregateExec>() || stage.output_ordering().is_some() {
        return apply(stage, context, None);
    }
    let further = stage.output_partitioning().partition_count() - 1;
    let all = apply(Arc::new(CoalescePartitionsExec::new(stage)), context, None)?;
    match all.children()[..] {
        [stage] if stage.is::<AggregateExec>() => Ok(Arc::clone(stage)),
        _ if further == 0 => Ok(all),
        _ => {
            let empty = Arc::new(EmptyExec::new(all.schema()).with_partitions(further));
            UnionExec::try_new(vec![all, empty])
        }
    }
}

/// The states that [`apply`] would take, for the scans that have a settled file.
pub fn of_settled_files(plan: &Plan, context: &TaskContext) -> Result<Vec<Gather>> {
    let mut all = Vec::new();
    if Scope::current().is_spilling() || !runtime::is_on(Optimization::CachedStates) {
        return Ok(all);
    }
    let has_join = plan.exists(|node| Ok(plans::is_join(&**node)))?;
    plan.apply(|node| {
        if let Some(partial) = partial_below(node) {
            let mut scans = Split::of(partial.input())?.scans;
            scans.retain(|(scan, _)| {
                scan.parts()
                    .iter()
                    .flatten()
                    .any(|part| part.file.is_settled())
            });
            all.extend(gathers_of(scans, partial, context, has_join)?);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(all)
}

/// One for each scan, or none if the aggregate cannot be cached.
fn gathers_of(
    scans: Vec<(LakeScan<'_>, Vec<Step>)>,
    partial: &AggregateExec,
    context: &TaskContext,
    has_join: bool,
) -> Result<Vec<Gather>> {
    // The filter of a join skips more than states would save.
    let is_optional = !has_join && !partial.group_expr().is_empty();
    let mut gathers = Vec::new();
    for (scan, steps) in scans {
        match Recipe::of(&scan, steps, partial, context, is_optional) {
            Ok((recipe, times)) => gathers.push(Gather::of(&scan, recipe, times)?),
            Err(reason) => {
                tracing::debug!(%reason, "an aggregate is not cached");
                return Ok(Vec::new());
            }
        }
    }
    Ok(gathers)
}

/// Whether an operator passes on the rows of any partitions, in any order.
fn is_exchange(node: &Plan) -> bool {
    (node.is::<RepartitionExec>() || node.is::<CoalescePartitionsExec>())
        && node.fetch().is_none()
        && node.output_ordering().is_none()
}

fn partial_below(node: &Plan) -> Option<&AggregateExec> {
    let input = *node.children().first().filter(|_| is_exchange(node))?;
    input.downcast_ref::<AggregateExec>().filter(|partial| {
        *partial.mode() == AggregateMode::Partial
            && !partial.schema().fields().is_empty()
            && partial.group_expr().is_single()
            && partial.limit_options().is_none()
    })
}

/// The input of an aggregate, divided.
struct Split<'a> {
    /// The same input without the scans.
    rest: Option<Plan>,
    /// The scans of the lake, and the steps from each to the aggregate.
    scans: Vec<(LakeScan<'a>, Vec<Step>)>,
}

impl<'a> Split<'a> {
    fn of(node: &'a Plan) -> Result<Self> {
        // The rows of an id are few, and its states would serve no other request.
        let is_cached = |scan: &LakeScan<'_>| {
            scan.filter.ids.is_empty()
                && scan.config.limit.is_none()
                && scan.pinned.states().state_bytes_max() > 0
        };
        if let Some(scan) = LakeScan::of(node).filter(is_cached) {
            let (rest, scans) = (None, vec![(scan, Vec::new())]);
            return Ok(Self { rest, scans });
        }
        let (step, mut scans, mut rests) = (Step::of(node), Vec::new(), Vec::new());
        if step.is_some()
            || is_exchange(node)
            || node.is::<UnionExec>()
            || node.is::<CooperativeExec>()
        {
            for input in node.children() {
                let below = Self::of(input)?;
                scans.extend(below.scans);
                rests.extend(below.rest);
            }
        }
        scans
            .iter_mut()
            .for_each(|(_, steps)| steps.extend(step.clone()));
        let rest = if scans.is_empty() {
            Some(Arc::clone(node))
        } else if rests.is_empty() {
            None
        } else if node.is::<UnionExec>() {
            Some(UnionExec::try_new(rests)?)
        } else {
            Some(with_inputs(Arc::clone(node), rests)?)
        };
        Ok(Self { rest, scans })
    }
}

/// The leaf of a plan that returns the states of one scan.
#[derive(Debug)]
struct CachedStates {
    gather: Arc<Gather>,
    properties: Arc<PlanProperties>,
}

impl DisplayAs for CachedStates {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for CachedStates {
    crate::accepts_no_dynamic_filter!();

    fn name(&self) -> &'static str {
        "CachedStates"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        Ok(Arc::clone(&self.gather).start(context))
    }
}
