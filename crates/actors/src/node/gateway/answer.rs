//! The handlers for requests of other nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use watershed_cluster::{Accepted, Group, RaftCall, Refusal};
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::peer_refusal::Reason;
use watershed_schema::proto::{
    JoinNode, PeerAnswer, PeerAppend, PeerAppends, PeerFence, PeerMaintenance, PeerMerge,
    PeerPositions, PeerPropose, PeerRefusal, PeerScan, PeerTail, PeerTransfer, PeerVoters,
};
use watershed_schema::{EntryKind, EventBatch, GroupId, NodeId, Seq, TenantId};
use watershed_supervision::boxed;
use watershed_usage::{Day, MeterId};

use super::Gateway;
use super::refusal::{
    absent, busy, invalid, of_append, of_group, of_maintenance, of_read, refusal,
};
use crate::archiver::ArchiverHandle;
use crate::control::clocks::ONLY_CLOCK;
use crate::control::{members, status};
use crate::shard::replica::{Pieces, Replica};
use crate::shard::wire;
use crate::{GatewayError, Method};

/// The longest wait of a long poll.
const TAIL_WAIT_MAX: Duration = Duration::from_secs(10);

impl Gateway {
    /// Answers another node's call. It may be dropped at the caller's deadline: what was begun goes on.
    ///
    /// # Errors
    /// Why it cannot be answered at all.
    #[boxed]
    pub async fn answer(
        &self,
        kind: u8,
        group: GroupId,
        body: Bytes,
    ) -> Result<Bytes, GatewayError> {
        // The work runs in a task of its own, so that a caller's deadline does not cut it in half.
        if let Some(call) = RaftCall::from_number(kind) {
            let here = self
                .local
                .group(group)
                .ok_or(GatewayError::NoReplica(group))?;
            return Ok(tokio::spawn(async move { here.receive(call, body).await }).await??);
        }
        let method = Method::from_number(kind).ok_or(GatewayError::UnknownCall(kind))?;
        let gateway = self.clone();
        let work = async move { gateway.dispatch(method, group, body).await.encode_to_vec() };
        Ok(tokio::spawn(work).await?.into())
    }

    /// Answers a heartbeat; the caller may stop waiting at any time.
    ///
    /// # Errors
    /// Why it cannot be answered.
    #[boxed]
    pub async fn beat(&self, group: GroupId, body: Bytes) -> Result<Bytes, GatewayError> {
        let here = self
            .local
            .group(group)
            .ok_or(GatewayError::NoReplica(group))?;
        Ok(here.receive(RaftCall::Heartbeat, body).await?)
    }

    async fn dispatch(&self, method: Method, group: GroupId, body: Bytes) -> PeerAnswer {
        let done = match method {
            Method::Append | Method::Appends => self.append(method, group, body).await,
            Method::Fence => self.fence(group, body).await,
            Method::ReadIndex => self.read_index(group).await,
            Method::Propose => self.propose(group, body).await,
            Method::Voters => self.voters(group, body).await,
            Method::Transfer => self.transfer(group, body).await,
            Method::Join => self.join(body).await,
            Method::Scan | Method::StaleScan => self.scan(method, group, body).await,
            Method::Heads | Method::StaleHeads => self.heads(method, group, body).await,
            Method::Coverage => self.coverage(group, body).await,
            Method::Tail => self.tail(group, body).await,
            Method::Staged => self.staged(group).await,
            Method::Maintenance => self.maintenance(body).await,
            Method::Stage => self.stage().await,
            Method::Merge => self.merge(body).await,
            Method::DeadLetters => self.dead_letters(group).await,
            Method::Usage => self.usage(body),
            Method::CatchUp => self.catch_up(group).await,
            Method::FinishAppends => self.finish_appends(&body).await,
            Method::RecentIds => self.recent_ids(group).await,
            Method::Replicas if body == ONLY_CLOCK => Ok(PeerAnswer {
                clock: self.local.clock().report(),
                ..PeerAnswer::default()
            }),
            // The controller gives no work to a node that reports no replicas.
            Method::Replicas if self.local.is_stopping() => Ok(PeerAnswer::default()),
            Method::Replicas => Ok(self.report()),
        };
        done.unwrap_or_else(|refusal| PeerAnswer {
            refusal: Some(refusal),
            ..PeerAnswer::default()
        })
    }

