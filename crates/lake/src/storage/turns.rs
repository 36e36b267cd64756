//! A lock for memory-intensive writing. Staging a run and merging columns take turns, so a node
//! needs memory only for the larger. A merge does its I/O outside its turn, so that a hanging store
//! does not block staging.

use std::sync::Arc;

use tokio::sync::{Mutex, OwnedMutexGuard};

/// Turns are granted in the order of the requests. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<()>>);

/// An exclusive turn, released on drop.
#[derive(Debug)]
pub struct Turn(#[expect(dead_code, reason = "held, not looked at")] OwnedMutexGuard<()>);

impl Turns {
    pub(crate) async fn next(&self) -> Turn {
        Turn(Arc::clone(&self.0).lock_owned().await)
    }
}
