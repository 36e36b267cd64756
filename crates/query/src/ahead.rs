//! Computes the states of new files: for the aggregates that are in use within a share of one core,
//! and for the summaries with a whole one while no client needs it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use tokio::time::sleep;
use watershed_lake::FileFilter;
use watershed_memory::Purpose;
use watershed_schema::{DAY_US, TenantId};
use watershed_supervision::boxed;
use xxhash_rust::xxh3::xxh3_64;

use crate::computed::packings::Packings;
use crate::scan::events::Events;
use crate::states::{Preparation, Records, Use};
use crate::{Engine, ErrorKind, QueryError, session};

/// The work for one aggregate in a round. What is finished by then stays.
const DEADLINE: Duration = Duration::from_secs(10);
/// Each piece of work is followed by a pause of this many times its duration, at most two intervals.
const PAUSE_FACTOR: u32 = 9;
/// A pause can end after each such time.
const IDLE_CHECK: Duration = Duration::from_secs(1);
/// Work that always exceeds its deadline must not take a whole core indefinitely.
const HURRIED_ROUNDS_MAX: u32 = 100;
/// An aggregate that was used within this many intervals is left to its user.
const IDLE_INTERVALS: u32 = 3;
/// Older files are not listed in each round. Their total size shows a change.
const SETTLED_AGE_US_MAX: i64 = 31 * DAY_US;

/// The settled files of the last month. While it stays equal, the built-in views need no work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settled {
    /// Their events, of all tenants.
    pub events: u64,
    /// Their newest time that has passed.
    pub end_us: i64,
    /// Of their names, of the size of all older files, and of the nodes that share them.
    hash: u64,
}

/// The work ahead of one node.
#[derive(Debug)]
pub struct WorkAhead {
    engine: Engine,
    /// The engine of the clients' queries.
    clients: Engine,
    interval: Duration,
    /// The rounds in a row that have left work.
    rounds_behind: u32,
    records: HashMap<TenantId, Records>,
}

impl WorkAhead {
    /// Its caller pauses for `interval` between rounds.
    #[must_use]
    pub fn new(engine: &Engine, interval: Duration) -> Self {
        // It takes no slot from the queries of clients.
        let clients = engine.clone();
        let engine = engine.clone().with_concurrency(1).with_deadline(DEADLINE);
        Self {
            engine: engine.with_spill_deadline(DEADLINE),
            clients,
            interval,
            rounds_behind: 0,
            records: HashMap::new(),
        }
    }

