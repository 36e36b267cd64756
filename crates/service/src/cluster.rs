//! The administration of the cluster, and its backups.

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::OperatorError;
use watershed_backup::Chunks;
use watershed_schema::proto::{
    BackupRequest, DescribeClusterResponse, NodeState, SpreadRequest, TransferLeaderRequest,
};
use watershed_schema::{GroupId, NodeId, ShardId, TenantId};
use watershed_supervision::boxed;

use crate::Service;

impl Service {
    /// The nodes and replicas of the cluster.
    #[boxed]
    pub async fn describe_cluster(
        &self,
        caller: &Caller,
    ) -> Result<DescribeClusterResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        Ok(self.parts.node.operator().describe().await)
    }

    /// Drains, resumes or removes a node.
    #[boxed]
    pub async fn set_node_state(
        &self,
        caller: &Caller,
        node: NodeId,
        state: NodeState,
    ) -> Result<(), Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("node", node.0);
        let operator = self.parts.node.operator();
        operator.set_state(node, state).await.map_err(refusal)
    }

    /// Makes another replica the leader of a shard.
    #[boxed]
    pub async fn transfer_leader(
        &self,
        caller: &Caller,
        request: TransferLeaderRequest,
    ) -> Result<(), Refusal> {
        caller.require(Access::ClusterAdmin)?;
        let (TransferLeaderRequest { shard, to }, node) = (request, &self.parts.node);
        caller.audit_detail("shard", shard);
        caller.audit_detail("node", to);
        let shards = node.shards().len();
        let id = u16::try_from(shard)
            .ok()
            .filter(|id| usize::from(*id) < shards)
            .ok_or_else(|| Refusal::Invalid(format!("shard: {shard}, must be below {shards}")))?;
        let group = GroupId::of_shard(ShardId(id));
        let transferred = node.operator().transfer(group, NodeId(to)).await;
        transferred.map_err(refusal)
    }

    /// Raises the number of shards.
    #[boxed]
    pub async fn set_shards(&self, caller: &Caller, shards: u32) -> Result<(), Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("shards", shards);
        let operator = self.parts.node.operator();
        operator.set_shards(shards).await.map_err(refusal)
    }

    /// Sends a tenant's new events to a number of shards.
    #[boxed]
    pub async fn spread(&self, caller: &Caller, request: SpreadRequest) -> Result<(), Refusal> {
        caller.require(Access::ClusterAdmin)?;
        let tenant =
            TenantId::new(&request.tenant).map_err(|error| Refusal::Invalid(error.to_string()))?;
        caller.audit_detail("tenant", tenant.as_str());
        caller.audit_detail("shards", request.shards);
        let operator = self.parts.node.operator();
        operator
            .spread(&tenant, request.shards)
            .await
            .map_err(refusal)
    }

    /// Accepts this node's clock after a jump, if it shows the caller's time.
    pub fn confirm_time(&self, caller: &Caller, time_us: i64) -> Result<(), Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("time_us", time_us);
        let confirmed = self.parts.node.clock().confirm(time_us);
        confirmed.map_err(|doubt| Refusal::Precondition(doubt.to_string()))
    }

    /// Starts a backup of the cluster.
    pub fn backup(&self, caller: &Caller, request: &BackupRequest) -> Result<Chunks, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        self.backups.start(request)
    }
}

fn refusal(error: OperatorError) -> Refusal {
    match error {
        OperatorError::Invalid(reason) => Refusal::Invalid(reason),
        error => Refusal::unavailable(error),
    }
}
