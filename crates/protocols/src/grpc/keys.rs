//! `KeyService`.

use tonic::{Request, Response, Status};
use watershed_client::services::key_service_server::KeyService;
use watershed_schema::proto;

use super::call::{Api, respond, split};

#[tonic::async_trait]
impl KeyService for Api {
    async fn create_key(
        &self,
        request: Request<proto::CreateKeyRequest>,
    ) -> Result<Response<proto::CreatedKey>, Status> {
        let (caller, request) = split(request);
        respond(caller.create_key(request).await)
    }

    async fn list_keys(
        &self,
        request: Request<proto::ListKeysRequest>,
    ) -> Result<Response<proto::ListKeysResponse>, Status> {
        let (caller, _) = split(request);
        respond(caller.list_keys().await)
    }

    async fn revoke_key(
        &self,
        request: Request<proto::RevokeKeyRequest>,
    ) -> Result<Response<proto::ApiKey>, Status> {
        let (caller, request) = split(request);
        respond(caller.revoke_key(request).await)
    }

    async fn rotate_key(
        &self,
        request: Request<proto::RotateKeyRequest>,
    ) -> Result<Response<proto::CreatedKey>, Status> {
        let (caller, request) = split(request);
        respond(caller.rotate_key(request).await)
    }
}
