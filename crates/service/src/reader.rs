//! The checks before every read of events.

use std::time::Duration;

use watershed_access::{Access, Caller, Refusal};
use watershed_lake::integrity::OtherOwner;
use watershed_schema::TenantId;

use crate::Service;

/// Longer than a query waits before it does without the lake.
const OWNER_DEADLINE: Duration = Duration::from_secs(5);

impl Service {
    /// The tenant whose events the caller may read.
    pub(crate) async fn reader(&self, caller: &Caller) -> Result<TenantId, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        self.check_lake(caller).await?;
        Ok(tenant)
    }

    /// Checks that the caller may read the lake at all.
    pub(crate) async fn check_lake(&self, caller: &Caller) -> Result<(), Refusal> {
        if self.parts.is_lake_new
            && caller.is_before_first_key()
            && !self.parts.node.storage().is_lake_verified()
        {
            Box::pin(self.check_lake_owner()).await?;
        }
        Ok(())
    }

    /// Keeps a new, open node from serving another cluster's lake.
    ///
    /// A node starts without a lake that does not respond in time, and learns its owner later. If
    /// the node replaces a lost data folder, that lake holds data that needed a key. While the lake
    /// does not respond, the hot tier is served.
    async fn check_lake_owner(&self) -> Result<(), Refusal> {
        let Some(lake) = &self.parts.lake else {
            return Ok(());
        };
        match tokio::time::timeout(OWNER_DEADLINE, lake.owner()).await {
            Ok(Ok(Some(owner))) if owner.cluster_id != self.parts.node.cluster().cluster_id => {
                Err(Refusal::unavailable(OtherOwner(owner)))
            }
            _ => Ok(()),
        }
    }
}
