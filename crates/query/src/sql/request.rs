//! Statements from clients, and the steps that they take before they run.

use std::sync::Arc;
use std::time::Duration;

use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{DataFrame, SQLOptions, SessionContext};
use tokio::sync::OwnedSemaphorePermit;
use watershed_memory::{Purpose, Reservation};
use watershed_schema::TenantId;

use super::params::{self, Param};
use super::{guard, syntax};
use crate::computed::{self, Needs};
use crate::metrics::function::{PROMQL, PromqlFunction};
use crate::optimizer::unused_columns;
use crate::runtime::threads;
use crate::scan::events::Events;
use crate::scan::time_travel::{EVENTS_AT, EventsAt};
use crate::usage::{USAGE, UsageFunction};
use crate::{Engine, QueryError, session};

const EVENTS: &str = "events";
const PERSONS: &str = "persons";
/// The memory of a session and an ordinary plan.
const SESSION_BYTES: usize = 1 << 20;
/// Longer statements may keep a thread busy for a noticeable time before they run.
const LONG_TEXT_BYTES: usize = 2 << 10;

/// A statement to run.
#[derive(Clone, Debug)]
pub struct SqlQuery {
    /// The tenant whose events it reads.
    pub tenant: TenantId,
    /// One statement that only reads.
    pub sql: String,
    /// Values for `$1`, `$2`, …
    pub params: Vec<Param>,
    /// A deadline that is shorter than the engine's.
    pub deadline: Option<Duration>,
}

/// A statement, and the engine that runs it.
pub(super) struct Request {
    pub(super) engine: Engine,
    pub(super) deadline: Duration,
    pub(super) params: Vec<Param>,
    pub(super) tenant: TenantId,
    sql: String,
}

impl Request {
    pub(super) fn sql(engine: &Engine, query: SqlQuery) -> Self {
        let mut engine = engine.clone();
        let requested = query.deadline.unwrap_or(Duration::MAX);
        engine.limits.deadline = requested.min(engine.limits.deadline);
        engine.spill_deadline = requested.min(engine.spill_deadline);
        Self {
            deadline: engine.limits.deadline,
            engine,
            params: query.params,
            tenant: query.tenant,
            sql: query.sql,
        }
    }

    pub(super) fn failure(&self, error: DataFusionError) -> QueryError {
        QueryError::classify(&error, self.engine.limits.memory_bytes, &self.sql)
    }

    /// Waits for a slot among the running queries, and for the memory to plan.
    pub(super) async fn admit(&self) -> Result<(OwnedSemaphorePermit, Reservation), QueryError> {
        let bytes = self.sql.len() + params::bytes(&self.params);
        let mut memory = self.engine.memory.reserve(Purpose::Query, bytes).await?;
        let slot = self.engine.admit().await?;
        let values = self.engine.postgres.iter().flat_map(|it| it.texts());
        let planning_bytes: usize = values
            .chain([self.sql.as_str()])
            .map(syntax::planning_bytes)
            .sum();
        memory.grow(SESSION_BYTES + planning_bytes).await?;
        Ok((slot, memory))
    }

