//! Everything local: the shards of this node, the routing, the budget, the actors.

mod clock;
pub(crate) mod gateway;
mod lake;
mod meters;

use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor as _, ActorRef};
use watershed_cluster::{ControlView, Pulse, Routing};
use watershed_lake::Lake;
use watershed_memory::request::Scope;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{FoundCluster, JoinNode};
use watershed_schema::{EventBatch, NodeId, TenantId};
use watershed_supervision::{Opaque, boxed};

use crate::archiver::hot_retention::Retention;
use crate::archiver::{ArchiverHandle, Watermarks};
use crate::common::supervisor::{self, Supervisor};
use crate::common::tick::{Now, Tick as _};
use crate::control::ControlHandle;
use crate::control::controller::Controller;
use crate::control::healing::Healer;
use crate::control::objects::ObjectLog;
use crate::control::operator::Operator;
use crate::control::replica_manager::ReplicaManager;
use crate::control::shards::Shards;
use crate::control::table_log::TableLog;
use crate::control::trim::ControlLog;
use crate::ingest::{Ingest, IngestError, Ingested, Sender};
use crate::shard::ShardHandle;
use crate::shard::opening::Opening;
use crate::shard::peers::Alone;
use crate::shard::replica::{AppendError, Appended, ReadError, Replica};
use crate::subscriber::{Course, Filter, Hub, OnLag, Pages, Subscriber};
use crate::{Backlog, Budget, Gateway, Peers, Permit, Settings, StartError};

/// Replicas that a shard has, as soon as there are so many nodes.
const REPLICAS: u32 = 3;
const READY_AGAIN: Duration = Duration::from_millis(100);

/// Which node of which cluster this is, and its way to the others.
pub struct Membership {
    /// This node.
    pub me: NodeId,
    /// Serves other nodes; holds the budget of bytes in flight.
    pub gateway: Gateway,
    /// The way to others.
    pub peers: Arc<dyn Peers>,
    /// For the node that founds the cluster, at every start until others have joined.
    pub founding: Option<FoundCluster>,
    /// This node's address and zone, which may have changed since the last start.
    pub member: JoinNode,
    /// Opened as soon as this node has joined, for a lake whose catalog is the cluster.
    pub tables: TableLog,
}

impl Membership {
    /// A cluster of one node, with a budget of so many bytes in flight.
    #[must_use]
    pub fn alone(cluster_id: &str, shards: u16, budget_bytes: usize) -> Self {
        let founder = JoinNode {
            join_id: cluster_id.to_owned(),
            address: String::new(),
            zone: String::new(),
            revision: watershed_cluster::CONTROL_REVISION,
            version: watershed_cluster::RELEASE.to_owned(),
        };
        let founding = FoundCluster {
            cluster_id: cluster_id.to_owned(),
            shards: u32::from(shards),
            replicas: REPLICAS,
            founder: Some(founder.clone()),
        };
        let me = NodeId(1);
        let gateway = Gateway::new(me, Budget::new(budget_bytes), Backlog::new(u64::MAX));
        Self {
            me,
            gateway,
            peers: Arc::new(Alone),
            founding: Some(founding),
            member: founder,
            tables: TableLog::default(),
        }
    }
}

/// A handle on everything local. Cheap to clone.
#[derive(Clone)]
pub struct Node {
    inner: Opaque<Inner>,
}

struct Inner {
    gateway: Gateway,
    control: ControlHandle,
    control_log: ActorRef<Now>,
    objects: ObjectLog,
    replica_manager: ActorRef<Now>,
    controller: ActorRef<Now>,
    clocks: ActorRef<Now>,
    retention: Option<ActorRef<Now>>,
    operator: Operator,
    shards: Shards,
    ingest: Ingest,
    hub: Hub,
    storage: crate::Storage,
    archiver: Option<Arc<ArchiverHandle>>,
    supervisor: ActorRef<supervisor::SupervisorMessage>,
}

