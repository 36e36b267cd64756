//! The actors' way to other nodes, over the sessions of `watershed-peer`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::sleep;
use watershed_actors::{Ask, Gateway, Peers, Question};
use watershed_cluster::{Call, Transport, TransportError};
use watershed_peer::limits::{BODY_BYTES_MAX, URGENT_BYTES_MAX};
use watershed_peer::{Chunked, DialError, Fabric, RefusalCode, Refused, Request, Service};
use watershed_schema::{GroupId, NodeId};

use super::beats::{self, BEATS, Beats, of_call};
use super::join::NAMELESS;

const SEEK_AGAIN: Duration = Duration::from_secs(1);

/// Sessions with the other nodes.
pub(super) struct FabricPeers {
    fabric: Arc<Fabric>,
    beats: Arc<Beats>,
    me: NodeId,
}

impl FabricPeers {
    pub(super) fn new(fabric: Fabric, me: NodeId) -> Self {
        let fabric = Arc::new(fabric);
        Self {
            beats: Beats::new(Arc::clone(&fabric)),
            fabric,
            me,
        }
    }

    /// Dials the addresses that the settings name until somebody answers: from then on the control log says who is where.
    ///
    /// # Errors
    /// A node that answers at once is of another cluster.
    pub(super) async fn seek(&self, addresses: Vec<String>) -> Result<(), DialError> {
        dial(&self.fabric, &addresses).await?;
        let fabric = Arc::clone(&self.fabric);
        tokio::spawn(async move {
            while !fabric.peers().iter().any(|peer| peer.session.is_some()) {
                sleep(SEEK_AGAIN).await;
                drop(dial(&fabric, &addresses).await);
            }
        });
        Ok(())
    }

    /// Nodes that asked for a number and went. One that is only just coming looks the same: it must be able to ask again.
    async fn forget_guests(&self) {
        for guest in self
            .fabric
            .peers()
            .iter()
            .filter(|peer| peer.node.0 >= NAMELESS && peer.session.is_none())
        {
            self.fabric.forget_peer(guest.node).await;
        }
    }
}

/// Dials one after the other; the only error is a node of another cluster.
async fn dial(fabric: &Fabric, addresses: &[String]) -> Result<(), DialError> {
    let mut foreign = Ok(());
    for address in addresses {
        match fabric.dial_seed(address).await {
            Err(error) if is_foreign(&error) => foreign = Err(error),
            Err(error) => tracing::debug!(%address, %error, "does not answer yet"),
            Ok(_) => {}
        }
    }
    foreign
}

fn is_foreign(error: &DialError) -> bool {
    matches!(error, DialError::Refused(refusal) | DialError::RefusedByPeer(refusal) if refusal.code == RefusalCode::Cluster)
}

#[async_trait]
impl Transport for FabricPeers {
    async fn call(&self, to: NodeId, call: Call) -> Result<Bytes, TransportError> {
        if beats::is_beat(&call) {
            return self.beats.send(to, call).await;
        }
        if call.kind.is_urgent() && call.body.len() <= URGENT_BYTES_MAX {
            let request = Request::new(call.kind as u8, call.group.0, call.body).urgent();
            return self
                .fabric
                .call(to, request, call.deadline)
                .await
                .map_err(of_call);
        }
        let request = Request::new(call.kind as u8, call.group.0, call.body);
        self.fabric
            .send_chunked(to, request, call.deadline)
            .await
            .map_err(of_call)
    }
}

#[async_trait]
impl Peers for FabricPeers {
    async fn ask(&self, to: NodeId, question: Question) -> Result<Bytes, TransportError> {
        let Question {
            ask,
            group,
            body,
            deadline,
        } = question;
        let mut request = Request::new(ask as u8, group.0, body);
        if ask.is_bulky() {
            request = request.answer_bytes_max(BODY_BYTES_MAX);
        }
        self.fabric
            .call_chunked(to, request, deadline)
            .await
            .map_err(of_call)
    }

    async fn set_members(&self, members: BTreeMap<NodeId, Option<String>>) {
        self.forget_guests().await;
        for (node, address) in members.into_iter().filter(|(node, _)| *node != self.me) {
            match address {
                None => self.fabric.remove_peer(node).await,
                Some(address) => {
                    if let Err(error) = self.fabric.set_peer(node, &address).await {
                        tracing::warn!(%node, %address, %error, "this address cannot be dialled");
                    }
                }
            }
        }
    }

    fn is_connected(&self, node: NodeId) -> bool {
        self.fabric
            .peers()
            .iter()
            .any(|peer| peer.node == node && peer.session.is_some())
    }
}

/// The service that other nodes call.
pub(super) fn service(gateway: Gateway) -> Arc<dyn Service> {
    Arc::new(Chunked::new(Incoming(gateway), |kind| {
        Ask::from_number(kind).is_some()
    }))
}

struct Incoming(Gateway);

#[async_trait]
impl Service for Incoming {
    async fn call(&self, _: NodeId, kind: u8, group: u32, body: Bytes) -> Result<Bytes, Refused> {
        if kind == BEATS {
            return beats::answer(&self.0, body).await.map_err(Refused);
        }
        self.0
            .answer(kind, GroupId(group), body)
            .await
            .map_err(Refused)
    }
}