    /// The logical plan over the tenant's events of this moment. Its parameters have no values yet.
    pub(super) async fn plan(&self) -> Result<DataFrame, QueryError> {
        let failed = |error| self.failure(error);
        let session =
            session::for_queries(self.engine.limits.memory_bytes, self.engine.partitions())
                .map_err(failed)?;
        let mut state = Box::new(session.state());
        let plan = self.plan_sql(&session, &mut state, &self.sql).await?;
        let read_only = SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false);
        read_only.verify_plan(&plan).map_err(failed)?;
        Ok(DataFrame::new(*state, plan))
    }

    async fn plan_sql(
        &self,
        session: &SessionContext,
        state: &mut SessionState,
        sql: &str,
    ) -> Result<LogicalPlan, QueryError> {
        let failed = |error| self.failure(error);
        let is_long = sql.len() > LONG_TEXT_BYTES;
        let postgres = self.engine.postgres.as_deref();
        let parse = |state: &SessionState| {
            threads::compute(is_long, || match postgres {
                Some(postgres) => {
                    guard::check_rewritten(sql, true, |it| postgres.translate(it, state))
                }
                None => guard::check(sql),
            })
        };
        let statement = parse(state)?;
        let tables = state.resolve_table_references(&statement).map_err(failed)?;
        if let Some(postgres) = postgres {
            let names: Vec<_> = tables.iter().map(|table| table.table()).collect();
            let equipped = Box::pin(postgres.equip(state, &names)).await;
            equipped.map_err(failed)?;
        }
        let reads = |name| tables.iter().any(|table| table.table() == name);
        // A statement that does not read `events` works while the hot tier is unavailable.
        if reads(EVENTS) || reads(PERSONS) {
            self.register_events(session).await?;
        }
        // A shared table may lack the snapshot that the statement names.
        let mut pinned = None;
        if let Some(lake) = &self.engine.lake
            && reads(EVENTS_AT)
        {
            pinned = Some(lake.view(&self.tenant).await?);
        }
        let past = EventsAt {
            tenant: self.tenant.clone(),
            hot: Arc::clone(&self.engine.hot),
            pinned,
        };
        state.register_udtf(EVENTS_AT, Arc::new(past));
        if reads(PROMQL) {
            let (engine, tenant) = (self.engine.clone(), self.tenant.clone());
            state.register_udtf(PROMQL, Arc::new(PromqlFunction { engine, tenant }));
        }
        if let Some(source) = self.engine.usage.clone().filter(|_| reads(USAGE)) {
            let tenant = self.tenant.clone();
            state.register_udtf(USAGE, Arc::new(UsageFunction { source, tenant }));
        }
        let plan = async |statement| {
            let planning = Box::pin(state.statement_to_plan(statement));
            let planned = threads::compute_async(is_long, planning).await;
            match postgres {
                Some(postgres) => planned.and_then(|plan| postgres.adjust(plan)),
                None => planned,
            }
            .map_err(failed)
        };
        let needs = || threads::compute(is_long, || Needs::of(sql));
        if reads(PERSONS) {
            Box::pin(self.register_computed(session, &needs(), true)).await?;
            return plan(statement).await;
        }
        // A statement that works without computed columns keeps its meaning, even if it gives one
        // of their names to something else.
        let stored = plan(statement).await;
        if !reads(EVENTS) || stored.as_ref().is_ok_and(|plan| !computed::is_missed(plan)) {
            return stored;
        }
        let needs = needs();
        if needs.is_empty() {
            return stored;
        }
        Box::pin(self.register_computed(session, &needs, false)).await?;
        unused_columns::of_view(plan(parse(state)?).await?).map_err(failed)
    }

    /// Adds computed columns to the table `events`, and perhaps the table `persons`.
    async fn register_computed(
        &self,
        session: &SessionContext,
        needs: &Needs,
        has_persons: bool,
    ) -> Result<(), QueryError> {
        let (engine, tenant, failed) = (&self.engine, &self.tenant, |error| self.failure(error));
        let events = session.table(EVENTS).await.map_err(failed)?;
        session.deregister_table(EVENTS).map_err(failed)?;
        if has_persons {
            let persons = engine.persons(tenant, events.clone()).await?.into_view();
            session.register_table(PERSONS, persons).map_err(failed)?;
        }
        let events = engine.with_computed(tenant, needs, events).await?;
        let registered = session.register_table(EVENTS, events.into_view());
        registered.map(drop).map_err(failed)
    }

    /// Pins the tenant's events as the table `events`.
    async fn register_events(&self, session: &SessionContext) -> Result<(), QueryError> {
        let Engine { hot, lake, .. } = &self.engine;
        let events = Events::pin(&self.tenant, None, hot, lake.as_deref()).await?;
        let registered = session.register_table(EVENTS, Arc::new(events));
        registered.map(drop).map_err(|error| self.failure(error))
    }
}
