//! Keeps a new, open node from serving another cluster's lake.
//!
//! A node starts without a lake that does not respond in time, and learns its owner later. If the
//! node replaces a lost data folder, that lake holds data that needed a key.

use std::sync::Arc;
use std::time::Duration;

use watershed_actors::Node;
use watershed_lake::Lake;
use watershed_lake::integrity::OtherOwner;

use super::endpoints::{Access, Endpoint};
use crate::refusal::Refusal;

/// Longer than a query waits before it does without the lake.
const OWNER_DEADLINE: Duration = Duration::from_secs(5);
const WITHOUT_EVENTS: [&str; 2] = ["/v1/status", "/watershed.v1.QueryService/Status"];

/// A lake that the data folder has not used before.
#[derive(Clone)]
pub(super) struct NewLake {
    pub(super) lake: Arc<Lake>,
    pub(super) node: Node,
}

impl NewLake {
    /// Refuses a read if the lake has another owner. While it does not respond, the hot tier is served.
    pub(super) async fn check(&self, endpoint: &Endpoint) -> Result<(), Refusal> {
        if endpoint.access != Access::Query
            || WITHOUT_EVENTS.contains(&endpoint.path)
            || self.node.storage().is_lake_verified()
        {
            return Ok(());
        }
        let owner = tokio::time::timeout(OWNER_DEADLINE, Box::pin(self.lake.owner())).await;
        match owner {
            Ok(Ok(Some(owner))) if owner.cluster_id != self.node.cluster().cluster_id => {
                Err(Refusal::Unavailable(OtherOwner(owner).to_string()))
            }
            _ => Ok(()),
        }
    }
}
