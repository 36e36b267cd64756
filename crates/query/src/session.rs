//! DataFusion sessions with our options, rules and functions, and the planning of queries in them.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::execution::{
    SendableRecordBatchStream, SessionState, SessionStateBuilder, SessionStateDefaults, TaskContext,
};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{Optimizer, OptimizerConfig, OptimizerRule};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::prelude::{DataFrame, SessionConfig, SessionContext};
use watershed_memory::Reservation;

use crate::dictionaries::Dictionaries;
use crate::distinct::SharedDistinct;
use crate::engine::cores;
use crate::functions::{self, JsonOperators};
use crate::isolation::pool::QueryPool;
use crate::isolation::{Scope, batch_size, check_cancelled, checkpoint, threads};
use crate::rewrite::join_filters::BelowJoins;
use crate::rewrite::projections::UnlessOneStream;
use crate::rewrite::top_groups;
use crate::rewrite::unique_keys::{DEPENDENT_RULES, ForgetWrongKeys};
use crate::{Engine, rewrite, single_phase};

/// Optimizing a larger plan keeps a thread busy for a noticeable time.
const LARGE_NODES: usize = 1_000;
/// The memory of one node of a plan, with the copies that the optimizer holds.
const NODE_BYTES: usize = 512;

impl Engine {
    pub(crate) fn session_context(&self) -> Result<SessionContext> {
        let mut rules = physical_rules();
        let distribution = rules
            .iter()
            .position(|rule| rule.name() == "EnforceDistribution");
        rules.insert(distribution.unwrap_or(0), Arc::new(Dictionaries));
        rules.insert(distribution.unwrap_or(0), Arc::new(SharedDistinct));
        Ok(finish(
            self.session_state(cores())?
                .with_physical_optimizer_rules(rules),
        ))
    }

    /// A session that keeps partial aggregates even over one partition, so that other nodes can
    /// compute them.
    pub(crate) fn split_session(&self, partitions: usize) -> Result<SessionContext> {
        let mut rules = physical_rules();
        rules.retain(|rule| rule.name() != CombinePartialFinalAggregate::new().name());
        Ok(finish(
            self.session_state(partitions)?
                .with_physical_optimizer_rules(rules),
        ))
    }

    fn session_state(&self, partitions: usize) -> Result<SessionStateBuilder> {
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(QueryPool::new(self.limits.memory_bytes)))
            .with_disk_manager_builder(
                DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled),
            )
            .build_arc()?;
        let mut config = SessionConfig::new()
            .with_target_partitions(partitions)
            .with_batch_size(Scope::current().limit_batch_rows(batch_size::BATCH_ROWS_MAX))
            .with_information_schema(false);
        let options = config.options_mut();
        // Drops rows that a second min or max needs (apache/datafusion#24816, #25147).
        options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
        // Drops the NULLs that NOT IN, INTERSECT, EXCEPT and IS NOT DISTINCT FROM need
        // (apache/datafusion#23103, #23126, #22964).
        options.optimizer.enable_join_dynamic_filter_pushdown = false;
        // `x IS TRUE` is nullable in the physical plan only, which this check takes for a bug.
        options.execution.skip_physical_aggregate_schema_check = true;
        Ok(SessionStateBuilder::new()
            .with_config(config)
            .with_runtime_env(runtime))
    }
}

/// DataFusion's rules, with a check for cancellation before each.
fn physical_rules() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    let mut rules = Vec::new();
    for rule in PhysicalOptimizer::new().rules {
        // It can take the value of an aggregate in a subquery for that of one with a `FILTER`.
        if rule.name() == "aggregate_statistics" {
            continue;
        }
        rules.push(Arc::new(StopIfCancelled) as _);
        rules.push(if rule.name().starts_with("FilterPushdown") {
            Arc::new(BelowJoins(rule))
        } else if rule.name() == ProjectionPushdown::new().name() {
            Arc::new(UnlessOneStream)
        } else {
            rule
        });
    }
    rules
}

/// A session that compiles conditions and live queries. Its errors have a line and a column.
pub(crate) fn for_streams() -> SessionContext {
    let mut config = SessionConfig::new();
    config.options_mut().sql_parser.collect_spans = true;
    finish(SessionStateBuilder::new().with_config(config))
}

