//! This node's replica of the control group: members, placement, API keys and objects.
//!
//! All nodes follow it; three vote, or five in a cluster of five or more. A query first takes a read
//! index of this log, so that it looks in every shard that a writer uses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::RwLock;
use prost::Message as _;
use tokio::sync::watch;
use watershed_cluster::{Control, ControlView, Group, GroupError, Outcome, decode_outcome};
use watershed_hot::Store;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{ControlCommand, JoinNode, NodeState, SpreadTenant};
use watershed_schema::{EntryKind, Epoch, GroupId, Lsn, NodeId, ShardId, TenantId};

use crate::shard::opening::Opening;
use crate::shard::raft_store::Disk;
use crate::shard::route::{Route, propose};
use crate::shard::seed::unreadable;
use crate::{Clock, Method, StartError};

const FOUND_DEADLINE: Duration = Duration::from_secs(10);
const FRESH_DEADLINE: Duration = Duration::from_secs(5);
/// The wait for another node to apply a change.
const CATCH_UP_DEADLINE: Duration = Duration::from_secs(3);
/// The interval between attempts to propose a command.
const PROPOSE_AGAIN: Duration = Duration::from_millis(200);
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// The control group from this node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ControlHandle {
    route: Route,
    replica: Arc<RwLock<Opened>>,
    machine: Control,
    view: watch::Receiver<Arc<ControlView>>,
}

/// The replica, which is replaced if its file is damaged.
struct Opened {
    group: Group,
    store: Store,
    /// The last entry that the replaced one had applied.
    applied_before: Option<Lsn>,
}

impl Opened {
    async fn new(
        opening: &Opening,
        machine: &Control,
        is_founder: bool,
    ) -> Result<Self, StartError> {
        let path = opening.file(GroupId::CONTROL);
        let is_member = opening.storage.is_member();
        let store = Store::open(&path, watershed_hot::Options::default())
            .map_err(|error| StartError::Control(unreadable(&path, &error, is_member)))?;
        let group = opening
            .group(
                GroupId::CONTROL,
                &Disk::new(store.clone()),
                Box::new(machine.clone()),
                &Vec::from_iter(is_founder.then_some(opening.me)),
            )
            .await;
        let failed = |error| format!("{}: {error}", path.display());
        Ok(Self {
            group: group.map_err(|error| {
                StartError::Control(machine.failure().unwrap_or_else(|| failed(error)))
            })?,
            store,
            applied_before: None,
        })
    }
}

impl ControlHandle {
    /// Opens the replica. `is_founder`: the cluster is this node, until others join.
    pub(crate) async fn open(opening: &Opening, is_founder: bool) -> Result<Self, StartError> {
        let machine = Control::default();
        let view = machine.watch();
        let replica = Opened::new(opening, &machine, is_founder).await?;
        let route = Route::new(
            GroupId::CONTROL,
            opening.local.clone(),
            Arc::clone(&opening.peers),
            view.clone(),
        );
        Ok(Self {
            route,
            replica: Arc::new(RwLock::new(replica)),
            machine,
            view,
        })
    }

    /// Opens the file that has replaced a damaged one. The view stays as it is until the replica has caught up.
    pub(crate) async fn reopen(&self, opening: &Opening, is_alone: bool) -> Result<(), StartError> {
        let applied_before =
            (self.group().status().applied).max(self.replica.read().applied_before);
        self.machine.rewind();
        let opened = Opened::new(opening, &self.machine, is_alone).await?;
        *self.replica.write() = Opened {
            applied_before,
            ..opened
        };
        Ok(())
    }

    /// Lets the view follow a reopened replica that is at least as far as the one before.
    pub(crate) fn publish_if_caught_up(&self) {
        let replica = self.replica.read();
        if self.machine.is_rewound() && replica.group.status().applied >= replica.applied_before {
            self.machine.publish();
        }
    }

    pub(crate) fn replica(&self) -> (Group, Store) {
        let replica = self.replica.read();
        (replica.group.clone(), replica.store.clone())
    }

    /// Follows the cluster.
    pub(crate) fn watch(&self) -> watch::Receiver<Arc<ControlView>> {
        self.view.clone()
    }

    /// The current state of the cluster.
    pub(crate) fn view(&self) -> Arc<ControlView> {
        Arc::clone(&self.view.borrow())
    }

