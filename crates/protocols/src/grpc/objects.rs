//! `ObjectService`.

use tonic::{Request, Response, Status};
use watershed_client::services::object_service_server::ObjectService;
use watershed_schema::proto;

use super::call::{Api, respond, split};

#[tonic::async_trait]
impl ObjectService for Api {
    async fn put_object(
        &self,
        request: Request<proto::PutObjectRequest>,
    ) -> Result<Response<proto::PutObjectResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.put_object(&caller, request).await)
    }

    async fn get_object(
        &self,
        request: Request<proto::GetObjectRequest>,
    ) -> Result<Response<proto::Object>, Status> {
        let (caller, request) = split(request);
        respond(self.0.get_object(&caller, request).await)
    }

    async fn list_objects(
        &self,
        request: Request<proto::ListObjectsRequest>,
    ) -> Result<Response<proto::ListObjectsResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.list_objects(&caller, request).await)
    }

    async fn delete_object(
        &self,
        request: Request<proto::DeleteObjectRequest>,
    ) -> Result<Response<proto::DeleteObjectResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.delete_object(&caller, request).await;
        respond(done.map(|()| proto::DeleteObjectResponse {}))
    }
}
