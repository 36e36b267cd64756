//! This node's connection to its cluster, from the first moment of the start.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;
use watershed_actors::Gateway;
use watershed_peer::Fabric;

/// Filled in while the node starts, read by the probes and the log. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Presence {
    state: Arc<Mutex<State>>,
    fabric: watch::Sender<Option<Arc<Fabric>>>,
}

#[derive(Default)]
struct State {
    stage: &'static str,
    gateway: Option<Gateway>,
    /// The last error for each address that does not answer.
    errors: BTreeMap<String, String>,
}

impl Presence {
    /// Records the step of the start that begins now.
    pub(crate) fn enter(&self, stage: &'static str) {
        let mut state = self.state.lock();
        state.stage = stage;
        state.errors.clear();
    }

    pub(super) fn set_gateway(&self, gateway: Gateway) {
        self.state.lock().gateway = Some(gateway);
    }

    pub(super) fn set_fabric(&self, fabric: Arc<Fabric>) {
        self.fabric.send_replace(Some(fabric));
    }

    /// `None` for a node that is alone.
    pub(super) fn fabric(&self) -> Option<Arc<Fabric>> {
        self.fabric.borrow().clone()
    }

    /// Records the outcome of an attempt to reach `address`.
    pub(super) fn dialled(&self, address: &str, error: Option<String>) {
        let errors = &mut self.state.lock().errors;
        match error {
            Some(error) if error.starts_with(address) => errors.insert(address.to_owned(), error),
            Some(error) => errors.insert(address.to_owned(), format!("{address}: {error}")),
            None => errors.remove(address),
        };
    }

    pub(crate) fn health(&self) -> Option<watershed_actors::Health> {
        let gateway = self.state.lock().gateway.clone();
        gateway?.health()
    }

    /// The reason why the node is not ready yet.
    pub(crate) fn waiting_for(&self) -> String {
        let outages = self
            .health()
            .map(|health| health.outages())
            .unwrap_or_default();
        let state = self.state.lock();
        let details = outages.iter().chain(state.errors.values());
        details.fold(format!("starting: {}", state.stage), |text, detail| {
            format!("{text}; {detail}")
        })
    }

    /// Returns when another member reports that this node was removed.
    pub(crate) async fn removed(&self) {
        let mut fabric = self.fabric.subscribe();
        let fabric = fabric
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|fabric| fabric.clone());
        fabric
            .expect("invariant: self holds the sender")
            .removed()
            .await;
    }

    /// The number of sessions that still use `cluster_previous_secret_file`.
    pub(super) fn sessions_with_previous_secret(&self) -> usize {
        let peers = self
            .fabric
            .borrow()
            .as_ref()
            .map(|fabric| fabric.peers())
            .unwrap_or_default();
        peers
            .iter()
            .filter_map(|peer| peer.session.as_ref())
            .filter(|session| session.uses_previous)
            .count()
    }
}
