//! `LakeService`: contents, maintenance, deletion and dead letters.

use tonic::{Request, Response, Status};
use watershed_client::services::lake_service_server::LakeService;
use watershed_schema::proto;
use watershed_service::Refusal;

use super::call::{Api, respond, split};
use crate::codes::status;

#[tonic::async_trait]
impl LakeService for Api {
    async fn list_dead_letters(
        &self,
        request: Request<proto::ListDeadLettersRequest>,
    ) -> Result<Response<proto::ListDeadLettersResponse>, Status> {
        let (caller, _) = split(request);
        respond(self.0.list_dead_letters(&caller).await)
    }

    async fn get_dead_letter(
        &self,
        request: Request<proto::GetDeadLetterRequest>,
    ) -> Result<Response<proto::GetDeadLetterResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.get_dead_letter(&caller, request).await)
    }

    async fn purge_dead_letters(
        &self,
        request: Request<proto::PurgeDeadLettersRequest>,
    ) -> Result<Response<proto::PurgeDeadLettersResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.purge_dead_letters(&caller, request.names).await)
    }

    async fn replay_dead_letters(
        &self,
        request: Request<proto::ReplayDeadLettersRequest>,
    ) -> Result<Response<proto::ReplayDeadLettersResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.replay_dead_letters(&caller, request.names).await)
    }

    async fn maintain(
        &self,
        request: Request<proto::MaintainRequest>,
    ) -> Result<Response<proto::MaintainResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.maintain(&caller, request.dry_run).await)
    }

    async fn delete_rows(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let actor = actor_to_delete(&request).map_err(status)?;
        let (caller, _) = split(request);
        respond(Box::pin(self.0.delete_rows(&caller, actor)).await)
    }

    async fn count_rows_to_delete(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::CountRowsToDeleteResponse>, Status> {
        let actor = actor_to_delete(&request).map_err(status)?;
        let (caller, _) = split(request);
        respond(Box::pin(self.0.count_rows_to_delete(&caller, actor)).await)
    }

    async fn list_snapshots(
        &self,
        request: Request<proto::ListSnapshotsRequest>,
    ) -> Result<Response<proto::ListSnapshotsResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.list_snapshots(&caller, &request).await)
    }

    async fn list_files(
        &self,
        request: Request<proto::ListFilesRequest>,
    ) -> Result<Response<proto::ListFilesResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.list_files(&caller, request).await)
    }

    async fn describe_lake(
        &self,
        request: Request<proto::DescribeLakeRequest>,
    ) -> Result<Response<proto::DescribeLakeResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.describe_lake(&caller, &request).await)
    }
}

/// The actor of a deletion, unless all rows are meant.
fn actor_to_delete(request: &Request<proto::DeleteRowsRequest>) -> Result<Option<String>, Refusal> {
    let proto::DeleteRowsRequest { actor, all_rows } = request.get_ref();
    // The command line and the Rust client of 0.1.0 select all rows by sending no actor. They have
    // tonic's default user agent; later ones put their own name first.
    let is_earlier_client = (request.metadata().get("user-agent"))
        .is_some_and(|agent| agent.as_bytes().starts_with(b"tonic/"));
    match (actor.is_empty(), all_rows) {
        (false, false) => Ok(Some(actor.clone())),
        (true, _) if *all_rows || is_earlier_client => Ok(None),
        (true, _) => Err(Refusal::Invalid(
            "actor: must not be empty; to delete all rows of the tenant, set all_rows".to_owned(),
        )),
        (false, true) => Err(Refusal::Invalid(
            "all_rows: cannot be combined with actor".to_owned(),
        )),
    }
}
