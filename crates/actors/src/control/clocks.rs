//! Compares this node's clock with those of the other nodes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;
use ractor::ActorProcessingErr;
use watershed_schema::NodeId;

use crate::Method;
use crate::common::clock::PeerTime;
use crate::common::tick::Tick;
use crate::control::ControlHandle;

/// The body of a [`Method::Replicas`] that wants only the time. Releases up to 0.1.4 ignore it, and
/// respond without one.
pub(crate) const ONLY_CLOCK: &[u8] = b"clock";
/// Also the largest error of a comparison.
const DEADLINE: Duration = Duration::from_secs(3);

/// The time between comparisons with the same nodes.
const INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Clocks {
    control: ControlHandle,
    /// The start of the last comparison, and the nodes that were reachable then.
    last: Option<(Instant, Vec<NodeId>)>,
}

impl Clocks {
    pub(crate) fn new(control: ControlHandle) -> Self {
        let last = None;
        Self { control, last }
    }

    /// A node that has become reachable is asked at once: it may make a quorum, and writes are dated from then.
    fn is_due(&self, reachable: &[NodeId]) -> bool {
        self.last.as_ref().is_none_or(|(at, asked)| {
            at.elapsed() >= INTERVAL || reachable.iter().any(|id| !asked.contains(id))
        })
    }
}

impl Tick for Clocks {
    const NAME: &str = "clocks";
    const EVERY: Duration = Duration::from_millis(250);

    async fn tick(&mut self) -> Result<(), ActorProcessingErr> {
        let (control, view) = (&self.control, &self.control.view());
        let route = control.route();
        let others = view.current_nodes().map(|(id, _)| id);
        let others = Vec::from_iter(others.filter(|id| *id != route.me));
        let reachable = others.iter().copied().filter(|id| route.is_reachable(*id));
        let reachable = Vec::from_iter(reachable);
        if !self.is_due(&reachable) {
            return Ok(());
        }
        self.last = Some((Instant::now(), reachable.clone()));
        let request = |id| async move {
            let (sent, body) = (Instant::now(), Bytes::from_static(ONLY_CLOCK));
            let response = route.request_node(id, Method::Replicas, body, DEADLINE);
            // This process may have been frozen with the response in its socket.
            let response = response.await.ok().filter(|_| sent.elapsed() <= DEADLINE)?;
            let time = |report| PeerTime::new(view.node_name(id), report);
            Some((id, response.clock.map(time)))
        };
        let responses = join_all(Vec::from_iter(reachable.into_iter().map(request))).await;
        let is_complete = responses.is_empty() || responses.iter().any(Option::is_some);
        let responses = BTreeMap::from_iter(responses.into_iter().flatten());
        let silent = others.into_iter().filter(|id| !responses.contains_key(id));
        let silent = Vec::from_iter(silent);
        let times = responses
            .into_iter()
            .filter_map(|(id, time)| Some((id, time?)));
        control
            .clock()
            .compare(times.collect(), &silent, is_complete);
        Ok(())
    }
}
