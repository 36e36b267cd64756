//! Invites the workers of a query, watches them while it runs, and decides what follows a failure.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::catalog::Session;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::context::QueryPlanner;
use datafusion::execution::{SendableRecordBatchStream, SessionStateBuilder, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion_distributed::{
    DistributedExt as _, RouteTasksEvent, RouteTasksEventResponse, ScaleUpLeafNodeEvent,
    ScaleUpLeafNodeEventResponse, SessionStateBuilderExt as _,
};
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;
use watershed_schema::{NodeId, TenantId};

use super::fragment::FragmentCodec;
use super::messages::{self, Failure, Opening, Poll, Report, SILENCE_MAX, Terms, receive, send};
use super::shares::{Scanned, Share};
use super::stages::Stages;
use super::tasks::is_secondary;
use super::transport::{self, Transport, with_config};
use super::worker::Work;
use crate::limits::checkpoint;
use crate::nodes::Distribution;
use crate::persons::Links;
use crate::plans::Plan;
use crate::runtime::Scope;
use crate::{Connection, Engine, ErrorKind, Progress, QueryError};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The first rows wait until there are this many bytes, so that a short result can always start again.
const HELD_BYTES: usize = 1 << 20;
/// After losing this many workers, a query runs on its coordinator alone.
const LOST_MAX: usize = 3;

/// One attempt of a query, with the workers that have accepted it.
pub(super) struct Coordinator {
    distribution: Arc<Distribution>,
    query: u128,
    progress: Progress,
    /// This node is the first.
    workers: Vec<(NodeId, Connection)>,
}

/// The reasons why an attempt cannot go on.
#[derive(Debug, Default)]
struct Trouble {
    lost: Vec<NodeId>,
    failure: Option<Failure>,
}

impl Distribution {
    /// Runs a task outside the query threads.
    fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> AbortOnDropHandle<T> {
        AbortOnDropHandle::new(self.runtime.spawn(task))
    }
}

impl Coordinator {
    /// Invites `nodes`. Returns `None` if all the others decline.
    pub(super) async fn begin(
        engine: &Engine,
        distribution: &Arc<Distribution>,
        tenant: &TenantId,
        nodes: &[NodeId],
        stages: &Stages,
        context: &TaskContext,
    ) -> Result<Option<Self>> {
        let options = &context.session_config().options().execution;
        let terms = Terms {
            query: uuid::Uuid::new_v4().as_u128(),
            tenant: tenant.as_str().to_owned(),
            deadline: engine.limits.deadline.max(engine.spill_deadline),
            memory_bytes: engine.limits.memory_bytes,
            is_sharing: engine.overflow.is_sharing,
            is_spilling: Scope::current().is_spilling(),
            is_off: engine.switches.is_off,
            partitions: options.target_partitions,
            batch_rows: options.batch_size.get(),
            time_zone: options.time_zone.clone(),
            reads_lake: !stages.tables.is_empty(),
            reads_hot: stages
                .scans
                .iter()
                .any(|scan| matches!(scan, Scanned::Hot { .. })),
            links: stages
                .links
                .as_ref()
                .map(|links| (links.bytes(), format!("{:?}", engine.placeholders()))),
        };
        let invite = |&node: &NodeId| {
            let (shared, opening) = (Arc::clone(distribution), Opening::Work(terms.clone()));
            let accepted = async move {
                let mut connection = messages::open(&shared, node, &opening).await?;
                receive(&mut connection).await.map(|()| (node, connection))
            };
            distribution.spawn(async move { timeout(SILENCE_MAX, accepted).await.ok()?.ok() })
        };
        let responses = join_all(nodes[1..].iter().map(invite)).await;
        let mut workers = Vec::from_iter(responses.into_iter().flatten().flatten());
        if workers.is_empty() {
            return Ok(None);
        }
        let (query, (mut near, far)) = (terms.query, transport::pair());
        let mut own = Work::new(engine, distribution, terms);
        (own.links, own.tables) = (stages.links.clone(), Some(stages.tables.clone()));
        distribution.runtime.spawn(own.run(far));
        receive::<()>(&mut near).await?;
        workers.insert(0, (nodes[0], near));
        Ok(Some(Self {
            distribution: Arc::clone(distribution),
            query,
            progress: engine.progress.clone(),
            workers,
        }))
    }

    pub(super) fn workers(&self) -> usize {
        self.workers.len()
    }

    pub(super) async fn run(
        mut self,
        stages: Stages,
        is_prepared: bool,
        context: &TaskContext,
    ) -> Result<SendableRecordBatchStream> {
        let (distribution, end) = (Arc::clone(&self.distribution), CancellationToken::new());
        distribution.counts.lock().coordinated += 1;
        let nodes = Vec::from_iter(self.workers.iter().map(|(node, _)| *node));
        let transport = Transport::new(&distribution, self.query, end.clone());
        let (plan, context) = hand_to_library(stages.plan, context, &nodes, &transport).await?;
        let mut shares = vec![Vec::new(); nodes.len()];
        for scan in &stages.scans {
            for (all, share) in shares.iter_mut().zip(scan.divide(
                &nodes,
                &*distribution.settings.nodes,
                is_prepared,
            )) {
                all.push(share);
            }
        }
        let (scope, ready, done) = (
            Scope::current(),
            CancellationToken::new(),
            CancellationToken::new(),
        );
        let (links, is_ready, is_done) = (stages.links, ready.clone(), done.clone());
        let watching = distribution.spawn(async move {
            let lost = self.assign(shares, links.as_deref()).await;
            if !lost.is_empty() {
                return Trouble {
                    lost,
                    failure: None,
                };
            }
            is_ready.cancel();
            self.watch(&scope, &is_done).await
        });
        let schema = plan.schema();
        let rows = stream::once(async move {
            ready.cancelled().await;
            plan.execute(0, context)
        });
        let mut attempt = Attempt {
            rows: rows.try_flatten().boxed(),
            watching,
            done,
            distribution,
            _end: end.drop_guard(),
        };
        let (mut held, mut held_bytes, mut rest) = (Vec::new(), 0, None);
        while let Some(batch) = attempt.next().await? {
            held_bytes += batch.get_array_memory_size().max(batch.num_rows());
            held.push(Ok(batch));
            if held_bytes >= HELD_BYTES {
                rest = Some(stream::try_unfold(attempt, async |mut attempt| {
                    Ok(attempt.next().await?.map(|batch| (batch, attempt)))
                }));
                break;
            }
        }
        Ok(Box::pin(RecordBatchStreamAdapter::new(
            schema,
            stream::iter(held).chain(stream::iter(rest).flatten()),
        )))
    }

    /// Returns the workers that did not confirm.
    async fn assign(&mut self, shares: Vec<Vec<Share>>, links: Option<&Links>) -> Vec<NodeId> {
        let (me, mut sending) = (self.workers[0].0, Vec::new());
        for ((node, connection), shares) in self.workers.iter_mut().zip(shares) {
            let node = *node;
            let confirmed = async move {
                send(connection, &shares).await?;
                if let Some(links) = links.filter(|_| node != me) {
                    links.write(connection).await?;
                }
                receive::<()>(connection).await
            };
            sending.push(unless_lost(node, confirmed));
        }
        join_all(sending)
            .await
            .into_iter()
            .filter_map(Result::err)
            .collect()
    }

    /// Polls the workers until there is trouble, and a last time when the rows are `done`.
    async fn watch(&mut self, scope: &Scope, done: &CancellationToken) -> Trouble {
        loop {
            let is_last = timeout(POLL_INTERVAL, done.cancelled()).await.is_ok();
            let (mut polls, mut trouble) = (Vec::new(), Trouble::default());
            for (node, connection) in &mut self.workers {
                polls.push(unless_lost(*node, async {
                    send(
                        connection,
                        &Poll {
                            can_restart: scope.can_restart(),
                        },
                    )
                    .await?;
                    receive(connection).await
                }));
            }
            for response in join_all(polls).await {
                match response {
                    Ok(Report { reads, failure }) => {
                        self.progress.add_reads(reads);
                        trouble.failure = trouble.failure.or(failure);
                    }
                    Err(node) => trouble.lost.push(node),
                }
            }
            if is_last || !trouble.lost.is_empty() || trouble.failure.is_some() {
                return trouble;
            }
        }
    }
}

async fn unless_lost<T>(
    node: NodeId,
    exchange: impl Future<Output = io::Result<T>>,
) -> Result<T, NodeId> {
    timeout(SILENCE_MAX, exchange)
        .await
        .ok()
        .and_then(Result::ok)
        .ok_or(node)
}

/// Returns the library's plan for our stages, with task n of each on worker n.
async fn hand_to_library(
    plan: Plan,
    context: &TaskContext,
    nodes: &[NodeId],
    transport: &Transport,
) -> Result<(Plan, Arc<TaskContext>)> {
    let urls = Vec::from_iter(nodes.iter().copied().map(transport::url));
    let mut config = context.session_config().clone();
    transport.configure(&mut config);
    config.set_distributed_user_codec(FragmentCodec(None));
    config.set_distributed_route_tasks_handler(move |_: RouteTasksEvent<'_>| {
        Some(Ok(RouteTasksEventResponse::new(urls.clone())))
    });
    config.set_distributed_scale_up_leaf_node_handler(|leaf: ScaleUpLeafNodeEvent<'_>| {
        Some(Ok(ScaleUpLeafNodeEventResponse::new(Arc::clone(leaf.plan))))
    });
    let state = SessionStateBuilder::new()
        .with_config(config.clone())
        .with_runtime_env(context.runtime_env())
        .with_query_planner(Arc::new(Planned(checkpoint::insert(plan)?)))
        .with_distributed_planner()
        .build();
    let plan = state
        .query_planner()
        .create_physical_plan(&LogicalPlan::default(), &state)
        .await?;
    Ok((plan, with_config(context, config)))
}