    /// Waits until the cluster is as wanted.
    pub(crate) async fn wait_for(
        &self,
        wanted: impl FnMut(&Arc<ControlView>) -> bool,
    ) -> Option<Arc<ControlView>> {
        self.view
            .clone()
            .wait_for(wanted)
            .await
            .ok()
            .map(|view| Arc::clone(&view))
    }

    /// The cluster with everything that was decided before now.
    pub(crate) async fn fresh(&self) -> Result<Arc<ControlView>, GroupError> {
        self.catch_up(|_| false).await?;
        Ok(self.view())
    }

    /// Waits until the views of all nodes have everything that was decided before now. A node that
    /// fails or is slow is left out; it catches up by itself.
    pub(crate) async fn refresh_all(&self) {
        let (route, view) = (&self.route, self.view());
        let others = view.current_nodes().map(|(id, _)| id);
        let others = others.filter(|id| *id != route.me && route.is_reachable(*id));
        let request = |id| route.request_node(id, Method::CatchUp, Bytes::new(), CATCH_UP_DEADLINE);
        let others = futures::future::join_all(others.map(request));
        drop(tokio::join!(self.fresh(), others));
    }

    /// Waits until the view has every change of the routing before now. A replica whose disk hangs
    /// applies nothing more, but the routing's size shows whether it is current.
    pub(crate) async fn fresh_routing(&self) -> Result<(), GroupError> {
        self.catch_up(|size| self.group().is_stalled() && self.view().routing.size() >= size)
            .await
    }

