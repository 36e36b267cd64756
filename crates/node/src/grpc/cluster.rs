//! `ClusterService`: status and administration of the cluster.

use tonic::{Request, Response, Status};
use watershed_actors::{Node, Operator, OperatorError};
use watershed_client::services::cluster_service_server::ClusterService;
use watershed_schema::proto::{
    ClusterResponse, DescribeClusterRequest, DescribeClusterResponse, NodeRequest, NodeState,
    TransferLeaderRequest,
};
use watershed_schema::{GroupId, NodeId, ShardId};

use crate::refusal::Refusal;

pub(super) struct Cluster(pub(super) Node);

#[tonic::async_trait]
impl ClusterService for Cluster {
    async fn describe(
        &self,
        _: Request<DescribeClusterRequest>,
    ) -> Result<Response<DescribeClusterResponse>, Status> {
        let operator = self.0.operator();
        let replicas = operator.replicas().await;
        let health = operator.health();
        let response = DescribeClusterResponse {
            outages: health.outages(),
            warnings: health.warnings(),
            cluster_id: self.0.cluster().cluster_id.clone(),
            nodes: operator.nodes(),
            next_step: operator.next_step(&replicas).unwrap_or_default(),
            replicas,
            ..Default::default()
        };
        Ok(Response::new(response))
    }

    async fn drain(
        &self,
        request: Request<NodeRequest>,
    ) -> Result<Response<ClusterResponse>, Status> {
        self.set_state(request, NodeState::Draining).await
    }

    async fn resume(
        &self,
        request: Request<NodeRequest>,
    ) -> Result<Response<ClusterResponse>, Status> {
        self.set_state(request, NodeState::Active).await
    }

    async fn remove(
        &self,
        request: Request<NodeRequest>,
    ) -> Result<Response<ClusterResponse>, Status> {
        self.set_state(request, NodeState::Removed).await
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<ClusterResponse>, Status> {
        let TransferLeaderRequest { shard, to } = request.into_inner();
        crate::auth::audit_detail("shard", shard);
        crate::auth::audit_detail("node", to);
        let known = |shard: &u16| usize::from(*shard) < self.0.shards().len();
        let id = u16::try_from(shard).ok().filter(known);
        let id = id.ok_or_else(|| {
            Refusal::Invalid(format!(
                "shard: {shard}, must be below {}",
                self.0.shards().len()
            ))
        })?;
        let done = self
            .operator()
            .transfer(GroupId::of_shard(ShardId(id)), NodeId(to))
            .await;
        done.map_err(refusal)?;
        Ok(Response::new(ClusterResponse {}))
    }
}

impl Cluster {
    fn operator(&self) -> &Operator {
        self.0.operator()
    }

    async fn set_state(
        &self,
        request: Request<NodeRequest>,
        state: NodeState,
    ) -> Result<Response<ClusterResponse>, Status> {
        let node = NodeId(request.into_inner().node);
        crate::auth::audit_detail("node", node.0);
        self.operator()
            .set_state(node, state)
            .await
            .map_err(refusal)?;
        Ok(Response::new(ClusterResponse {}))
    }
}

fn refusal(error: OperatorError) -> Refusal {
    match error {
        OperatorError::Invalid(reason) => Refusal::Invalid(reason),
        error => Refusal::Unavailable(error.to_string()),
    }
}