impl Node {
    /// Joins the control group, opens every shard and starts the actors, the last consumer first. Returns when this node
    /// can serve: a leader is known for every shard, and what is committed is applied here.
    ///
    /// # Errors
    /// [`StartError`] when a file, folder or actor does not come up.
    #[boxed]
    pub async fn start(
        settings: Settings,
        cluster: Membership,
        lake: Option<Arc<Lake>>,
    ) -> Result<Self, StartError> {
        std::fs::create_dir_all(&settings.data_dir)?;
        let supervisor = Supervisor::spawn(None, Supervisor, ()).await?.0;
        let Membership {
            me,
            gateway,
            peers,
            founding,
            member,
            tables,
        } = cluster;
        let opening = Opening {
            me,
            data_dir: settings.data_dir.clone().into(),
            storage: settings.storage.clone(),
            peers,
            local: gateway.local.clone(),
            supervisor: supervisor.get_cell(),
            pulse: Pulse::start(),
            commit_wait: settings.commit_wait,
        };
        let control = join(&opening, &gateway, founding).await?;
        control.announce_address(me, member);
        let clocks = clock::start(&control, &settings, lake.as_deref(), &supervisor).await?;
        tables.open(control.clone());
        let control_log = ControlLog::new(control.clone(), settings.storage.clone());
        let control_log = control_log.start(supervisor.get_cell()).await?;
        let ends = Watermarks::new(&settings, &control, lake.clone());
        let healer = Healer::new(opening.clone(), control.clone(), Box::new(ends));
        healer.replace_lost_shards().await?;
        let mut replica_manager = ReplicaManager::new(opening.clone(), control.clone(), healer);
        replica_manager.open().await?;
        let replica_manager = replica_manager.start(supervisor.get_cell()).await?;
        let shards = Shards::new(&opening, &control);
        let operator = Operator::new(control.clone(), shards.clone());
        let controller = Controller::new(control.clone(), operator.clone(), settings.threshold)
            .start(supervisor.get_cell())
            .await?;
        control.spread(&settings.high_volume).await?;
        shards.ready().await;
        let archiver = match lake {
            Some(lake) => {
                let cell = supervisor.get_cell();
                let archiver = Arc::new(
                    ArchiverHandle::start(shards.clone(), control.clone(), lake, &settings, &cell)
                        .await?,
                );
                gateway.open_lake(Arc::clone(&archiver));
                Some(archiver)
            }
            None => None,
        };
        let mut retention = None;
        if archiver.is_none() {
            let task = Retention::new(control.clone(), shards.clone(), settings.storage.clone());
            retention = Some(task.start(supervisor.get_cell()).await?);
        }
        let hub = Hub::start(shards.clone(), supervisor.get_cell()).await?;
        let ingest = Ingest::start(settings.ingest_actors, &shards, &supervisor.get_cell()).await?;
        let inner = Inner {
            gateway,
            objects: ObjectLog::new(control.clone()),
            control,
            control_log,
            replica_manager,
            controller,
            clocks,
            retention,
            operator,
            shards,
            ingest,
            hub,
            storage: settings.storage,
            archiver,
            supervisor,
        };
        Ok(Self {
            inner: Opaque::new(inner),
        })
    }

    /// Bytes in flight.
    #[must_use]
    pub fn budget(&self) -> &Budget {
        self.inner.gateway.local.budget()
    }

    /// The archive backlog.
    #[must_use]
    pub fn backlog(&self) -> &Backlog {
        self.inner.gateway.local.backlog()
    }

    /// The cluster, as this node knows it.
    #[must_use]
    pub fn cluster(&self) -> Arc<ControlView> {
        self.inner.control.view()
    }

    /// Whether every replica, now and later, recognises a retry by a numbered id.
    #[must_use]
    pub fn accepts_numbered_ids(&self) -> bool {
        self.all_have(watershed_cluster::NUMBERED_IDS_REVISION)
    }

    /// Whether every node, now and later, archives `metric_series` and identifies points by their content.
    #[must_use]
    pub fn accepts_series(&self) -> bool {
        self.all_have(watershed_cluster::SERIES_REVISION)
    }

