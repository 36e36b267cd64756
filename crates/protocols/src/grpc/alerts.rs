//! `AlertService`.

use tonic::{Request, Response, Status};
use watershed_client::services::alert_service_server::AlertService;
use watershed_schema::proto;

use super::call::{Api, respond, split};

#[tonic::async_trait]
impl AlertService for Api {
    async fn apply_rules(
        &self,
        request: Request<proto::ApplyRulesRequest>,
    ) -> Result<Response<proto::ApplyRulesResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.apply_rules(&caller, request).await)
    }

    async fn dismiss_alerts(
        &self,
        request: Request<proto::DismissAlertsRequest>,
    ) -> Result<Response<proto::DismissAlertsResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.dismiss_alerts(&caller, request).await)
    }

    async fn list_rules(
        &self,
        request: Request<proto::ListRulesRequest>,
    ) -> Result<Response<proto::ListRulesResponse>, Status> {
        respond(self.0.rules(&split(request).0).await)
    }

    async fn test_rules(
        &self,
        request: Request<proto::TestRulesRequest>,
    ) -> Result<Response<proto::TestRulesResponse>, Status> {
        let (caller, request) = split(request);
        respond(self.0.test_rules(&caller, request).await)
    }
}
