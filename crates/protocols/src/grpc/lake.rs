//! `LakeService`: contents, maintenance, deletion and dead letters.

use tonic::{Request, Response, Status};
use watershed_client::services::lake_service_server::LakeService;
use watershed_schema::proto::{self, deletion_request::Rows};
use watershed_service::Refusal;
use watershed_service::RowsToDelete;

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
        let wanted = request.get_ref();
        if !(wanted.person.is_empty() && wanted.import.is_empty()) {
            let message = "person, import: only the call Delete takes them";
            return Err(status(Refusal::Invalid(message.to_owned())));
        }
        self.delete(request).await
    }

    async fn delete(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let rows = rows_to_delete(&request).map_err(status)?;
        let (caller, _) = split(request);
        respond(Box::pin(self.0.delete_rows(&caller, rows, false)).await)
    }

    async fn delete_many(
        &self,
        request: Request<proto::DeleteManyRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let (caller, request) = split(request);
        let rows = many_to_delete(request).map_err(status)?;
        respond(Box::pin(self.0.delete_rows(&caller, rows, false)).await)
    }

    async fn count_many_to_delete(
        &self,
        request: Request<proto::DeleteManyRequest>,
    ) -> Result<Response<proto::CountRowsToDeleteResponse>, Status> {
        let (caller, request) = split(request);
        let rows = many_to_delete(request).map_err(status)?;
        respond(Box::pin(self.0.count_rows_to_delete(&caller, rows)).await)
    }

    async fn delete_matching(
        &self,
        request: Request<proto::DeleteMatchingRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let (caller, request) = split(request);
        respond(
            Box::pin(
                self.0
                    .delete_rows(&caller, RowsToDelete::Matching(request), false),
            )
            .await,
        )
    }

    async fn count_matching(
        &self,
        request: Request<proto::DeleteMatchingRequest>,
    ) -> Result<Response<proto::CountRowsToDeleteResponse>, Status> {
        let (caller, request) = split(request);
        respond(
            Box::pin(
                self.0
                    .count_rows_to_delete(&caller, RowsToDelete::Matching(request)),
            )
            .await,
        )
    }

    async fn preview_deletion(
        &self,
        request: Request<proto::DeletionRequest>,
    ) -> Result<Response<proto::DeletionPreview>, Status> {
        let (caller, request) = split(request);
        let rows = selected(request.rows).map_err(status)?;
        respond(Box::pin(self.0.preview_deletion(&caller, rows)).await)
    }

    async fn run_deletion(
        &self,
        request: Request<proto::DeletionRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let (caller, request) = split(request);
        let rows = selected(request.rows).map_err(status)?;
        respond(Box::pin(self.0.delete_rows(&caller, rows, request.confirmed)).await)
    }

    async fn cancel_deletion(
        &self,
        request: Request<proto::CancelDeletionRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.cancel_deletion(&caller, &request.id)).await)
    }

    async fn list_deletions(
        &self,
        request: Request<proto::ListDeletionsRequest>,
    ) -> Result<Response<proto::ListDeletionsResponse>, Status> {
        let (caller, _) = split(request);
        respond(self.0.list_deletions(&caller))
    }

    async fn count_rows_to_delete(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::CountRowsToDeleteResponse>, Status> {
        let rows = rows_to_delete(&request).map_err(status)?;
        let (caller, _) = split(request);
        respond(Box::pin(self.0.count_rows_to_delete(&caller, rows)).await)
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

fn selected(rows: Option<Rows>) -> Result<RowsToDelete, Refusal> {
    match rows {
        Some(Rows::One(wanted)) => rows_to_delete(&Request::new(wanted)),
        Some(Rows::Many(wanted)) => many_to_delete(wanted),
        Some(Rows::Matching(wanted)) => Ok(RowsToDelete::Matching(wanted)),
        Some(Rows::Text(wanted)) => Ok(RowsToDelete::Text(wanted)),
        None => Err(Refusal::Invalid(
            "rows: one of `one`, `many`, `matching` and `text` must be set".to_owned(),
        )),
    }
}

fn many_to_delete(wanted: proto::DeleteManyRequest) -> Result<RowsToDelete, Refusal> {
    let with_traces = wanted.persons_with_traces;
    match (wanted.actors.len(), wanted.persons.len(), with_traces.len()) {
        (1.., 0, 0) => Ok(RowsToDelete::Actors(wanted.actors)),
        (0, 1.., 0) => Ok(RowsToDelete::Persons(wanted.persons)),
        (0, 0, 1..) => Ok(RowsToDelete::PersonsWithTraces(with_traces)),
        (actors, persons, 0) => Err(Refusal::Invalid(format!(
            "actors, persons: exactly one of them must have ids; they have {actors} and {persons}"
        ))),
        _ => Err(Refusal::Invalid(
            "persons_with_traces: cannot be combined with actors or persons".to_owned(),
        )),
    }
}

fn rows_to_delete(request: &Request<proto::DeleteRowsRequest>) -> Result<RowsToDelete, Refusal> {
    let wanted = request.get_ref();
    // The command line and the Rust client of 0.1.0 select all rows by sending no actor. They have
    // tonic's default user agent; later ones put their own name first.
    let is_earlier_client = (request.metadata().get("user-agent"))
        .is_some_and(|agent| agent.as_bytes().starts_with(b"tonic/"));
    let given = |id: &String| Some(id.clone()).filter(|id| !id.is_empty());
    let one = |id| given(id).map(|id| vec![id]);
    let fields = [
        ("actor", one(&wanted.actor).map(RowsToDelete::Actors)),
        ("person", one(&wanted.person).map(RowsToDelete::Persons)),
        ("import", given(&wanted.import).map(RowsToDelete::Import)),
        ("all_rows", wanted.all_rows.then_some(RowsToDelete::All)),
    ];
    let mut set = (fields.into_iter()).filter_map(|(field, rows)| Some((field, rows?)));
    match (set.next(), set.next()) {
        (Some((_, rows)), None) => Ok(rows),
        (Some((first, _)), Some((second, _))) => Err(Refusal::Invalid(format!(
            "{second}: cannot be combined with {first}"
        ))),
        (None, _) if is_earlier_client => Ok(RowsToDelete::All),
        (None, _) => Err(Refusal::Invalid(
            "actor: must not be empty; to delete all rows of the tenant, set all_rows".to_owned(),
        )),
    }
}
