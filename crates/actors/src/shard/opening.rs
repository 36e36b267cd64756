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

use crate::shard::local::Local;
use crate::shard::raft_store::{Disk, GroupStore};
use crate::shard::replica::{Parts, Replica, actor, machine};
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
    fn file(&self, id: ShardId) -> PathBuf {
        crate::shard::seed::shard_file(&self.data_dir, id)
    }

    /// Opens a shard's file, joins its Raft group and starts its actor.
    pub(crate) async fn shard(&self, id: ShardId, founders: &[NodeId]) -> Result<(), StartError> {
        let failed = |reason: String| StartError::Shard {
            shard: id,
            reason: format!(
                "{}: {reason}; {}",
                self.file(id).display(),
                crate::shard::seed::DAMAGED_SHARD_ADVICE
            ),
        };
        let store = Store::open(&self.file(id), watershed_hot::Options::default())
            .map_err(|error| failed(error.to_string()))?;
        let (disk, committed) = (
            Disk::new(store.clone()),
            Arc::new(machine::Committed::new(self.local.backlog().clone())),
        );
        let state = Box::new(machine::ShardMachine {
            committed: Arc::clone(&committed),
            store: store.clone(),
        });
        let group = self
            .group(GroupId::of_shard(id), &disk, state, founders)
            .await
            .map_err(|error| failed(error.to_string()))?;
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

    /// Ends a replica and deletes its file: its events are elsewhere.
    pub(crate) async fn drop_shard(&self, id: ShardId) -> std::io::Result<()> {
        let Some(replica) = self.local.close_replica(id) else {
            return Ok(());
        };
        replica.stop().await;
        drop(replica);
        let file = self.file(id);
        // The main file last: what is left of a crash in between is deleted at the next try.
        for beside in ["-wal", "-shm", ""] {
            let path = PathBuf::from(format!("{}{beside}", file.display()));
            if let Err(error) = std::fs::remove_file(&path)
                && error.kind() != std::io::ErrorKind::NotFound
            {
                return Err(error);
            }
        }
        Ok(())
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
        // A founder that others have joined since waits for an election like them.
        if founders.contains(&self.me)
            && group.status().voters.iter().all(|voter| *voter == self.me)
        {
            group.bootstrap(founders).await?;
        }
        Ok(group)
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
