//! Both ends of the call by which the committer has another node merge files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use prost::Message as _;
use tokio::sync::{Mutex, oneshot};
use watershed_lake::{CompactionLimits, Lake, Mergers};
use watershed_schema::NodeId;
use watershed_schema::proto::PeerMerge;

use crate::common::background;
use crate::control::ControlHandle;
use crate::{Maintenance, Method};

/// The part of a round's deadline that another node has. The rest is for the commit.
fn time_limit(maintenance: &Maintenance) -> Duration {
    maintenance.deadline / 4 * 3
}

/// The committer's end.
pub(super) struct OtherNodes {
    control: ControlHandle,
    time_limit: Duration,
}

impl OtherNodes {
    pub(super) fn new(control: ControlHandle, maintenance: &Maintenance) -> Self {
        Self {
            control,
            time_limit: time_limit(maintenance),
        }
    }
}

#[async_trait]
impl Mergers for OtherNodes {
    fn nodes(&self) -> Vec<NodeId> {
        let others = self.control.others().into_iter();
        let members = others.filter_map(|(node, address)| address.map(|_| node));
        members
            .filter(|node| self.control.is_reachable(*node))
            .collect()
    }

    async fn merge(&self, node: NodeId, job: PeerMerge) -> Result<BTreeMap<u32, String>, String> {
        let (route, body) = (self.control.route(), job.encode_to_vec().into());
        let answer = route.request_node(node, Method::Merge, body, self.time_limit);
        Ok(answer.await.map_err(|error| error.to_string())?.rewritten)
    }
}

/// The worker's end.
pub(crate) struct Merger {
    lake: Arc<Lake>,
    limits: CompactionLimits,
    time_limit: Duration,
    /// `compaction_memory` is for one merge, also if a former committer's has not ended.
    turn: Arc<Mutex<()>>,
}

impl Merger {
    pub(super) fn new(lake: Arc<Lake>, maintenance: &Maintenance) -> Self {
        Self {
            lake,
            limits: maintenance.compaction,
            time_limit: time_limit(maintenance),
            turn: Arc::default(),
        }
    }

    /// Returns the new files, or the reason why there are none.
    pub(crate) async fn merge(&self, job: PeerMerge) -> Result<BTreeMap<u32, String>, String> {
        let (lake, limits) = (Arc::clone(&self.lake), self.limits);
        let (_waiting, abandoned) = oneshot::channel::<()>();
        // The tasks that have started by then need the rest of the time.
        let end = Instant::now() + self.time_limit / 2;
        let merging = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let work = Box::pin(async move {
                let _turn = turn;
                tokio::select! {
                    biased;
                    _ = abandoned => Err("the merge was stopped".to_owned()),
                    done = lake.merge(&job, &limits, end) => done.map_err(|error| error.to_string()),
                }
            });
            let runtime = tokio::runtime::Handle::current();
            background::run("maintenance", move || runtime.block_on(work)).await
        };
        match tokio::time::timeout(self.time_limit, merging).await {
            Ok(done) => done.map_err(|error| error.to_string())?,
            Err(_elapsed) => Err(format!("the merge took longer than {:?}", self.time_limit)),
        }
    }
}