    /// Waits for the leader's last entry, or until `is_enough` accepts the size of its routing.
    async fn catch_up(&self, is_enough: impl Fn(u64) -> bool) -> Result<(), GroupError> {
        let end = Instant::now() + FRESH_DEADLINE;
        let (wanted, size) = self.leaders_index().await?;
        let is_behind =
            || self.group().status().applied < Some(wanted) || self.machine.is_rewound();
        while is_behind() && !size.is_some_and(&is_enough) {
            if Instant::now() > end {
                return Err(GroupError::NoLeader(FRESH_DEADLINE));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }

    async fn leaders_index(&self) -> Result<(Lsn, Option<u64>), GroupError> {
        let no_leader = || GroupError::NotLeader { leader: None };
        let attempt = |leader, left| async move {
            if leader == self.route.me {
                let group = self.group();
                tokio::select! {
                    confirmed = group.read_index() => confirmed?,
                    () = group.out_of_contact() => return Err(no_leader()),
                }
                return Ok((Lsn(0), None));
            }
            let requested = self
                .route
                .request(leader, Method::ReadIndex, Bytes::new(), left)
                .await;
            let answer = requested.map_err(|_elsewhere| no_leader())?;
            let last = Lsn(answer.positions.unwrap_or_default().tail_seq);
            Ok((last, answer.routing_size))
        };
        self.route
            .until_led(FRESH_DEADLINE, no_leader, attempt, |_| true)
            .await
    }

    /// Announces this node's address, zone and release once there is a leader, if they have changed.
    pub(crate) fn announce_address(&self, me: NodeId, member: JoinNode) {
        let known = |view: &ControlView| {
            view.nodes.get(&me).is_some_and(|node| {
                node.address == member.address
                    && node.zone == member.zone
                    && node.revision == member.revision
                    && node.version == member.version
            })
        };
        if known(&self.view()) {
            return;
        }
        let control = self.clone();
        tokio::spawn(async move {
            while let Err(error) = control.propose(Command::Join(member.clone())).await {
                tracing::debug!(%error, "the cluster does not know yet where this node is");
                tokio::time::sleep(PROPOSE_AGAIN).await;
            }
        });
    }

    /// Spreads tenants over all shards; returns when that is committed.
    pub(crate) async fn spread(&self, tenants: &[TenantId]) -> Result<(), StartError> {
        for tenant in tenants
            .iter()
            .filter(|tenant| !self.view().routing.was_spread_over_all(tenant))
        {
            let command = Command::Spread(SpreadTenant {
                tenant: tenant.as_str().to_owned(),
            });
            while let Err(error) = self.propose(command.clone()).await {
                tracing::debug!(%tenant, %error, "waiting for the control group");
                tokio::time::sleep(PROPOSE_AGAIN).await;
            }
        }
        let all = self.wait_for(|view| {
            tenants
                .iter()
                .all(|tenant| view.routing.was_spread_over_all(tenant))
        });
        tokio::select! {
            biased;
            _ = all => Ok(()),
            error = self.stopped() => Err(error),
        }
    }

    /// Puts a command into the log, on the leader, and returns its result.
    pub(crate) async fn propose(&self, command: Command) -> Result<Outcome, GroupError> {
        let payload = Bytes::from(
            ControlCommand {
                command: Some(command),
            }
            .encode_to_vec(),
        );
        Ok(decode_outcome(
            &propose(&self.route, EntryKind::Control, payload).await?,
        ))
    }

    pub(crate) fn route(&self) -> &Route {
        &self.route
    }

    pub(crate) fn clock(&self) -> &Clock {
        self.route.local.clock()
    }

    /// Removes the remains of purged commands from this node's files.
    pub(crate) fn scrub(&self, lsn: Lsn) {
        self.replica.read().store.scrub(lsn);
    }

    pub(crate) fn machine(&self) -> &Control {
        &self.machine
    }

    /// Returns when the replica has stopped, with the reason.
    /// The nodes that found a shard's group together if it has no log yet; none if a new replica must
    /// wait for the leader. A shard that is not in use has no events that a second founding could lose.
    pub(crate) fn founders(&self, shard: ShardId) -> Vec<NodeId> {
        let view = self.view();
        let is_new = shard.0 >= view.routing.shards() || self.holds_alone(shard);
        if is_new {
            view.replicas_of(shard).to_vec()
        } else {
            Vec::new()
        }
    }

    pub(crate) async fn stopped(&self) -> StartError {
        let mut leader = self.group().watch_leader();
        while leader.changed().await.is_some() {}
        let reason = self.machine.failure();
        StartError::Control(reason.unwrap_or_else(|| "the replica stopped".to_owned()))
    }

    pub(crate) fn group(&self) -> Group {
        self.replica.read().group.clone()
    }

    /// Whether a node answers now.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        self.route.is_reachable(node)
    }

    /// Passes the members' addresses to the transport.
    pub(crate) async fn update_peers(&self) {
        self.route.peers.set_members(self.others()).await;
    }

    /// Whether this node is the only voter. A replica that is being copied does not know yet.
    pub(crate) fn is_alone(&self) -> bool {
        let group = self.group();
        let is_me = |voter: &NodeId| *voter == self.route.me;
        group.damage().is_none() && group.status().voters.iter().all(is_me)
    }

    /// Founds the cluster unless it was founded before.
    pub(crate) async fn found(&self, found: Command) -> Result<(), StartError> {
        let failed = |error: GroupError| StartError::Control(error.to_string());
        let group = self.group();
        group.wait_leader(FOUND_DEADLINE).await.map_err(failed)?;
        group.read_index().await.map_err(failed)?;
        if self.view().cluster_id.is_empty() {
            let outcome = self.propose(found).await.map_err(failed)?;
            outcome.map_err(|refusal| StartError::Control(refusal.to_string()))?;
        }
        Ok(())
    }

    /// Whether this node appoints: archives commit here, and the controller works here.
    pub(crate) fn is_leader(&self) -> bool {
        self.route.is_leader()
    }

    /// This node, and the control leader if it is known.
    pub(crate) fn me_and_leader(&self) -> (NodeId, Option<NodeId>) {
        (self.route.me, self.route.live_leader())
    }

    /// Fences older committers: the term of the control group.
    pub(crate) fn epoch(&self) -> Epoch {
        Epoch(self.group().term().0)
    }

    /// Where the other nodes are; `None` for those that were removed.
    pub(crate) fn others(&self) -> BTreeMap<NodeId, Option<String>> {
        let view = self.view();
        let others = view.nodes.iter().filter(|(id, _)| **id != self.route.me);
        others
            .map(|(id, node)| {
                (
                    *id,
                    (node.state != NodeState::Removed).then(|| node.address.clone()),
                )
            })
            .collect()
    }

    /// Whether a shard is on this node alone, as it does until others join. The view alone does not say so: at the
    /// beginning of its log everything is on the founder, and a group that others have taken over is not founded again.
    pub(crate) fn holds_alone(&self, shard: ShardId) -> bool {
        self.is_alone() && self.view().replicas_of(shard) == [self.route.me]
    }

    pub(crate) async fn stop(&self) {
        if let Err(error) = self.group().shutdown().await {
            tracing::warn!(%error, "the control group did not stop cleanly");
        }
    }
}
