//! Opens and deletes this node's replicas.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor as _, ActorCell};
use watershed_cluster::{
    Call, Group, GroupError, Pulse, Replica as GroupReplica, StateMachine, Transport,
    TransportError,
};
use watershed_hot::Store;
use watershed_schema::{GroupId, NodeId, ShardId};

use crate::shard::damage::Stage;
use crate::shard::local::Local;
use crate::shard::raft_store::{Disk, GroupStore};
use crate::shard::replica::{Parts, Replica, actor, machine};
use crate::shard::salvage::{as_damage, damage_of};
use crate::shard::seed::{control_file, shard_file, unreadable};
use crate::{Peers, StartError, Storage};

/// Where replicas are opened, and for whom. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Opening {
    pub(crate) me: NodeId,
    pub(crate) data_dir: Arc<Path>,
    pub(crate) storage: Storage,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) local: Local,
    pub(crate) supervisor: ActorCell,
    pub(crate) pulse: Pulse,
    pub(crate) commit_wait: Duration,
}

impl Opening {
    /// The file of a group's replica.
    pub(crate) fn file(&self, id: GroupId) -> PathBuf {
        id.shard().map_or_else(
            || control_file(&self.data_dir),
            |shard| shard_file(&self.data_dir, shard),
        )
    }

    /// A deletion that is scrubbed from the shard also ends the damaged files that may have its events:
    /// the shard's, and the control log's, whose states of alerts quote events.
    fn store(&self, shard: ShardId) -> Result<Store, StartError> {
        let (file, settings) = (self.file(GroupId::of_shard(shard)), self.storage.settings());
        let store =
            Store::open(&file, watershed_hot::Options::default()).map_err(
                |error| match as_damage(error, &file, settings.adopt_lake) {
                    Ok(damage) => StartError::Damaged(damage),
                    Err(error) => StartError::Shard {
                        shard,
                        reason: unreadable(&file, &error, settings.is_member),
                    },
                },
            )?;
        let files = [file, self.file(GroupId::CONTROL)];
        store.on_scrub(move || {
            files
                .iter()
                .try_for_each(|file| watershed_hot::remove_kept(file))
        });
        Ok(store)
    }

    /// Closes the file of a replica that did not open, and checks whether damage is the cause.
    async fn failure(&self, shard: ShardId, store: Store, error: GroupError) -> StartError {
        self.local.close_replica(shard);
        let file = self.file(GroupId::of_shard(shard));
        blocking(move || {
            let damage = damage_of(&store, &file);
            store.close();
            let reason = format!("{}: {error}", file.display());
            damage.map_or(StartError::Shard { shard, reason }, StartError::Damaged)
        })
        .await
    }

    /// Opens a shard's file, joins its Raft group and starts its actor.
    pub(crate) async fn shard(&self, id: ShardId, founders: &[NodeId]) -> Result<(), StartError> {
        let store = self.store(id)?;
        let (disk, committed) = (
            Disk::new(store.clone()),
            Arc::new(machine::Committed::new(self.local.backlog().clone())),
        );
        let state = Box::new(machine::ShardMachine {
            committed: Arc::clone(&committed),
            store: store.clone(),
        });
        let group = match self
            .group(GroupId::of_shard(id), &disk, state, founders)
            .await
        {
            Ok(group) => group,
            Err(error) => return Err(self.failure(id, store, error).await),
        };
        let backlog = self.local.backlog().clone();
        let limits = (self.storage.clone(), Arc::clone(&disk), backlog.clone());
        let accepts_writes = Box::new(move || {
            let (storage, disk, backlog) = &limits;
            let is_full = disk.is_full() || storage.space().is_low() || backlog.is_full();
            !is_full && storage.refusal().is_none()
        });
        let arguments = actor::ShardArguments {
            accepts_writes,
            commit_wait: self.commit_wait,
            id,
            me: self.me,
            group: group.clone(),
            committed: Arc::clone(&committed),
        };
        let (actor, _joined) = actor::ShardActor::spawn_linked(
            None,
            actor::ShardActor,
            arguments,
            self.supervisor.clone(),
        )
        .await?;
        self.local.open_replica(Replica(Arc::new(Parts {
            id,
            me: self.me,
            actor,
            group,
            store,
            disk,
            committed,
            backlog,
            storage: self.storage.clone(),
        })));
        Ok(())
    }

    /// Ends a replica and closes its file.
    pub(crate) async fn close_shard(&self, id: ShardId) {
        if let Some(replica) = self.local.close_replica(id) {
            replica.stop().await;
            blocking(move || replica.store.close()).await;
        }
    }

    /// Ends a replica and deletes its files: its events are elsewhere.
    pub(crate) async fn drop_shard(&self, id: ShardId) -> std::io::Result<()> {
        self.close_shard(id).await;
        self.local.damages().forget(GroupId::of_shard(id));
        watershed_hot::remove(&self.file(GroupId::of_shard(id)))
    }

    /// Opens this node's replica of a group and lets others find it.
    pub(crate) async fn group(
        &self,
        id: GroupId,
        disk: &Arc<Disk>,
        state: Box<dyn StateMachine>,
        founders: &[NodeId],
    ) -> Result<Group, GroupError> {
        let store = Arc::new(GroupStore(Arc::clone(disk)));
        let transport: Arc<dyn Transport> = Arc::new(ByPeers(Arc::clone(&self.peers)));
        let pulse = self.pulse.clone();
        let group = Group::open(GroupReplica {
            group: id,
            node: self.me,
            store,
            state,
            transport,
            pulse,
        })
        .await?;
        self.local.open_group(id, group.clone());
        if let Some(finding) = group.damage() {
            self.local.damages().found(id, &finding);
            self.local.damages().advance(id, Stage::Copying);
            return Ok(group);
        }
        // A founder that others have joined since waits for an election like them.
        if founders.contains(&self.me)
            && group.status().voters.iter().all(|voter| *voter == self.me)
        {
            group.bootstrap(founders).await?;
        }
        Ok(group)
    }
}

/// Runs work on files on a blocking thread. Its panic is the caller's.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the caller too.
        Err(_cancelled) => std::future::pending().await,
    }
}

/// Raft's calls over the same way as ours.
struct ByPeers(Arc<dyn Peers>);

#[async_trait::async_trait]
impl Transport for ByPeers {
    async fn call(&self, to: NodeId, call: Call) -> Result<bytes::Bytes, TransportError> {
        self.0.call(to, call).await
    }
}
