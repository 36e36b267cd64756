//! `SourceMapService`.

use tonic::{Request, Response, Status};
use watershed_client::services::source_map_service_server::SourceMapService;
use watershed_schema::proto;

use super::call::{Api, respond, split};

#[tonic::async_trait]
impl SourceMapService for Api {
    async fn upload_source_maps(
        &self,
        request: Request<proto::UploadSourceMapsRequest>,
    ) -> Result<Response<proto::UploadSourceMapsResponse>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.upload_source_maps(&caller, request)).await)
    }

    async fn list_source_maps(
        &self,
        request: Request<proto::ListSourceMapsRequest>,
    ) -> Result<Response<proto::ListSourceMapsResponse>, Status> {
        let (caller, _) = split(request);
        respond(Box::pin(self.0.list_source_maps(&caller)).await)
    }

    async fn delete_source_maps(
        &self,
        request: Request<proto::DeleteSourceMapsRequest>,
    ) -> Result<Response<proto::DeleteSourceMapsResponse>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.delete_source_maps(&caller, request)).await)
    }
}
