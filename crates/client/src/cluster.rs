//! The cluster: what it is made of, and what people have it do.

use std::time::{SystemTime, UNIX_EPOCH};

use watershed_schema::proto::{
    ConfirmTimeRequest, DescribeClusterRequest, DescribeClusterResponse, NodeRequest,
    SetShardsRequest, SpreadRequest, TransferLeaderRequest,
};

use crate::Error;
use crate::credentials::Service;
use crate::services::cluster_service_client::ClusterServiceClient;

/// Of [`crate::Client::cluster`]; any node answers for the cluster.
#[derive(Clone, Debug)]
pub struct ClusterAdmin {
    service: ClusterServiceClient<Service>,
}

impl ClusterAdmin {
    pub(crate) fn new(service: ClusterServiceClient<Service>) -> Self {
        Self { service }
    }

    /// Nodes, replicas, and what the controller does next.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn describe(&self) -> Result<DescribeClusterResponse, Error> {
        Ok(self
            .service
            .clone()
            .describe(DescribeClusterRequest {})
            .await?
            .into_inner())
    }

    /// Has a node give its replicas away; it can be ended when it holds none.
    ///
    /// # Errors
    /// [`Error::Status`]: the node is not known, or the control group has no leader.
    pub async fn drain(&self, node: u64) -> Result<(), Error> {
        self.service.clone().drain(NodeRequest { node }).await?;
        Ok(())
    }

    /// Has a node that drains take replicas again.
    ///
    /// # Errors
    /// As [`Self::drain`].
    pub async fn resume(&self, node: u64) -> Result<(), Error> {
        self.service.clone().resume(NodeRequest { node }).await?;
        Ok(())
    }

    /// Removes a node permanently. Its replicas are recreated elsewhere, and its number is not reused.
    ///
    /// # Errors
    /// As [`Self::drain`]; and when the node answers and holds replicas.
    pub async fn remove(&self, node: u64) -> Result<(), Error> {
        self.service.clone().remove(NodeRequest { node }).await?;
        Ok(())
    }

    /// Hands the leadership of a shard to one of its voters.
    ///
    /// # Errors
    /// [`Error::Status`]: the shard is not known, or the node does not take over.
    pub async fn transfer_leader(&self, shard: u32, to: u64) -> Result<(), Error> {
        self.service
            .clone()
            .transfer_leader(TransferLeaderRequest { shard, to })
            .await?;
        Ok(())
    }

    /// Raises the number of shards. [`Self::describe`] shows when the new ones are in use.
    ///
    /// # Errors
    /// [`Error::Status`]: the cluster has more shards, or a node runs an earlier release.
    pub async fn set_shards(&self, shards: u32) -> Result<(), Error> {
        let request = SetShardsRequest { shards };
        self.service.clone().set_shards(request).await?;
        Ok(())
    }

    /// Confirms that the nodes' clocks are right after a jump ahead, so that retention continues.
    ///
    /// # Errors
    /// [`Error::Status`]: the node's clock differs from `now`, from another node's or from the bucket's.
    pub async fn confirm_time(&self, now: SystemTime) -> Result<(), Error> {
        let since = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let time_us = since.as_micros().try_into().unwrap_or(i64::MAX);
        let request = ConfirmTimeRequest { time_us };
        self.service.clone().confirm_time(request).await?;
        Ok(())
    }

    /// Sends a tenant's new events to this many shards.
    ///
    /// # Errors
    /// [`Error::Status`]: the cluster has fewer shards, or a node runs an earlier release.
    pub async fn spread(&self, tenant: &str, shards: u32) -> Result<(), Error> {
        let tenant = tenant.to_owned();
        let request = SpreadRequest { tenant, shards };
        self.service.clone().spread(request).await?;
        Ok(())
    }
}