    /// Whether every node, now and later, samples by the randomness in a trace state.
    #[must_use]
    pub fn samples_by_trace_state(&self) -> bool {
        self.all_have(watershed_cluster::SAMPLING_REVISION)
    }

    /// Whether every node, now and later, understands the field `template` of a search.
    #[must_use]
    pub fn accepts_templates(&self) -> bool {
        self.all_have(watershed_cluster::TEMPLATES_REVISION)
    }

    /// Whether every node, now and later, identifies an action by its id and its target.
    #[must_use]
    pub fn accepts_targets(&self) -> bool {
        self.all_have(watershed_cluster::TARGETS_REVISION)
    }

    /// Whether every node, now and later, deletes no line of an access log by its HTTP columns.
    #[must_use]
    pub fn accepts_access_logs(&self) -> bool {
        self.all_have(watershed_cluster::ACCESS_LOGS_REVISION)
    }

    /// Whether every node can delete a person or an import.
    #[must_use]
    pub fn deletes_selections(&self) -> bool {
        self.all_have(watershed_cluster::SELECTIONS_REVISION)
    }

    /// Whether every node lets a shorter retention wait.
    #[must_use]
    pub fn delays_retention(&self) -> bool {
        self.all_have(watershed_cluster::WAITS_REVISION)
    }

    /// Whether every node can delete the traces of a person.
    #[must_use]
    pub fn deletes_traces(&self) -> bool {
        self.all_have(watershed_cluster::TRACES_REVISION)
    }

    /// Whether every node can delete the whole sessions of a person.
    #[must_use]
    pub fn deletes_sessions(&self) -> bool {
        self.all_have(watershed_cluster::SESSIONS_REVISION)
    }

    /// Whether every node obeys policies, and can delete single rows.
    #[must_use]
    pub fn has_policies(&self) -> bool {
        self.all_have(watershed_cluster::POLICIES_REVISION)
    }

    /// A single node does not wait for its minimum version to be raised.
    fn all_have(&self, revision: u32) -> bool {
        let (view, me) = (self.cluster(), self.inner.control.route().me);
        view.minimum.revision >= revision || view.current_nodes().map(|(id, _)| id).eq([me])
    }

    /// This node's number, and that of the committer, as far as is known here: it leads the control group.
    #[must_use]
    pub fn me_and_committer(&self) -> (NodeId, Option<NodeId>) {
        self.inner.control.me_and_leader()
    }

    /// The administrative operations.
    #[must_use]
    pub fn operator(&self) -> &Operator {
        &self.inner.operator
    }

    /// The API keys of the cluster.
    #[must_use]
    pub fn key_log(&self) -> crate::KeyLog {
        crate::KeyLog(self.inner.control.clone())
    }

    /// The stored objects of the cluster.
    #[must_use]
    pub fn objects(&self) -> &ObjectLog {
        &self.inner.objects
    }

    /// Which shard owns what.
    #[must_use]
    pub fn routing(&self) -> Arc<Routing> {
        self.inner.shards.routing().0
    }

    /// Which shard owns what, with everything that was decided before now.
    ///
    /// # Errors
    /// When the control group has no leader.
    #[boxed]
    pub async fn fresh_routing(&self) -> Result<Arc<Routing>, ReadError> {
        self.inner
            .control
            .fresh_routing()
            .await
            .map_err(|error| ReadError::NoLeader(error.to_string()))?;
        Ok(self.routing())
    }

    /// Waits until this node has all of the control state that was decided before now.
    ///
    /// # Errors
    /// When the control group has no leader, or this node's disk hangs.
    #[boxed]
    pub async fn refresh_control(&self) -> Result<(), ReadError> {
        let view = self.inner.control.fresh().await;
        view.map(drop)
            .map_err(|error| ReadError::NoLeader(error.to_string()))
    }

    /// Replicas on this node, by shard.
    #[must_use]
    pub fn replicas(&self) -> Vec<Replica> {
        self.inner.gateway.local.replicas()
    }

    /// The shards in use, by number. A later call may return more.
    #[must_use]
    pub fn shards(&self) -> &[ShardHandle] {
        self.inner.shards.all()
    }