    async fn catch_up(&self, group: GroupId) -> Result<PeerAnswer, PeerRefusal> {
        let control = self.control().ok_or_else(|| absent(group))?;
        control.fresh().await.map_err(of_group)?;
        Ok(PeerAnswer::default())
    }

    async fn finish_appends(&self, tenant: &[u8]) -> Result<PeerAnswer, PeerRefusal> {
        let tenant = TenantId::new(&String::from_utf8_lossy(tenant)).map_err(invalid)?;
        watershed_supervision::fail_points::release("gateway::finish_appends");
        self.local.appending().finished(&tenant).await;
        Ok(PeerAnswer::default())
    }

    fn usage(&self, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let request = watershed_schema::proto::PeerUsage::decode(body).map_err(invalid)?;
        let days = Day(request.from_day)..=Day(request.to_day);
        let meter = self.local.meter();
        let mut readings = meter.read(&days, &request.tenants, request.with_copies);
        let numbered = readings.take(MeterId(self.local.me().0));
        Ok(PeerAnswer {
            usage: serde_json::to_vec(&numbered).map_err(invalid)?.into(),
            meters: serde_json::to_vec(&readings).map_err(invalid)?.into(),
            ..PeerAnswer::default()
        })
    }

    fn report(&self) -> PeerAnswer {
        let routing = self
            .control()
            .map(|control| Arc::clone(&control.view().routing));
        let routing = routing.unwrap_or_default();
        PeerAnswer {
            shards: routing.shards().into(),
            shard_counts: routing.shard_counts().map(u32::from).collect(),
            ..status::report(&self.local)
        }
    }

    /// A group of this node.
    fn grouped(&self, id: GroupId) -> Result<Group, PeerRefusal> {
        self.local.group(id).ok_or_else(|| absent(id))
    }

    /// The replica that leads a shard, if it is here.
    fn leading(&self, id: GroupId) -> Result<Replica, PeerRefusal> {
        let replica = id
            .shard()
            .and_then(|shard| self.local.replica(shard))
            .ok_or_else(|| absent(id))?;
        if replica.is_live_leader() {
            Ok(replica)
        } else {
            Err(of_group(replica.not_leader()))
        }
    }

    /// The replica for a read: the leader, or any replica for a stale read.
    fn readable(&self, method: Method, id: GroupId) -> Result<Replica, PeerRefusal> {
        if !matches!(method, Method::StaleScan | Method::StaleHeads) {
            return self.leading(id);
        }
        id.shard()
            .and_then(|shard| self.local.replica(shard))
            .ok_or_else(|| absent(id))
    }

    async fn append(
        &self,
        method: Method,
        group: GroupId,
        body: Bytes,
    ) -> Result<PeerAnswer, PeerRefusal> {
        let replica = self.leading(group)?;
        let permit = self
            .local
            .budget()
            .admit(body.len())
            .map_err(|full| busy(full.to_string(), full.retry_after))?;
        let PeerAppends {
            batches,
            generation,
        } = if method == Method::Appends {
            PeerAppends::decode(body).map_err(invalid)?
        } else {
            let PeerAppend { batch, generation } = PeerAppend::decode(body).map_err(invalid)?;
            let batches = vec![batch.unwrap_or_default()];
            PeerAppends {
                batches,
                generation,
            }
        };
        let open = |sealed| EventBatch::open(sealed).map(Arc::new).map_err(invalid);
        let pieces = Pieces {
            batches: batches.iter().map(open).collect::<Result<_, _>>()?,
            generation,
            permit: Arc::new(permit),
        };
        let appended = replica.append(pieces).await.map_err(of_append)?;
        Ok(PeerAnswer {
            events: appended.iter().map(|one| one.events).sum(),
            duplicates: appended.iter().map(|one| one.duplicates).sum(),
            duplicates_of_each: appended.iter().map(|one| one.duplicates).collect(),
            ..PeerAnswer::default()
        })
    }