fn finish(state: SessionStateBuilder) -> SessionContext {
    let mut rules = Vec::new();
    for some in Optimizer::new().rules.chunks(4) {
        for rule in some {
            if DEPENDENT_RULES.contains(&rule.name()) {
                rules.push(Arc::new(ForgetWrongKeys::default()) as _);
            }
            rules.push(Arc::clone(rule));
        }
        rules.push(Arc::new(StopIfCancelled));
    }
    let mut planners = SessionStateDefaults::default_expr_planners();
    planners.insert(0, Arc::new(JsonOperators));
    // The default features without file formats: SQL cannot use them, and they enlarge the binary.
    let state = state
        .with_expr_planners(planners)
        .with_scalar_functions(SessionStateDefaults::default_scalar_functions())
        .with_higher_order_functions(SessionStateDefaults::default_higher_order_functions())
        .with_aggregate_functions(SessionStateDefaults::default_aggregate_functions())
        .with_window_functions(SessionStateDefaults::default_window_functions())
        .with_table_function_list(SessionStateDefaults::default_table_functions())
        .with_relation_planners(vec![Arc::new(ForgetWrongKeys::default())])
        .with_analyzer_rules(rewrite::rules())
        .with_optimizer_rules(rules);
    let session = SessionContext::new_with_state(state.build());
    functions::register(&session);
    session
}

#[derive(Debug)]
struct StopIfCancelled;

impl OptimizerRule for StopIfCancelled {
    fn name(&self) -> &'static str {
        "stop_if_cancelled"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        check_cancelled().map(|()| Transformed::no(plan))
    }
}

impl PhysicalOptimizerRule for StopIfCancelled {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        check_cancelled().map(|()| plan)
    }

    fn name(&self) -> &'static str {
        "stop_if_cancelled"
    }

    fn schema_check(&self) -> bool {
        false
    }
}

/// A physical plan and the context to run it in.
pub(crate) struct Executable {
    pub(crate) plan: Arc<dyn ExecutionPlan>,
    pub(crate) context: Arc<TaskContext>,
}

impl Executable {
    /// Optimizes a query and chooses its batch size.
    pub(crate) async fn of(query: DataFrame) -> Result<Self> {
        let (planner, plan) = Planner::optimize(query)?;
        planner.physical(&plan).await
    }

    pub(crate) fn execute(self) -> Result<SendableRecordBatchStream> {
        execute_stream(checkpoint::insert(self.plan)?, self.context)
    }
}

/// Creates physical plans for an optimized query, or for variants of it.
pub(crate) struct Planner {
    pub(crate) state: Box<SessionState>,
    is_large: bool,
    _memory: Reservation,
}

impl Planner {
    pub(crate) fn optimize(query: DataFrame) -> Result<(Self, LogicalPlan)> {
        let (mut state, plan) = query.into_parts();
        let scope = Scope::current();
        let nodes = rewrite::expanded_nodes(&plan)?;
        let _memory = scope.reserve(nodes * NODE_BYTES)?;
        let is_large = nodes > LARGE_NODES;
        let plan = threads::compute(is_large, || scope.while_folding(|| state.optimize(&plan)))?;
        let options = state.config_mut().options_mut();
        options.execution.batch_size = scope.limit_batch_rows(batch_size::of(&plan)?);
        // A round-robin queue grows while one thread is slow, and a few batches of very wide rows would
        // exceed the query's memory.
        options.optimizer.enable_round_robin_repartition =
            options.execution.batch_size >= batch_size::WIDE_ROWS;
        options.optimizer.enable_topk_aggregation = top_groups::is_allowed(&plan)?;
        Ok((
            Self {
                state: Box::new(state),
                is_large,
                _memory,
            },
            plan,
        ))
    }

    pub(crate) async fn physical(&self, plan: &LogicalPlan) -> Result<Executable> {
        self.physical_in(&self.state, plan).await
    }

    /// A plan with one partition, for few rows.
    pub(crate) async fn serial(&self, plan: &LogicalPlan) -> Result<Executable> {
        let mut state = self.state.clone();
        let options = state.config_mut().options_mut();
        options.execution.target_partitions = 1;
        options.optimizer.enable_topk_dynamic_filter_pushdown = false;
        self.physical_in(&state, plan).await
    }

    async fn physical_in(&self, state: &SessionState, plan: &LogicalPlan) -> Result<Executable> {
        let planning = state.query_planner().create_physical_plan(plan, state);
        Ok(Executable {
            plan: single_phase::apply(threads::compute_async(self.is_large, planning).await?)?,
            context: state.task_ctx(),
        })
    }
}
