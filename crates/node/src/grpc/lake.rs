//! `LakeService`: what is in the lake, what it refused, and once more.

use tonic::{Request, Response, Status};
use watershed_client::services::lake_service_server::LakeService;
use watershed_schema::proto;

use super::{Context, dead_letters, lake_contents as contents, lake_deletion};
use crate::auth;
use crate::refusal::Refusal;

pub(super) struct LakeApi(pub(super) Context);

#[tonic::async_trait]
impl LakeService for LakeApi {
    async fn list_dead_letters(
        &self,
        _: Request<proto::ListDeadLettersRequest>,
    ) -> Result<Response<proto::ListDeadLettersResponse>, Status> {
        Ok(Response::new(dead_letters::list(&self.0.node).await?))
    }

    async fn get_dead_letter(
        &self,
        request: Request<proto::GetDeadLetterRequest>,
    ) -> Result<Response<proto::GetDeadLetterResponse>, Status> {
        Ok(Response::new(
            dead_letters::get(&self.0.node, request.into_inner()).await?,
        ))
    }

    async fn purge_dead_letters(
        &self,
        request: Request<proto::PurgeDeadLettersRequest>,
    ) -> Result<Response<proto::PurgeDeadLettersResponse>, Status> {
        auth::audit_detail("names", request.get_ref().names.clone());
        let response = dead_letters::purge(&self.0.node, request.into_inner().names).await?;
        auth::audit_failure(response.purged.iter().map(|one| &one.refused));
        Ok(Response::new(response))
    }

    async fn replay_dead_letters(
        &self,
        request: Request<proto::ReplayDeadLettersRequest>,
    ) -> Result<Response<proto::ReplayDeadLettersResponse>, Status> {
        auth::audit_detail("names", request.get_ref().names.clone());
        let replayed = self
            .0
            .node
            .replay_dead_letters(request.into_inner().names)
            .await
            .map_err(|error| Refusal::Unavailable(error.to_string()))?;
        auth::audit_failure(replayed.iter().map(|one| &one.refused));
        Ok(Response::new(proto::ReplayDeadLettersResponse { replayed }))
    }

    async fn maintain(
        &self,
        request: Request<proto::MaintainRequest>,
    ) -> Result<Response<proto::MaintainResponse>, Status> {
        auth::audit_detail("dry_run", request.get_ref().dry_run);
        let steps = self
            .0
            .node
            .maintain(request.into_inner().dry_run)
            .await
            .map_err(|error| Refusal::Unavailable(error.to_string()))?;
        auth::audit_failure(steps.iter().map(|step| &step.failed));
        Ok(Response::new(proto::MaintainResponse { steps }))
    }

    async fn delete_rows(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::DeleteRowsResponse>, Status> {
        let (tenant, actor) = lake_deletion::selection(request)?;
        auth::audit_detail("actor", actor.clone());
        let deleted = self.0.node.delete(&tenant, actor).await;
        let mut steps = deleted.map_err(|error| {
            tracing::warn!(%error, "a deletion failed");
            Refusal::Unavailable(auth::disclose("the deletion failed", error.to_string()))
        })?;
        auth::audit_detail(
            "rows",
            steps.iter().map(|step| step.rows_removed).sum::<u64>(),
        );
        auth::audit_failure(steps.iter().map(|step| &step.failed));
        if !auth::is_operator() {
            // The rewritten files have the rows of other tenants too.
            for step in &mut steps {
                (step.bytes_removed, step.bytes_added) = (0, 0);
                step.failed = auth::disclose("this step failed", std::mem::take(&mut step.failed));
            }
        }
        Ok(Response::new(proto::DeleteRowsResponse { steps }))
    }

    async fn count_rows_to_delete(
        &self,
        request: Request<proto::DeleteRowsRequest>,
    ) -> Result<Response<proto::CountRowsToDeleteResponse>, Status> {
        let (tenant, actor) = lake_deletion::selection(request)?;
        let counted = Box::pin(lake_deletion::count(&self.0, tenant, actor)).await?;
        Ok(Response::new(counted))
    }

    async fn list_snapshots(
        &self,
        request: Request<proto::ListSnapshotsRequest>,
    ) -> Result<Response<proto::ListSnapshotsResponse>, Status> {
        Ok(Response::new(
            contents::snapshots(self.0.lake.as_deref(), &request.into_inner()).await?,
        ))
    }

    async fn list_files(
        &self,
        request: Request<proto::ListFilesRequest>,
    ) -> Result<Response<proto::ListFilesResponse>, Status> {
        Ok(Response::new(
            contents::files(self.0.lake.as_deref(), request.into_inner()).await?,
        ))
    }

    async fn describe_lake(
        &self,
        request: Request<proto::DescribeLakeRequest>,
    ) -> Result<Response<proto::DescribeLakeResponse>, Status> {
        Ok(Response::new(
            contents::partitions(self.0.lake.as_deref(), &request.into_inner()).await?,
        ))
    }
}
