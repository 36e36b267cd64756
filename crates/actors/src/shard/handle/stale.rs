//! Reads from any replica, without a quorum: all events returned are committed, but the newest may
//! be missing.

use prost::Message as _;
use watershed_hot::ScanRequest;
use watershed_schema::proto::{BatchHeader, PeerPage, ReplicaStatus};
use watershed_schema::{NodeId, Seq};
use watershed_supervision::boxed;

use super::wire;
use super::{ShardHandle, of_read};
use crate::Method;
use crate::shard::replica::{Page, READ_DEADLINE, ReadError, Replica};

/// One replica of a shard, on this node or another.
#[derive(Clone, Debug)]
pub struct StaleReplica {
    shard: ShardHandle,
    node: NodeId,
    /// The first event that it holds.
    pub trimmed: Seq,
    /// The end of the events that retention has deleted.
    pub expired: Seq,
    /// The end of the events that it has applied.
    pub tail: Seq,
}

impl StaleReplica {
    /// The most advanced of the shard's `replicas`; among equals the local one.
    #[must_use]
    pub fn newest(shard: &ShardHandle, replicas: &[ReplicaStatus]) -> Option<Self> {
        let newest = replicas
            .iter()
            .filter(|replica| replica.shard == Some(u32::from(shard.id().0)))
            .max_by_key(|replica| (replica.tail_seq, replica.node == shard.route().me.0))?;
        Some(Self {
            shard: shard.clone(),
            node: NodeId(newest.node),
            trimmed: Seq(newest.trimmed_seq),
            expired: Seq(newest.expired_seq),
            tail: Seq(newest.tail_seq),
        })
    }

    /// As [`ShardHandle::read`].
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn read(&self, request: ScanRequest) -> Result<Page, ReadError> {
        match self.local() {
            Some(replica) => replica.read(request).await,
            None => wire::page_of(self.remote(Method::StaleScan, &request).await?),
        }
    }

    /// As [`ShardHandle::heads`].
    ///
    /// # Errors
    /// [`ReadError`].
    #[boxed]
    pub async fn heads(&self, request: ScanRequest) -> Result<Vec<(Seq, BatchHeader)>, ReadError> {
        match self.local() {
            Some(replica) => replica.heads(request).await,
            None => Ok(wire::heads_of(
                self.remote(Method::StaleHeads, &request).await?,
            )),
        }
    }

    fn local(&self) -> Option<Replica> {
        self.shard
            .replica()
            .filter(|replica| replica.me == self.node)
    }

    async fn remote(&self, kind: Method, request: &ScanRequest) -> Result<PeerPage, ReadError> {
        let body = wire::scan(request).encode_to_vec().into();
        let response = self
            .shard
            .route()
            .request_node(self.node, kind, body, READ_DEADLINE)
            .await;
        Ok(response.map_err(of_read)?.page.unwrap_or_default())
    }
}