    /// Routes a batch and appends its parts; returns when all are committed.
    ///
    /// # Errors
    /// [`AppendError`] of the first part that failed; other parts may be committed, a retry is recognised.
    #[boxed]
    pub async fn append(&self, batch: EventBatch, permit: Permit) -> Result<Appended, AppendError> {
        let _open = self.inner.shards.appending().begin(batch.tenant());
        self.inner.shards.append(batch, Arc::new(permit)).await
    }

    /// Decodes a request on an ingest actor, within the limits of `scope`, and appends what comes of it.
    /// `is_brief` promises that `decode` takes a few milliseconds at most, so that the caller's task can run it.
    ///
    /// # Errors
    /// [`IngestError`] when nothing was appended.
    pub async fn ingest<T: Send + 'static>(
        &self,
        sender: Sender,
        scope: Scope,
        is_brief: bool,
        decode: impl FnOnce() -> (T, Vec<EventBatch>) + Send + 'static,
        permit: Permit,
    ) -> Result<Ingested<T>, IngestError> {
        self.inner
            .ingest
            .run(sender, scope, is_brief, decode, permit)
            .await
    }

    /// Whether requests of a sender are waiting for an ingest actor.
    #[must_use]
    pub fn is_backlogged(&self, sender: &Sender) -> bool {
        self.inner.ingest.is_backlogged(sender)
    }

    /// A stream of a tenant's events in the shards of `course`.
    ///
    /// `filter` only decides when the stream is woken: steps contain other events too.
    #[must_use]
    pub fn subscribe(
        &self,
        pages: &Pages,
        tenant: TenantId,
        filter: Arc<Filter>,
        on_lag: OnLag,
        course: Course,
    ) -> Subscriber {
        Subscriber::new(
            self.inner.hub.clone(),
            self.inner.shards.clone(),
            pages.clone(),
            tenant,
            filter,
            on_lag,
            course,
        )
    }

    /// A turn among the streams of a tenant, and the future that it completes.
    pub fn turn(&self, tenant: TenantId) -> (crate::Turn, impl Future<Output = ()> + use<>) {
        self.inner.hub.turn(tenant)
    }

    /// Finishes what is in flight and ends every actor; what is committed and not archived stays in the log.
    #[boxed]
    pub async fn stop(&self) {
        self.inner.ingest.stop().await;
        self.inner.hub.stop().await;
        if let Some(archiver) = &self.inner.archiver {
            archiver.stop().await;
        }
        // Its purge, like that of the control log below, is safe to abandon.
        if let Some(retention) = &self.inner.retention {
            retention.kill();
        }
        self.inner.clocks.kill();
        supervisor::join(&self.inner.controller).await;
        supervisor::join(&self.inner.replica_manager).await;
        for replica in self.replicas() {
            replica.stop().await;
        }
        // A purge may wait for a follower, and is safe to abandon.
        self.inner.control_log.kill();
        self.inner.control.stop().await;
        self.inner.gateway.close();
        supervisor::join(&self.inner.supervisor).await;
    }
}

/// The control group, once it knows this node and this node knows all that it decided: nothing is opened by an old entry.
async fn join(
    opening: &Opening,
    gateway: &Gateway,
    founding: Option<FoundCluster>,
) -> Result<ControlHandle, StartError> {
    let control = ControlHandle::open(opening, founding.is_some()).await?;
    if let Some(found) = founding.filter(|_| control.is_alone()) {
        control.found(Command::Found(found)).await?;
    }
    gateway.open_control(control.clone());
    let caught_up = async {
        control
            .wait_for(|view| view.nodes.contains_key(&opening.me))
            .await;
        control.update_peers().await;
        while let Err(error) = control.fresh().await {
            tracing::debug!(%error, "waiting for the control group");
            tokio::time::sleep(READY_AGAIN).await;
        }
    };
    tokio::select! {
        () = caught_up => {}
        error = control.stopped() => return Err(error),
    }
    Ok(control)
}
