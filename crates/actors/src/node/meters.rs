//! The counts of received events, of this node and of the others.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use watershed_schema::NodeId;
use watershed_schema::proto::PeerUsage;
use watershed_usage::{Day, Meter, Tally};

use super::Node;
use crate::peers::Method;

const DEADLINE: Duration = Duration::from_secs(2);

impl Node {
    /// The meter of this node.
    #[must_use]
    pub fn meter(&self) -> &Meter {
        self.inner.control.route().local.meter()
    }

    /// As [`Meter::read`] on each node of the cluster; `None` for one that does not answer.
    pub async fn read_meters(
        &self,
        days: &RangeInclusive<Day>,
        tenants: &[String],
    ) -> BTreeMap<NodeId, Option<Tally>> {
        let (route, view) = (self.inner.control.route(), self.cluster());
        let request = PeerUsage {
            from_day: days.start().0,
            to_day: days.end().0,
            tenants: tenants.to_vec(),
        };
        let read = async |node: NodeId, revision: u32| {
            if node == route.me {
                return Some(self.meter().read(days, tenants));
            }
            if revision < watershed_cluster::POLICIES_REVISION || !route.is_reachable(node) {
                return None;
            }
            let answer = route.request_node(
                node,
                Method::Usage,
                request.encode_to_vec().into(),
                DEADLINE,
            );
            serde_json::from_slice(&answer.await.ok()?.usage).ok()
        };
        let nodes = Vec::from_iter(view.current_nodes().map(|(id, node)| (id, node.revision)));
        let readings = join_all(nodes.iter().map(|(id, revision)| read(*id, *revision))).await;
        nodes.into_iter().map(|(id, _)| id).zip(readings).collect()
    }
}