/// The library takes a physical plan only from a planner.
#[derive(Debug)]
struct Planned(Plan);

#[async_trait]
impl QueryPlanner for Planned {
    async fn create_physical_plan(&self, _: &LogicalPlan, _: &dyn Session) -> Result<Plan> {
        Ok(Arc::clone(&self.0))
    }
}

/// A running attempt. Dropping it closes its connections, which cancels it on all workers.
struct Attempt {
    rows: stream::BoxStream<'static, Result<RecordBatch>>,
    watching: AbortOnDropHandle<Trouble>,
    done: CancellationToken,
    distribution: Arc<Distribution>,
    _end: DropGuard,
}

impl Attempt {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let (error, trouble) = tokio::select! {
            trouble = &mut self.watching => (None, trouble),
            next = self.rows.try_next() => {
                if let Ok(Some(batch)) = next {
                    return Ok(Some(batch));
                }
                self.done.cancel();
                (next.err(), (&mut self.watching).await)
            }
        };
        let trouble = trouble.map_err(io::Error::from)?;
        // The result counts only if every worker has confirmed it.
        if error.is_none() && trouble.lost.is_empty() && trouble.failure.is_none() {
            return Ok(None);
        }
        self.distribution.counts.lock().failed += 1;
        Err(fail(error, trouble))
    }
}

