//! The counts of received events, of this node and of the others.

use std::ops::RangeInclusive;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use watershed_cluster::{METERS_REVISION, POLICIES_REVISION};
use watershed_schema::NodeId;
use watershed_schema::proto::PeerUsage;
use watershed_supervision::boxed;
use watershed_usage::{Day, Meter, MeterId, Readings, Tally};

use super::Node;
use crate::shard::peers::Method;

const DEADLINE: Duration = Duration::from_secs(2);

impl Node {
    /// The meter of this node.
    #[must_use]
    pub fn meter(&self) -> &Meter {
        self.inner.control.route().local.meter()
    }

    /// Counts the events of a request. While another node runs release 0.1.3, they go to the meter
    /// with this node's number: that node reads no other, and would record any other under that number.
    pub fn count_received(&self, counts: &Tally) {
        let (me, view) = (self.inner.control.route().me, self.cluster());
        let is_numbered = view.current_nodes().any(|(id, node)| {
            id != me && (POLICIES_REVISION..METERS_REVISION).contains(&node.revision)
        });
        let meter = self.meter();
        meter.add(
            if is_numbered {
                MeterId(me.0)
            } else {
                meter.id()
            },
            counts,
        );
    }

    /// Merges [`Meter::read`] of all nodes. Also returns the number of those that did not answer.
    #[boxed]
    pub async fn read_meters(
        &self,
        days: &RangeInclusive<Day>,
        tenants: &[String],
        with_copies: bool,
    ) -> (Readings, usize) {
        let (route, view) = (self.inner.control.route(), self.cluster());
        let request = PeerUsage {
            from_day: days.start().0,
            to_day: days.end().0,
            tenants: tenants.to_vec(),
            with_copies,
        };
        let read = async |node: NodeId, revision: u32| {
            if revision < POLICIES_REVISION || !route.is_reachable(node) {
                return None;
            }
            let answer = route.request_node(
                node,
                Method::Usage,
                request.encode_to_vec().into(),
                DEADLINE,
            );
            let answer = answer.await.ok()?;
            let mut readings = match &answer.meters[..] {
                [] => Readings::default(),
                json => serde_json::from_slice(json).ok()?,
            };
            readings.raise(
                MeterId(node.0),
                &serde_json::from_slice(&answer.usage).ok()?,
            );
            Some(readings)
        };
        let others = view.current_nodes().filter(|(id, _)| *id != route.me);
        let others = Vec::from_iter(others.map(|(id, node)| (id, node.revision)));
        let answers = join_all(others.iter().map(|(id, revision)| read(*id, *revision))).await;
        let mut all = self.meter().read(days, tenants, with_copies);
        for readings in answers.iter().flatten() {
            all.raise_to(readings);
        }
        (all, answers.iter().filter(|one| one.is_none()).count())
    }
}
