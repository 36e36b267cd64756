//! `QueryService`: SQL as a stream of Arrow IPC, live queries, status.

use std::time::Duration;

use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use tonic::{Request, Response, Status};
use watershed_client::services::query_service_server::QueryService;
use watershed_query::{ErrorKind, QueryError, SqlQuery};
use watershed_schema::proto;

use super::{Context, live};
use crate::auth;
use crate::hot_tier::stale;
use crate::refusal::Refusal;
use crate::{sql, tenant};

/// Longest a caller whose query was too big should wait before the next.
const TOO_BIG_RETRY: Duration = Duration::from_secs(1);

pub(super) struct Query(pub(super) Context);

impl From<QueryError> for Refusal {
    fn from(error: QueryError) -> Self {
        let mut reason = error.to_string();
        if matches!(error, QueryError::Lake(_) | QueryError::Internal(_)) {
            tracing::warn!(%error, "a query failed");
            reason = auth::disclose("the query failed on the server", reason);
        }
        let refusal = match error.kind() {
            ErrorKind::InvalidArgument => Self::Invalid(reason),
            ErrorKind::ResourceExhausted => Self::Overloaded {
                reason,
                retry_after: match error {
                    QueryError::Budget(exhausted) => exhausted.retry_after,
                    _ => TOO_BIG_RETRY,
                },
            },
            ErrorKind::DeadlineExceeded => Self::Deadline(reason),
            ErrorKind::Unavailable => Self::Unavailable(reason),
            ErrorKind::Internal => Self::Internal(reason),
        };
        metrics::counter!("watershed_queries_failed_total", "reason" => refusal.as_str())
            .increment(1);
        refusal
    }
}

pub(super) fn status(error: QueryError) -> Status {
    Refusal::from(error).into()
}

#[tonic::async_trait]
impl QueryService for Query {
    type SqlStream = BoxStream<'static, Result<proto::SqlResponse, Status>>;

    async fn sql(
        &self,
        request: Request<proto::SqlRequest>,
    ) -> Result<Response<Self::SqlStream>, Status> {
        let tenant = tenant::of(&request.metadata().clone().into_headers())?;
        let request = request.into_inner();
        let query = SqlQuery {
            tenant,
            params: sql::params(request.params_json.iter().map(String::as_str))?,
            sql: request.sql,
            deadline: sql::deadline(request.deadline_ms),
        };
        let pieces = stale::engine(&self.0.engine, &self.0.node, request.allow_stale)
            .showing_storage(auth::is_operator())
            .sql_encoded(query, Box::<sql::ArrowStream>::default())
            .await
            .map_err(status)?;
        let messages = pieces.map_ok(|arrow_ipc| proto::SqlResponse { arrow_ipc });
        let mut response = Response::new(messages.map_err(status).boxed());
        if request.allow_stale {
            response.metadata_mut().insert(
                stale::HEADER,
                tonic::metadata::MetadataValue::from_static("true"),
            );
        }
        Ok(response)
    }

    type LiveStream = BoxStream<'static, Result<proto::LiveResponse, Status>>;

    async fn live(
        &self,
        request: Request<proto::LiveRequest>,
    ) -> Result<Response<Self::LiveStream>, Status> {
        let tenant = tenant::of(&request.metadata().clone().into_headers())?;
        let requested = request.into_inner();
        let streams = &self.0.streams;
        let live = streams
            .live(tenant, live::request_of(requested))
            .await
            .map_err(Refusal::from)?;
        Ok(Response::new(live::ipc(live, streams)?))
    }

    async fn get_trace(
        &self,
        _: Request<proto::GetTraceRequest>,
    ) -> Result<Response<proto::GetTraceResponse>, Status> {
        unreachable!("the route in `lookup` takes precedence")
    }

    async fn get_session(
        &self,
        _: Request<proto::GetSessionRequest>,
    ) -> Result<Response<proto::GetTraceResponse>, Status> {
        unreachable!("the route in `lookup` takes precedence")
    }

    async fn status(
        &self,
        _: Request<proto::StatusRequest>,
    ) -> Result<Response<proto::StatusResponse>, Status> {
        let shards = self.0.node.replicas().iter().map(shard_status).collect();
        let (me, leader) = self.0.node.me_and_committer();
        let (backlog, failing) = (self.0.node.backlog(), self.0.node.backlog().failing());
        let failing_for = failing
            .as_ref()
            .map_or(Duration::ZERO, |failing| failing.since.elapsed());
        let health = self.0.node.operator().health();
        let response = proto::StatusResponse {
            outages: health.outages(),
            warnings: health.warnings(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            shards,
            node: me.0,
            control_leader_node: leader.map_or(0, |node| node.0),
            archive_backlog_bytes: backlog.used(),
            archive_backlog_max_bytes: backlog.max(),
            archive_failing: archive_failing(&self.0.node),
            archive_failing_ms: u64::try_from(failing_for.as_millis()).unwrap_or(u64::MAX),
        };
        Ok(Response::new(response))
    }
}

/// The reason why archiving fails, or nothing.
pub(crate) fn archive_failing(node: &watershed_actors::Node) -> String {
    let reason = node.backlog().failing().map(|failing| failing.reason);
    auth::disclose("archiving fails", reason.unwrap_or_default())
}

pub(crate) fn shard_status(replica: &watershed_actors::Replica) -> proto::ShardStatus {
    let (positions, group) = (replica.positions(), replica.status());
    proto::ShardStatus {
        shard: u32::from(replica.id().0),
        leader: group.role == watershed_cluster::Role::Leader,
        role: group.role.as_str().to_owned(),
        leader_node: group.leader.map_or(0, |node| node.0),
        voters: group.voters.iter().map(|node| node.0).collect(),
        term: group.term.0,
        trimmed_seq: positions.trimmed().0,
        archived_seq: positions.archived().0,
        staged_seq: positions.staged().0,
        tail_seq: positions.tail().0,
        hot_bytes: replica.hot_bytes(),
    }
}