/// Prepares the next attempt: without lost workers, with spill files, or else on this node alone,
/// which also finds the usual error of a wrong statement. Returns the error for a query that has sent rows.
fn fail(error: Option<DataFusionError>, Trouble { lost, failure }: Trouble) -> DataFusionError {
    tracing::debug!(?error, ?lost, ?failure, "a distributed attempt has failed");
    let scope = Scope::current();
    let cause = match (failure, error) {
        (Some(failure), _) if lost.is_empty() => failure.into(),
        (None, Some(error)) if lost.is_empty() && !is_secondary(&error) => {
            scope.cause_of(QueryError::of(error, 0))
        }
        _ => QueryError::Worker {
            kind: ErrorKind::Unavailable,
            message: "a node that worked on the query was lost: retry the query".to_owned(),
        },
    };
    let mut placement = scope.placement.lock();
    placement.has_failed = true;
    if !lost.is_empty() {
        tracing::warn!(nodes = ?lost, "a query has lost workers");
        placement.lost.extend(lost);
        placement.is_local = placement.lost.len() >= LOST_MAX;
    } else if cause.kind() == ErrorKind::ResourceExhausted && scope.can_still_spill() {
        scope.start_spilling();
    } else {
        placement.is_local = true;
    }
    scope.fail(cause)
}
