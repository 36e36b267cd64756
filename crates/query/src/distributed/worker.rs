//! Works on a query for as long as its coordinator keeps polling.

use std::io;
use std::sync::{Arc, OnceLock};

use datafusion::execution::TaskContext;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use watershed_lake::{Freshness, Pinned};
use watershed_memory::Purpose;
use watershed_schema::TenantId;

use super::WORKERS_MAX;
use super::errands;
use super::messages::{self, Opening, Poll, Report, SILENCE_MAX, Terms, receive, send};
use super::operators::Operators;
use super::shares::Share;
use super::tasks::Tasks;
use super::transport::{self, Transport, with_config};
use crate::codec::Codec;
use crate::nodes::Distribution;
use crate::persons::Links;
use crate::runtime::Scope;
use crate::{Connection, Engine, Progress, QueryError, session};

/// One node's work on one attempt of a query.
pub(super) struct Work {
    engine: Engine,
    distribution: Arc<Distribution>,
    terms: Terms,
    /// The coordinator's own work has them from the start.
    pub(super) links: Option<Arc<Links>>,
    pub(super) tables: Option<Vec<Pinned>>,
}

impl Engine {
    /// Serves a connection from the engine of another node, in the background.
    pub fn serve_node(&self, connection: Connection) {
        let (engine, Some(distribution)) = (self.clone(), self.distribution.clone()) else {
            return;
        };
        distribution.runtime.clone().spawn(async move {
            if let Err(reason) = Box::pin(serve(&engine, &distribution, connection)).await {
                tracing::debug!(%reason, "the work for another node has ended");
            }
        });
    }
}

async fn serve(
    engine: &Engine,
    distribution: &Arc<Distribution>,
    mut connection: Connection,
) -> io::Result<()> {
    let terms = match timeout(
        SILENCE_MAX,
        messages::opening(distribution, &mut connection),
    )
    .await??
    {
        Opening::Tasks { query } => return transport::deliver(distribution, query, connection),
        Opening::Errand(request) => return errands::serve(distribution, request, connection).await,
        Opening::Work(terms) => terms,
    };
    let _slot = distribution.slots.try_acquire().map_err(io::Error::other)?;
    if engine.shutdown.is_cancelled() {
        return Err(io::Error::other(QueryError::ShuttingDown));
    }
    let mut memory = engine.memory.empty(Purpose::Query);
    if let Some((bytes, placeholders)) = &terms.links {
        if *placeholders != format!("{:?}", engine.placeholders()) {
            return Err(io::Error::other("the other node has other placeholders"));
        }
        memory.try_grow(*bytes).map_err(io::Error::other)?;
    }
    distribution.counts.lock().for_others += 1;
    Work::new(engine, distribution, terms).run(connection).await
}

impl Work {
    pub(super) fn new(engine: &Engine, distribution: &Arc<Distribution>, terms: Terms) -> Self {
        let mut engine = engine.watched(Progress::default());
        engine.spill_deadline = terms.deadline;
        engine.limits.memory_bytes = terms.memory_bytes;
        engine.overflow.is_sharing = terms.is_sharing;
        engine.switches.is_off = terms.is_off;
        Self {
            engine,
            distribution: Arc::clone(distribution),
            terms,
            links: None,
            tables: None,
        }
    }

    pub(super) async fn run(mut self, mut coordinator: Connection) -> io::Result<()> {
        // The coordinator may wait for another node in between.
        let patience = 2 * SILENCE_MAX;
        let tenant = TenantId::new(&self.terms.tenant).map_err(io::Error::other)?;
        let tables = match self.tables.take() {
            Some(tables) => tables,
            None => timeout(SILENCE_MAX, self.catch_up(&tenant))
                .await?
                .map_err(io::Error::other)?,
        };
        send(&mut coordinator, &()).await?;
        let shares: Vec<Share> = timeout(patience, receive(&mut coordinator)).await??;
        if self.terms.links.is_some() && self.links.is_none() {
            let links = Links::read(&mut coordinator, self.engine.placeholders().clone());
            self.links = Some(Arc::new(timeout(patience, links).await??));
        }
        self.distribution.counts.lock().assigned_bytes +=
            shares.iter().map(|share| share.bytes).sum::<u64>();

        let (sender, mut connections) = mpsc::channel(WORKERS_MAX + 1);
        self.distribution
            .queries
            .lock()
            .insert(self.terms.query, sender);
        let (engine, failure) = (self.engine.clone(), Arc::new(OnceLock::new()));
        let recorded = Arc::clone(&failure);
        let running = engine.spawn(Purpose::Query, self.terms.deadline, async move {
            let end = CancellationToken::new();
            let transport = Transport::new(&self.distribution, self.terms.query, end.clone());
            let operators = Operators {
                codec: Codec::new(self.links.take()),
                context: self.context(&transport)?,
                tenant,
                hot: Arc::clone(&self.engine.hot),
                tables,
                progress: self.engine.progress.clone(),
            };
            let tasks = Tasks::new(
                self.distribution.settings.nodes.me(),
                operators,
                shares,
                recorded,
            );
            let _end = end.drop_guard();
            while let Some(connection) = connections.recv().await {
                transport.serve(&tasks.worker, connection);
            }
            Ok(())
        });
        let scope = Arc::clone(&running.scope);
        scope.allow_restart(true);
        let reporting = async {
            send(&mut coordinator, &()).await?;
            loop {
                let Poll { can_restart } = timeout(patience, receive(&mut coordinator)).await??;
                scope.allow_restart(can_restart);
                let report = Report {
                    reads: engine.progress.take_reads(),
                    failure: failure.get().cloned(),
                };
                send(&mut coordinator, &report).await?;
            }
        };
        tokio::select! {
            ended = running.result() => ended.map_err(io::Error::other),
            lost = reporting => lost,
        }
    }

    /// Returns the tenant's tables, once this node's replicas have all that the coordinator has seen.
    async fn catch_up(&self, tenant: &TenantId) -> Result<Vec<Pinned>, QueryError> {
        if self.terms.reads_hot {
            self.engine.hot.tails(tenant, None).await?;
        }
        Ok(match &self.engine.lake {
            Some(lake) if self.terms.reads_lake => {
                // The coordinator names the files, so any snapshot will do.
                lake.recent_view(tenant, &Freshness::default())
                    .await?
                    .tables
            }
            _ => Vec::new(),
        })
    }

    /// The coordinator's options, with this node's memory.
    fn context(&self, transport: &Transport) -> Result<Arc<TaskContext>, QueryError> {
        let (terms, scope) = (&self.terms, Scope::current());
        if terms.is_spilling {
            scope.start_spilling();
        }
        scope.limit_batch_rows(terms.batch_rows);
        let state = session::limited(terms.memory_bytes, terms.partitions)
            .map_err(QueryError::internal)?
            .build();
        let mut config = state.config().clone();
        config
            .options_mut()
            .execution
            .time_zone
            .clone_from(&terms.time_zone);
        transport.configure(&mut config);
        Ok(with_config(&state.task_ctx(), config))
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.distribution.queries.lock().remove(&self.terms.query);
    }
}
