//! Statements from clients, and the steps that they take before they run.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::Schema;
use datafusion::catalog::TableProvider;
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{DataFrame, SQLOptions, SessionContext};
use datafusion::sql::parser::Statement;
use tokio::sync::OwnedSemaphorePermit;
use watershed_memory::{Purpose, Reservation};
use watershed_schema::TenantId;

use super::params::{self, Param};
use super::{guard, syntax};
use crate::computed::missed::{self, Missed};
use crate::computed::{DeferredLinks, Needs, PERSON_ID};
use crate::metrics::function::{PROMQL, PromqlFunction};
use crate::optimizer::unused_columns;
use crate::runtime::threads;
use crate::scan::events::Events;
use crate::scan::time_travel::{EVENTS_AT, EventsAt};
use crate::upstream;
use crate::usage::{USAGE, UsageFunction};
use crate::{Engine, QueryError, fingerprint, session};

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
    /// Those of the last plan.
    pub(super) links: DeferredLinks,
    sql: String,
}

impl Request {
    pub(super) fn sql(engine: &Engine, query: SqlQuery) -> Self {
        let mut engine = engine.for_request();
        let requested = query.deadline.unwrap_or(Duration::MAX);
        engine.limits.deadline = requested.min(engine.limits.deadline);
        engine.spill_deadline = requested.min(engine.spill_deadline);
        Self {
            deadline: engine.limits.deadline,
            engine,
            params: query.params,
            tenant: query.tenant,
            links: DeferredLinks::default(),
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
        self.links.begin();
        let open = match self.engine.postgres {
            Some(_) => session::for_postgres,
            None => session::for_queries,
        };
        let session =
            open(self.engine.limits.memory_bytes, self.engine.partitions()).map_err(failed)?;
        let mut state = Box::new(session.state());
        let mut plan = self.plan_sql(&session, &mut state).await?;
        if self.engine.reads_earlier_fingerprints
            && self
                .sql
                .to_ascii_lowercase()
                .contains(fingerprint::FUNCTION)
        {
            plan = fingerprint::in_calls(plan, &self.needs().fingerprints).map_err(failed)?;
        }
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
    ) -> Result<LogicalPlan, QueryError> {
        let failed = |error| self.failure(error);
        let postgres = self.engine.postgres.as_deref();
        let statement = self.parse(state)?;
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
        if reads(PERSONS) {
            Box::pin(self.register_persons(session)).await?;
        }
        let state = &*state;
        let finish = |planned: Result<LogicalPlan, DataFusionError>| {
            match postgres {
                Some(postgres) => planned.and_then(|plan| postgres.adjust(plan)),
                None => planned,
            }
            .map_err(failed)
        };
        let named = || self.needs();
        // In a subquery of `events`, that name must not be taken for the column of `persons`.
        let missed = if reads(PERSONS) && reads(EVENTS) && named().names().contains(&PERSON_ID) {
            Missed::Names(vec![PERSON_ID])
        } else {
            let stored = self.planned(state, statement).await;
            match Missed::by(&stored, &[]) {
                missed if reads(EVENTS) && missed != Missed::Nothing => missed,
                _ => return finish(stored),
            }
        };
        let (events, mut needs) = (session.table(EVENTS).await.map_err(failed)?, named());
        let stored = Arc::clone(events.schema().inner());
        let needed = self.needed(session, state, &stored, needs.names(), missed);
        let needed = Box::pin(needed).await?;
        needs.keep(&needed);
        let events =
            Box::pin(
                self.engine
                    .with_computed(&self.tenant, &needs, events, Some(&self.links)),
            )
            .await?;
        self.replace_events(session, events.into_view())?;
        let plan = finish(self.planned(state, self.parse(state)?).await)?;
        unused_columns::of_view(plan).map_err(failed)
    }

    /// The columns and fingerprints that the statement and its parameters name.
    fn needs(&self) -> Needs {
        let mut needs = threads::compute(self.is_long(), || Needs::of(&self.sql));
        let bound = self.params.iter().filter_map(|param| match param {
            Param::Text(text) => Some(text.as_str()),
            _ => None,
        });
        for text in bound.chain(self.engine.postgres.iter().flat_map(|it| it.texts())) {
            needs.add_constant(text);
        }
        needs
    }

    fn is_long(&self) -> bool {
        self.sql.len() > LONG_TEXT_BYTES
    }

    fn parse(&self, state: &SessionState) -> Result<Statement, QueryError> {
        threads::compute(self.is_long(), || match &self.engine.postgres {
            Some(postgres) => {
                guard::check_rewritten(&self.sql, true, |it| postgres.translate(it, state))
            }
            None => guard::check(&self.sql),
        })
    }

    async fn planned(
        &self,
        state: &SessionState,
        statement: Statement,
    ) -> Result<LogicalPlan, DataFusionError> {
        let planning = Box::pin(upstream::plan(state, statement));
        let plan = threads::compute_async(self.is_long(), planning).await?;
        match self.sql.contains(crate::SUMMARY) {
            true => crate::optimizer::fence::insert(plan),
            false => Ok(plan),
        }
    }

    /// Those of the `named` computed columns that the statement does not work without.
    async fn needed(
        &self,
        session: &SessionContext,
        state: &SessionState,
        stored: &Schema,
        named: &[&'static str],
        mut missed: Missed,
    ) -> Result<Vec<&'static str>, QueryError> {
        let attempt = async |present: Vec<&'static str>| {
            self.replace_events(session, missed::outline(stored, &present))?;
            let planned = self.planned(state, self.parse(state)?).await;
            Ok::<_, QueryError>(Missed::by(&planned, &present))
        };
        let mut needed = Vec::new();
        while let Missed::Names(names) = &missed {
            let before = needed.len();
            needed.extend(names.iter().filter(|name| named.contains(name)));
            if [before, named.len()].contains(&needed.len()) {
                return Ok(needed);
            }
            missed = attempt(needed.clone()).await?;
        }
        if missed == Missed::Nothing {
            return Ok(needed);
        }
        let mut all = named.to_vec();
        for name in named {
            let others = Vec::from_iter(all.iter().copied().filter(|other| other != name));
            if !needed.contains(name) && attempt(others.clone()).await? == Missed::Nothing {
                all = others;
            }
        }
        Ok(all)
    }

    fn replace_events(
        &self,
        session: &SessionContext,
        table: Arc<dyn TableProvider>,
    ) -> Result<(), QueryError> {
        let replaced = session
            .deregister_table(EVENTS)
            .and_then(|_| session.register_table(EVENTS, table));
        replaced.map(drop).map_err(|error| self.failure(error))
    }

    async fn register_persons(&self, session: &SessionContext) -> Result<(), QueryError> {
        let failed = |error| self.failure(error);
        let events = session.table(EVENTS).await.map_err(failed)?;
        let persons = self
            .engine
            .persons(&self.tenant, events, &self.needs(), Some(&self.links))
            .await?;
        session
            .register_table(PERSONS, persons)
            .map(drop)
            .map_err(failed)
    }

    /// Pins the tenant's events as the table `events`.
    async fn register_events(&self, session: &SessionContext) -> Result<(), QueryError> {
        let Engine { hot, lake, .. } = &self.engine;
        let mut events = Events::pin(&self.tenant, None, hot, lake.as_deref()).await?;
        events.progress = self.engine.progress.clone();
        events.subset.clone_from(&self.engine.subset);
        let registered = session.register_table(EVENTS, Arc::new(events));
        registered.map(drop).map_err(|error| self.failure(error))
    }
}
