//! `QueryService`: SQL as a stream of Arrow IPC, live queries, status.

use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};
use watershed_client::services::query_service_server::QueryService;
use watershed_schema::proto;
use watershed_service::Statement;

use super::call::{Api, respond, split};
use super::live;
use crate::codes::status;
use crate::{headers, sql};

#[tonic::async_trait]
impl QueryService for Api {
    type SqlStream = BoxStream<'static, Result<proto::SqlResponse, Status>>;

    async fn sql(
        &self,
        request: Request<proto::SqlRequest>,
    ) -> Result<Response<Self::SqlStream>, Status> {
        let (caller, request) = split(request);
        let statement = Statement {
            params: sql::params(request.params_json.iter().map(String::as_str)).map_err(status)?,
            sql: request.sql,
            deadline: sql::deadline(request.deadline_ms),
            allow_stale: request.allow_stale,
        };
        let encoder = Box::<sql::ArrowStream>::default();
        let pieces = self.0.execute_encoded(&caller, statement, encoder).await;
        let messages = pieces
            .map_err(status)?
            .map_ok(|arrow_ipc| proto::SqlResponse { arrow_ipc });
        let mut response = Response::new(messages.map_err(status).boxed());
        if request.allow_stale {
            let value = MetadataValue::from_static("true");
            response.metadata_mut().insert(headers::STALE, value);
        }
        Ok(response)
    }

    type LiveStream = BoxStream<'static, Result<proto::LiveResponse, Status>>;

    async fn live(
        &self,
        request: Request<proto::LiveRequest>,
    ) -> Result<Response<Self::LiveStream>, Status> {
        let (caller, request) = split(request);
        let streams = self.0.subscriptions(&caller).await.map_err(status)?;
        let query = streams.live(live::request_of(request)).await;
        Ok(Response::new(live::ipc(query.map_err(status)?, streams)?))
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
        request: Request<proto::StatusRequest>,
    ) -> Result<Response<proto::StatusResponse>, Status> {
        let (caller, _) = split(request);
        respond(self.0.status(&caller))
    }
}
