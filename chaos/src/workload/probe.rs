//! A sender that stays with one node and waits long, as an OTLP exporter does.
//!
//! The other senders choose nodes at random and may all wait for a frozen one. With a probe on each
//! node, a tenant's silence is the cluster's and not the clients'.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Shared;
use super::otlp::{Exporter, spans};

const DEADLINE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);

/// Sends one event at a time, with ids from `sender << 32` on.
pub(super) async fn run(sender: u64, tenant: String, endpoint: String, shared: Arc<Shared>) {
    let exporter = Exporter::new(&endpoint, &tenant);
    let mut id = sender << 32;
    while !shared.senders_stop.load(Ordering::Relaxed) {
        let batch = shared.history.sent(&tenant, id..id + 1, shared.clock.us());
        if exporter
            .send(spans(id..id + 1, shared.times), DEADLINE)
            .await
            .is_ok()
        {
            shared.history.acknowledged(batch, shared.clock.us());
        }
        id += 1;
        tokio::time::sleep(PAUSE).await;
    }
}