    async fn fence(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let fence = PeerFence::decode(body).map_err(invalid)?;
        let fenced = self.leading(group)?.fence(&fence).await;
        Ok(PeerAnswer {
            fenced: Some(fenced.map_err(of_append)?),
            ..PeerAnswer::default()
        })
    }

    async fn read_index(&self, group: GroupId) -> Result<PeerAnswer, PeerRefusal> {
        if group != GroupId::CONTROL {
            let replica = self.leading(group)?;
            let now = replica.read_index().await.map_err(of_read)?;
            return Ok(PeerAnswer {
                erased: Some(replica.erased().into()),
                lake_change: Some(replica.lake_change().into()),
                ..positions(&now)
            });
        }
        let here = self.grouped(group)?;
        here.read_index().await.map_err(of_group)?;
        let tail_seq = here.status().applied.map_or(0, |lsn| lsn.0);
        Ok(PeerAnswer {
            positions: Some(PeerPositions {
                tail_seq,
                ..PeerPositions::default()
            }),
            routing_size: self.control().map(|control| control.view().routing.size()),
            ..PeerAnswer::default()
        })
    }

    async fn propose(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let here = self.grouped(group)?;
        let requested = PeerPropose::decode(body).map_err(invalid)?;
        let kind = u8::try_from(requested.kind)
            .ok()
            .and_then(EntryKind::from_number);
        let may = |kind: &EntryKind| {
            matches!(
                kind,
                EntryKind::Staged
                    | EntryKind::Archived
                    | EntryKind::DeadLetter
                    | EntryKind::Control
            )
        };
        let kind = kind.filter(may);
        let kind = kind.ok_or_else(|| {
            invalid(format!(
                "kind {} is not for others to propose",
                requested.kind
            ))
        })?;
        let applied = here
            .propose(kind, requested.payload)
            .await
            .map_err(of_group)?;
        Ok(PeerAnswer {
            applied: applied.answer,
            ..PeerAnswer::default()
        })
    }

    async fn voters(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let here = self.grouped(group)?;
        let voters = PeerVoters::decode(body)
            .map_err(invalid)?
            .voters
            .into_iter()
            .map(NodeId)
            .collect();
        members::change(&here, voters).await.map_err(of_group)?;
        Ok(PeerAnswer::default())
    }

    async fn transfer(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let here = self.grouped(group)?;
        let to = NodeId(PeerTransfer::decode(body).map_err(invalid)?.to);
        here.transfer_leader(to).await.map_err(of_group)?;
        Ok(PeerAnswer::default())
    }

    /// Gives a new node its number.
    async fn join(&self, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let control = self
            .control()
            .ok_or_else(|| refusal(Reason::Stopped, "this node has no cluster yet"))?;
        let member = JoinNode::decode(body).map_err(invalid)?;
        let outcome = control.propose(Command::Join(member)).await;
        let node = match outcome.map_err(of_group)? {
            Ok(Accepted::Node(node)) => node,
            Err(refusal @ Refusal::TooOld { .. }) => return Err(invalid(refusal)),
            _ => {
                return Err(invalid(
                    "this node was removed from the cluster; start it with an empty data folder",
                ));
            }
        };
        Ok(PeerAnswer {
            node: node.0,
            cluster_id: control.view().cluster_id.clone(),
            ..PeerAnswer::default()
        })
    }

    async fn scan(
        &self,
        method: Method,
        group: GroupId,
        body: Bytes,
    ) -> Result<PeerAnswer, PeerRefusal> {
        metrics::counter!("watershed_peer_scans_total").increment(1);
        let request = wire::scan_of(PeerScan::decode(body).map_err(invalid)?).map_err(invalid)?;
        let page = self
            .readable(method, group)?
            .read(request)
            .await
            .map_err(of_read)?;
        Ok(PeerAnswer {
            page: Some(wire::page(&page)),
            ..PeerAnswer::default()
        })
    }

