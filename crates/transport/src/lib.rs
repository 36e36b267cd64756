//! The actors' way to other nodes, over the sessions of `watershed-peer`.

mod beats;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tokio_util::sync::CancellationToken;
use watershed_actors::{Gateway, Method, PeerRequest, Peers};
use watershed_cluster::{Call, Transport, TransportError};
use watershed_peer::limits::{BODY_BYTES_MAX, GUEST_NODE_MIN, URGENT_BYTES_MAX};
use watershed_peer::{Chunked, Fabric, Refused, Request, Service};
use watershed_schema::{GroupId, NodeId};

use beats::{BEATS, Beats, of_call};

/// Sessions with the other nodes.
pub struct FabricPeers {
    fabric: Arc<Fabric>,
    beats: Arc<Beats>,
    me: NodeId,
    gateway: Gateway,
    /// See `Identity::fenced`. A partly applied control log still lists them as members.
    fenced: Vec<u64>,
    /// Cancelled when the control log has named the members for the first time.
    pub knows_members: CancellationToken,
}

impl FabricPeers {
    /// The nodes in `fenced` are never dialled, although the control log may list them.
    #[must_use]
    pub fn new(fabric: Arc<Fabric>, me: NodeId, gateway: Gateway, fenced: Vec<u64>) -> Self {
        Self {
            beats: Beats::new(Arc::clone(&fabric)),
            fabric,
            me,
            gateway,
            fenced,
            knows_members: CancellationToken::new(),
        }
    }

    /// Nodes that requested a number and disconnected. One that is still connecting looks the same, so it may retry.
    async fn forget_guests(&self) {
        for guest in self
            .fabric
            .peers()
            .iter()
            .filter(|peer| peer.node.0 >= GUEST_NODE_MIN && peer.session.is_none())
        {
            self.fabric.forget_peer(guest.node).await;
        }
    }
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
    async fn request(&self, to: NodeId, request: PeerRequest) -> Result<Bytes, TransportError> {
        let PeerRequest {
            method,
            group,
            body,
            deadline,
        } = request;
        // This node may have become the leader since the caller chose a remote call.
        if to == self.me {
            let response = self.gateway.answer(method as u8, group, body).await;
            return response.map_err(|error| TransportError::Refused(error.to_string()));
        }
        let is_bulky = method.is_bulky(body.len());
        let mut request = Request::new(method as u8, group.0, body);
        if is_bulky {
            request = request.answer_bytes_max(BODY_BYTES_MAX);
        }
        self.fabric
            .call_chunked(to, request, deadline)
            .await
            .map_err(of_call)
    }

    async fn set_members(&self, members: BTreeMap<NodeId, Option<String>>) {
        self.knows_members.cancel();
        self.forget_guests().await;
        for (node, address) in members.into_iter().filter(|(node, _)| *node != self.me) {
            match address.filter(|_| !self.fenced.contains(&node.0)) {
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
        self.fabric.is_connected(node)
    }
}

/// The service that other nodes call.
#[must_use]
pub fn service(gateway: Gateway) -> Arc<dyn Service> {
    Arc::new(Chunked::new(Incoming(gateway), |kind| {
        Method::from_number(kind).is_some()
    }))
}

struct Incoming(Gateway);

#[async_trait]
impl Service for Incoming {
    async fn call(&self, _: NodeId, kind: u8, group: u32, body: Bytes) -> Result<Bytes, Refused> {
        if kind == BEATS {
            return beats::answer(&self.0, body)
                .await
                .map_err(|error| Refused(error.to_string()));
        }
        self.0
            .answer(kind, GroupId(group), body)
            .await
            .map_err(|error| Refused(error.to_string()))
    }
}
