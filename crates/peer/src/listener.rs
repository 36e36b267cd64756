//! Accepts connections. Each handshake has its own task and deadline, so a silent client delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::directory::Directory;
use crate::handshake::accept;
use crate::home::LocalNode;
use crate::limits::HANDSHAKES_MAX;

/// Wait after `accept` failed, which it does when file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Runs until it is aborted; handshakes under way end with it.
pub(crate) async fn run(home: Arc<LocalNode>, directory: Arc<Directory>, listener: TcpListener) {
    let mut handshakes = JoinSet::new();
    let logged = Arc::new(Logged::default());
    loop {
        match listener.accept().await {
            Ok((tcp, remote)) => {
                while handshakes.try_join_next().is_some() {}
                if handshakes.len() >= HANDSHAKES_MAX {
                    tracing::warn!(%remote, limit = HANDSHAKES_MAX, "too many connections are in the handshake, closed one");
                    continue;
                }
                let (home, directory) = (Arc::clone(&home), Arc::clone(&directory));
                let logged = Arc::clone(&logged);
                handshakes.spawn(async move {
                    match accept(&home, &*directory, tcp).await {
                        Ok(outcome) => tracing::debug!(%remote, ?outcome, "handshake done"),
                        Err(error) if !error.is_routine() && logged.is_new(error.to_string()) => {
                            tracing::warn!(%remote, "no connection: {error}");
                        }
                        Err(error) => tracing::debug!(%remote, "no connection: {error}"),
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot take connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Recently logged refusals: a refused node keeps dialling.
#[derive(Default)]
struct Logged(Mutex<BTreeMap<String, Instant>>);

impl Logged {
    const REPEAT_AFTER: Duration = Duration::from_secs(600);
    const MESSAGES_MAX: usize = 128;

    fn is_new(&self, message: String) -> bool {
        let mut logged = self.0.lock();
        logged.retain(|_, at| at.elapsed() < Self::REPEAT_AFTER);
        let is_new = logged.len() < Self::MESSAGES_MAX && !logged.contains_key(&message);
        if is_new {
            logged.insert(message, Instant::now());
        }
        is_new
    }
}
