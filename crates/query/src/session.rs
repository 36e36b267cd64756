//! DataFusion sessions with our options, rules and functions, and the planning of queries in them.

mod analyzer;
mod planner;
mod rules;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{MemoryLimit, MemoryPool as _};
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::prelude::{SessionConfig, SessionContext};

use crate::optimizer::fence;
use crate::runtime::pool::QueryPool;
use crate::runtime::{BATCH_ROWS_MAX, Scope};
use crate::semantics::instants::MarkInstants;
use crate::upstream::null_choices::Nvl2;
use crate::upstream::unique_keys::ForgetWrongKeys;
use crate::upstream::{aggregate_filters, aggregate_schema, struct_fields, window_limits};
use crate::{functions, spill};

pub(crate) use analyzer::rewrite_expressions;
pub(crate) use planner::{Executable, Planner};

/// A session for statements and analytics.
pub(crate) fn for_queries(memory_bytes: usize, partitions: usize) -> Result<SessionContext> {
    let state = limited(memory_bytes, partitions)?.with_type_planner(Arc::new(MarkInstants));
    finish(state.with_physical_optimizer_rules(rules::physical()?))
}

/// The same for PostgreSQL's protocol, in which the type of an instant has a zone.
pub(crate) fn for_postgres(memory_bytes: usize, partitions: usize) -> Result<SessionContext> {
    finish(limited(memory_bytes, partitions)?.with_physical_optimizer_rules(rules::physical()?))
}

/// A session that compiles conditions and live queries. Its errors have a line and a column.
pub(crate) fn for_streams() -> Result<SessionContext> {
    let mut config = SessionConfig::new();
    config.options_mut().sql_parser.collect_spans = true;
    let state = SessionStateBuilder::new().with_config(config);
    finish(state.with_type_planner(Arc::new(MarkInstants)))
}

/// The options and the memory of a query, without rules and functions.
pub(crate) fn limited(memory_bytes: usize, partitions: usize) -> Result<SessionStateBuilder> {
    let (scope, pool) = (Scope::current(), Arc::new(QueryPool::new(memory_bytes)));
    let runtime = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::clone(&pool) as _)
        .with_disk_manager_builder(
            DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled),
        )
        .build_arc()?;
    let mut config = SessionConfig::new()
        .with_target_partitions(partitions)
        .with_batch_size(scope.limit_batch_rows(BATCH_ROWS_MAX))
        .with_information_schema(false);
    aggregate_filters::correct(config.options_mut());
    aggregate_schema::correct(config.options_mut());
    struct_fields::correct(config.options_mut());
    window_limits::correct(config.options_mut());
    if scope.is_spilling()
        && let MemoryLimit::Finite(bytes) = pool.memory_limit()
    {
        spill::configure(config.options_mut(), bytes)?;
    }
    Ok(SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(runtime))
}

fn finish(state: SessionStateBuilder) -> Result<SessionContext> {
    let state = state
        .with_relation_planners(vec![Arc::new(ForgetWrongKeys::default())])
        .with_query_planner(Arc::new(fence::Planner))
        .with_analyzer_rules(analyzer::rules())
        .with_optimizer_rules(rules::logical()?);
    let session = functions::session(state);
    session.register_udf(Nvl2.into());
    Ok(session)
}
