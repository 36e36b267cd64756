//! Dials the addresses in `join` and in the stored control log while the node starts.
//!
//! The control log is applied only once the control group has a leader, and that needs these
//! connections. From then on the applied log decides which nodes are dialled.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use watershed_peer::{DialError, Fabric, RefusalCode};
use watershed_supervision::essential;

use super::presence::Presence;

const REDIAL: Duration = Duration::from_millis(500);

/// Dials all addresses concurrently until `done`. Returns when one answers or all have failed once.
///
/// # Errors
/// When no member answers, but a node of another cluster does.
pub(super) async fn dial(
    fabric: &Arc<Fabric>,
    addresses: BTreeSet<String>,
    presence: &Presence,
    done: &CancellationToken,
) -> Result<(), DialError> {
    let (tx, mut first_attempts) = mpsc::channel(addresses.len().max(1));
    for address in addresses {
        let (fabric, presence, done) = (Arc::clone(fabric), presence.clone(), done.clone());
        let mut tx = Some(tx.clone());
        tokio::spawn(essential("peer", async move {
            while tx.is_some() || !done.is_cancelled() {
                let dialled = fabric.dial_seed(&address).await;
                let error = dialled.as_ref().err();
                if error.and_then(DialError::refusal_code) == Some(RefusalCode::Myself) {
                    return;
                }
                presence.dialled(&address, error.map(ToString::to_string));
                let node = dialled.as_ref().ok().copied();
                if let Some(tx) = tx.take() {
                    drop(tx.try_send(dialled));
                }
                tokio::time::sleep(REDIAL).await;
                while !done.is_cancelled() && node.is_some_and(|node| fabric.is_connected(node)) {
                    tokio::time::sleep(REDIAL).await;
                }
            }
        }));
    }
    drop(tx);
    let mut foreign = Ok(());
    while let Some(dialled) = first_attempts.recv().await {
        match dialled {
            Ok(_) => return Ok(()),
            Err(error) if error.refusal_code() == Some(RefusalCode::Cluster) => {
                foreign = Err(error);
            }
            Err(_) => {}
        }
    }
    foreign
}