    /// Whether it may go on without a pause, because no query of a client is running.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.clients.slots.available_permits() == self.clients.concurrency
            && self.rounds_behind < HURRIED_ROUNDS_MAX
    }

    /// A round for the aggregates that are in use.
    #[boxed]
    pub async fn for_used(&self) {
        for one in self
            .engine
            .in_use
            .waiting(self.interval.saturating_mul(IDLE_INTERVALS))
        {
            let engine = self.engine.clone();
            let work = async move { engine.compute_ahead(&one).await };
            let task = self.engine.spawn(Purpose::Query, DEADLINE, work);
            // Its next request meets the same error.
            if let Err(error) = self.paced(Box::pin(task.result()), false).await {
                tracing::debug!(%error, "states were not computed ahead");
            }
        }
    }

    /// Lists the settled files.
    ///
    /// # Errors
    /// When the lake cannot be read.
    #[boxed]
    pub async fn settled(&self) -> Result<Settled, QueryError> {
        let (mut all, now_us) = (Settled::default(), chrono::Utc::now().timestamp_micros());
        let Some(lake) = &self.engine.lake else {
            return Ok(all);
        };
        let filter = FileFilter {
            from_us: Some(now_us - SETTLED_AGE_US_MAX),
            ..FileFilter::default()
        };
        for table in lake.pin_all().await? {
            if table.states().state_bytes_max() == 0 {
                break;
            }
            let files = table.files(&filter).await?;
            let listed_bytes: u64 = files.iter().map(|file| file.size).sum();
            if let Some(older_bytes) = table.bytes().and_then(|all| all.checked_sub(listed_bytes)) {
                all.hash ^= xxh3_64(&(table.table_id() ^ u128::from(older_bytes)).to_le_bytes());
            }
            for file in files.iter().filter(|file| file.is_settled()) {
                let last_us = file.statistics.times_us().map(|(_, last)| last);
                all.end_us = all
                    .end_us
                    .max(last_us.filter(|last| *last <= now_us).unwrap_or(0));
                all.events += file.rows;
                all.hash ^= xxh3_64(file.path.as_bytes());
            }
        }
        for node in self
            .engine
            .distribution
            .iter()
            .flat_map(|it| it.settings.nodes.others())
        {
            all.hash ^= xxh3_64(&node.0.to_le_bytes());
        }
        Ok(all)
    }

    /// A round for the statements of the built-in views, the packs and the indexes of series. Returns whether
    /// it has left nothing to do.
    ///
    /// # Errors
    /// The first failure, after all other work. Work that reaches its deadline continues in the next round.
    #[boxed]
    pub async fn for_views(
        &mut self,
        tenants: &[TenantId],
        statements: &[String],
        end_us: i64,
    ) -> Result<bool, QueryError> {
        self.records.retain(|tenant, _| tenants.contains(tenant));
        let mut errors = Vec::new();
        for tenant in tenants {
            let records = self.records.entry(tenant.clone()).or_default().clone();
            let (round, mut engine) = (Preparation { records, end_us }, self.engine.clone());
            engine.preparation = Some(round.clone());
            // The reports do the same. A time in microseconds has the form of a fingerprint.
            engine = engine.with_current_fingerprints();
            for sql in statements {
                let rows = engine.sql(tenant, sql, None);
                errors.extend(
                    self.paced(Box::pin(async { rows.await.map(drop) }), true)
                        .await
                        .err(),
                );
            }
            let packs = engine
                .run_query(|engine| Packings::prepared(engine, tenant.clone(), tenants.len()));
            errors.extend(self.paced(packs, true).await.err());
            let indexes = engine.read_metrics(tenant, move |reader| {
                let round = round.clone();
                Box::pin(async move { reader.prepare(&round).await })
            });
            errors.extend(self.paced(indexes, true).await.err());
        }
        let is_done = errors.is_empty();
        self.rounds_behind = self.rounds_behind.saturating_add(1) * u32::from(!is_done);
        let failure = errors
            .into_iter()
            .find(|error| error.kind() != ErrorKind::DeadlineExceeded);
        failure.map_or(Ok(is_done), Err)
    }

    /// Work that `catches_up` pauses only while a client's query is running.
    async fn paced(
        &self,
        work: BoxFuture<'static, Result<(), QueryError>>,
        catches_up: bool,
    ) -> Result<(), QueryError> {
        let start = Instant::now();
        let result = work.await;
        let pause = (start.elapsed() * PAUSE_FACTOR).min(self.interval.saturating_mul(2));
        let end = Instant::now() + pause;
        while Instant::now() < end && !(catches_up && self.is_idle()) {
            sleep(
                end.saturating_duration_since(Instant::now())
                    .min(IDLE_CHECK),
            )
            .await;
        }
        result
    }
}

impl Engine {
    async fn compute_ahead(&self, one: &Use) -> Result<(), QueryError> {
        let failed = |error| QueryError::of(error, self.limits.memory_bytes);
        let events = Events::pin(one.tenant(), None, &self.hot, self.lake.as_deref()).await?;
        let events = events.with_lake().await?;
        let mut state = session::limited(self.limits.memory_bytes, 1)
            .map_err(failed)?
            .build();
        (state.config_mut().options_mut().execution.time_zone).clone_from(&one.time_zone);
        for table in events.tables() {
            let mut states = Arc::new(one.again(table).await?).start(state.task_ctx());
            while states.try_next().await.map_err(failed)?.is_some() {}
        }
        Ok(())
    }
}
