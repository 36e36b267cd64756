//! `ClusterService` and `BackupService`.

use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use tonic::{Request, Response, Status};
use watershed_client::services::backup_service_server::BackupService;
use watershed_client::services::cluster_service_server::ClusterService;
use watershed_schema::NodeId;
use watershed_schema::proto::{self, NodeState};

use super::call::{Api, respond, split};
use crate::codes::status;

#[tonic::async_trait]
impl ClusterService for Api {
    async fn describe(
        &self,
        request: Request<proto::DescribeClusterRequest>,
    ) -> Result<Response<proto::DescribeClusterResponse>, Status> {
        let (caller, _) = split(request);
        respond(self.0.describe_cluster(&caller).await)
    }

    async fn drain(
        &self,
        request: Request<proto::NodeRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        self.set_state(request, NodeState::Draining).await
    }

    async fn resume(
        &self,
        request: Request<proto::NodeRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        self.set_state(request, NodeState::Active).await
    }

    async fn remove(
        &self,
        request: Request<proto::NodeRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        self.set_state(request, NodeState::Removed).await
    }

    async fn set_shards(
        &self,
        request: Request<proto::SetShardsRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.set_shards(&caller, request.shards).await;
        respond(done.map(|()| proto::ClusterResponse {}))
    }

    async fn spread(
        &self,
        request: Request<proto::SpreadRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.spread(&caller, request).await;
        respond(done.map(|()| proto::ClusterResponse {}))
    }

    async fn confirm_time(
        &self,
        request: Request<proto::ConfirmTimeRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.confirm_time(&caller, request.time_us);
        respond(done.map(|()| proto::ClusterResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.transfer_leader(&caller, request).await;
        respond(done.map(|()| proto::ClusterResponse {}))
    }
}

impl Api {
    async fn set_state(
        &self,
        request: Request<proto::NodeRequest>,
        state: NodeState,
    ) -> Result<Response<proto::ClusterResponse>, Status> {
        let (caller, request) = split(request);
        let done = self.0.set_node_state(&caller, NodeId(request.node), state);
        respond(done.await.map(|()| proto::ClusterResponse {}))
    }
}

#[tonic::async_trait]
impl BackupService for Api {
    type BackupStream = BoxStream<'static, Result<proto::BackupResponse, Status>>;

    async fn backup(
        &self,
        request: Request<proto::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let (caller, request) = split(request);
        let chunks = self.0.backup(&caller, &request);
        respond(chunks.map(|chunks| chunks.map_err(status).boxed()))
    }
}
