//! The secrets with which a second connection cancels the statement of a session.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// The process id and the secret of the protocol. Both are random.
pub(super) type Key = [i32; 2];

#[derive(Default)]
pub(super) struct Cancellations(Mutex<HashMap<Key, watch::Sender<()>>>);

/// A session's entry, until it is dropped.
pub(super) struct Cancel {
    pub(super) key: Key,
    /// Changes with each request.
    pub(super) requests: watch::Receiver<()>,
    all: Arc<Cancellations>,
}

impl Cancellations {
    pub(super) fn register(self: &Arc<Self>) -> Cancel {
        // The first and the last four bytes of such an id are all random.
        let [a, b, c, d, .., w, x, y, z] = uuid::Uuid::new_v4().into_bytes();
        let key = [[a >> 1, b, c, d], [w, x, y, z]].map(i32::from_be_bytes);
        let (sender, requests) = watch::channel(());
        self.0.lock().insert(key, sender);
        let all = Arc::clone(self);
        Cancel { key, requests, all }
    }

    pub(super) fn cancel(&self, key: Key) {
        if let Some(session) = self.0.lock().get(&key) {
            session.send_replace(());
        }
    }
}

impl Drop for Cancel {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.key);
    }
}