    async fn heads(
        &self,
        method: Method,
        group: GroupId,
        body: Bytes,
    ) -> Result<PeerAnswer, PeerRefusal> {
        let request = wire::scan_of(PeerScan::decode(body).map_err(invalid)?).map_err(invalid)?;
        let heads = self
            .readable(method, group)?
            .heads(request)
            .await
            .map_err(of_read)?;
        Ok(PeerAnswer {
            page: Some(wire::heads(heads)),
            ..PeerAnswer::default()
        })
    }

    async fn coverage(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let request = wire::scan_of(PeerScan::decode(body).map_err(invalid)?).map_err(invalid)?;
        let from = self.leading(group)?.covered_from(request).await;
        Ok(PeerAnswer {
            covered_from_seq: from.map_err(of_read)?.map(|seq| seq.0),
            ..PeerAnswer::default()
        })
    }

    async fn tail(&self, group: GroupId, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let requested = PeerTail::decode(body).map_err(invalid)?;
        let replica = self.leading(group)?;
        let (mut watch, wait) = (
            replica.watch(),
            Duration::from_millis(requested.wait_ms.into()).min(TAIL_WAIT_MAX),
        );
        drop(
            tokio::time::timeout(
                wait,
                watch.wait_for(|now| {
                    now.tail() > Seq(requested.after_seq)
                        || now.generation() > requested.after_generation
                }),
            )
            .await,
        );
        Ok(positions(&replica.positions()))
    }

    async fn staged(&self, group: GroupId) -> Result<PeerAnswer, PeerRefusal> {
        let replica = self.leading(group)?;
        let now = replica.read_index().await.map_err(of_read)?;
        let staged = replica
            .staged()
            .iter()
            .map(crate::shard::replica::StagedFiles::to_proto)
            .collect();
        Ok(PeerAnswer {
            staged,
            ..positions(&now)
        })
    }

    async fn recent_ids(&self, group: GroupId) -> Result<PeerAnswer, PeerRefusal> {
        let replica = self.leading(group)?;
        replica.read_index().await.map_err(of_read)?;
        Ok(PeerAnswer {
            ids: Some(replica.recent_ids()),
            ..PeerAnswer::default()
        })
    }

    async fn dead_letters(&self, group: GroupId) -> Result<PeerAnswer, PeerRefusal> {
        let replica = self.leading(group)?;
        replica.read_index().await.map_err(of_read)?;
        Ok(PeerAnswer {
            dead_letters: replica.dead_letters().to_vec(),
            ..PeerAnswer::default()
        })
    }
}

/// Requests about the lake.
impl Gateway {
    fn lake(&self) -> Result<Arc<ArchiverHandle>, PeerRefusal> {
        self.archiver()
            .ok_or_else(|| refusal(Reason::Stopped, "this node has no lake"))
    }

    async fn maintenance(&self, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let requested = PeerMaintenance::decode(body).map_err(invalid)?;
        self.lake()?
            .maintenance_here(requested)
            .await
            .map_err(of_maintenance)
    }

    async fn merge(&self, body: Bytes) -> Result<PeerAnswer, PeerRefusal> {
        let job = PeerMerge::decode(body).map_err(invalid)?;
        if self.local.is_stopping() {
            return Err(refusal(Reason::Stopped, "this node is stopping"));
        }
        let merged = self.lake()?.merger.merge(job).await;
        Ok(PeerAnswer {
            rewritten: merged.map_err(|reason| refusal(Reason::Busy, reason))?,
            ..PeerAnswer::default()
        })
    }

    async fn stage(&self) -> Result<PeerAnswer, PeerRefusal> {
        match self.lake()?.flush().await {
            true => Ok(PeerAnswer::default()),
            false => Err(refusal(
                Reason::Busy,
                "what is committed could not be staged",
            )),
        }
    }
}

fn positions(now: &watershed_schema::Positions) -> PeerAnswer {
    PeerAnswer {
        positions: Some(wire::positions(now)),
        ..PeerAnswer::default()
    }
}
