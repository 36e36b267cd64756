//! The library's gRPC, over connections that belong to one query and end with it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::prelude::SessionConfig;
use datafusion_distributed::grpc::{BoxCloneSyncChannel, create_worker_client};
use datafusion_distributed::{
    ChannelResolver, CoordinatorToWorkerMsg, DistributedConfig, DistributedExt as _,
    ExecuteTaskRequest, GetWorkerInfoRequest, GetWorkerInfoResponse, SetPlanRequest, Worker,
    WorkerChannel, WorkerToCoordinatorMsg,
};
use futures::stream::BoxStream;
use hyper::HeaderMap;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use url::Url;
use watershed_schema::NodeId;

use super::messages::{self, Opening};
use crate::Connection;
use crate::nodes::Distribution;
use crate::runtime::Scope;

/// The bytes in flight for one partition, and as many again wait to be decoded.
const STREAM_BYTES: u32 = 512 << 10;
/// So large that partitions which are not read do not block the others.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;

/// The library names workers by URLs. They are never resolved.
pub(super) fn url(node: NodeId) -> Url {
    Url::parse(&format!("node:{node}")).expect("invariant: a number is a valid path")
}

/// Both ends of a connection within this node.
pub(super) fn pair() -> (Connection, Connection) {
    let (near, far) = tokio::io::duplex(STREAM_BYTES as usize);
    (Box::new(near), Box::new(far))
}

/// Hands a connection to the query that it is for.
pub(super) fn deliver(
    distribution: &Distribution,
    query: u128,
    connection: Connection,
) -> io::Result<()> {
    let queries = distribution.queries.lock();
    let delivered = queries
        .get(&query)
        .and_then(|query| query.try_send(connection).ok());
    delivered.ok_or_else(|| io::Error::other("the query has ended on this node"))
}

/// The context with other options. It has no functions: plans bring their own.
pub(super) fn with_config(context: &TaskContext, config: SessionConfig) -> Arc<TaskContext> {
    Arc::new(
        TaskContext::default()
            .with_runtime(context.runtime_env())
            .with_session_config(config),
    )
}

/// The connections of one query on one node.
#[derive(Clone)]
pub(super) struct Transport {
    distribution: Arc<Distribution>,
    query: u128,
    executor: Executor,
    channels: Arc<Mutex<HashMap<NodeId, Channel>>>,
}

/// Runs the tasks of HTTP/2 in the scope of the query, until it ends.
#[derive(Clone)]
struct Executor {
    scope: Arc<Scope>,
    end: CancellationToken,
}

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        tokio::spawn(
            Arc::clone(&self.scope).enter(self.end.clone().run_until_cancelled_owned(task)),
        );
    }
}

impl Transport {
    pub(super) fn new(
        distribution: &Arc<Distribution>,
        query: u128,
        end: CancellationToken,
    ) -> Self {
        Self {
            distribution: Arc::clone(distribution),
            query,
            executor: Executor {
                scope: Scope::current(),
                end,
            },
            channels: Arc::default(),
        }
    }

    /// Makes the library use these connections.
    pub(super) fn configure(&self, config: &mut SessionConfig) {
        let mut options = DistributedConfig::default();
        options.collect_metrics = false;
        options.compression = "none".to_owned();
        options.worker_connection_buffer_budget_bytes = STREAM_BYTES as usize;
        config.set_distributed_option_extension(options);
        config.set_distributed_channel_resolver(self.clone());
    }

    pub(super) fn serve(&self, worker: &Worker, connection: Connection) {
        let service = TowerToHyperService::new(worker.clone().into_worker_server());
        let serving = hyper::server::conn::http2::Builder::new(self.executor.clone())
            .max_concurrent_streams(None)
            .max_pending_accept_reset_streams(usize::MAX)
            .serve_connection(TokioIo::new(connection), service);
        hyper::rt::Executor::execute(&self.executor, serving);
    }

    fn channel(&self, node: NodeId) -> Channel {
        let (distribution, query) = (Arc::clone(&self.distribution), self.query);
        let connector = tower::service_fn(move |_| {
            let distribution = Arc::clone(&distribution);
            async move {
                if node == distribution.settings.nodes.me() {
                    let (near, far) = pair();
                    return deliver(&distribution, query, far).map(|()| TokioIo::new(near));
                }
                let runtime = distribution.runtime.clone();
                let opening = async move {
                    messages::open(&distribution, node, &Opening::Tasks { query }).await
                };
                runtime.spawn(opening).await?.map(TokioIo::new)
            }
        });
        Endpoint::from_static("http://worker")
            .executor(self.executor.clone())
            .initial_stream_window_size(STREAM_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(STREAM_BYTES / 2)
            .connect_with_connector_lazy(connector)
    }
}

#[async_trait]
impl ChannelResolver for Transport {
    async fn get_worker_client_for_url(&self, url: &Url) -> Result<Box<dyn WorkerChannel>> {
        let node = NodeId(
            url.path()
                .parse()
                .map_err(|error| internal_datafusion_err!("{url}: {error}"))?,
        );
        let channel = self
            .channels
            .lock()
            .entry(node)
            .or_insert_with(|| self.channel(node))
            .clone();
        Ok(Box::new(ByPartition(create_worker_client(
            BoxCloneSyncChannel::new(channel),
        ))))
    }
}

/// Makes a call for each partition. Those of one call share a buffer, so a merge that waits for one
/// of them would wait indefinitely once another has filled it.
struct ByPartition(Box<dyn WorkerChannel>);

#[async_trait]
impl WorkerChannel for ByPartition {
    async fn execute_task(
        &mut self,
        headers: HeaderMap,
        request: ExecuteTaskRequest,
        metrics: ExecutionPlanMetricsSet,
        context: &Arc<TaskContext>,
    ) -> Result<Vec<BoxStream<'static, Result<RecordBatch>>>> {
        let mut streams = Vec::new();
        for partition in request.target_partition_start..request.target_partition_end {
            let request = ExecuteTaskRequest {
                task_key: request.task_key,
                target_partition_start: partition,
                target_partition_end: partition + 1,
                producer_head: request.producer_head.clone(),
            };
            streams.extend(
                self.0
                    .execute_task(headers.clone(), request, metrics.clone(), context)
                    .await?,
            );
        }
        Ok(streams)
    }

    async fn coordinator_channel(
        &mut self,
        headers: HeaderMap,
        plan: SetPlanRequest,
        messages: BoxStream<'static, CoordinatorToWorkerMsg>,
        metrics: ExecutionPlanMetricsSet,
        context: &Arc<TaskContext>,
    ) -> Result<BoxStream<'static, Result<WorkerToCoordinatorMsg>>> {
        self.0
            .coordinator_channel(headers, plan, messages, metrics, context)
            .await
    }

    async fn get_worker_info(
        &mut self,
        request: GetWorkerInfoRequest,
    ) -> Result<GetWorkerInfoResponse> {
        self.0.get_worker_info(request).await
    }
}
