//! `PolicyService`.

use tonic::{Request, Response, Status};
use watershed_client::services::policy_service_server::PolicyService;
use watershed_schema::proto;

use super::call::{Api, respond, split};

#[tonic::async_trait]
impl PolicyService for Api {
    async fn list_policies(
        &self,
        request: Request<proto::ListPoliciesRequest>,
    ) -> Result<Response<proto::ListPoliciesResponse>, Status> {
        let (caller, _) = split(request);
        respond(Box::pin(self.0.list_policies(&caller)).await)
    }

    async fn get_policy(
        &self,
        request: Request<proto::GetPolicyRequest>,
    ) -> Result<Response<proto::StoredPolicy>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.get_policy(&caller, request)).await)
    }

    async fn apply_policy(
        &self,
        request: Request<proto::PolicyRequest>,
    ) -> Result<Response<proto::StoredPolicy>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.apply_policy(&caller, request)).await)
    }

    async fn preview_policy(
        &self,
        request: Request<proto::PolicyRequest>,
    ) -> Result<Response<proto::PolicyPreview>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.preview_policy(&caller, request)).await)
    }

    async fn delete_policy(
        &self,
        request: Request<proto::GetPolicyRequest>,
    ) -> Result<Response<proto::StoredPolicy>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.delete_policy(&caller, request)).await)
    }

    async fn get_usage(
        &self,
        request: Request<proto::UsageRequest>,
    ) -> Result<Response<proto::UsageResponse>, Status> {
        let (caller, request) = split(request);
        respond(Box::pin(self.0.usage(&caller, request)).await)
    }

    async fn get_largest(
        &self,
        request: Request<proto::LargestRequest>,
    ) -> Result<Response<proto::LargestResponse>, Status> {
        let (caller, _) = split(request);
        respond(Box::pin(self.0.largest(&caller)).await)
    }
}
