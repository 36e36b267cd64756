//! The positions of a shard that has no replica on this node.
//!
//! There is one long poll per shard, however many subscribers: a waiting call holds byte permits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use watershed_schema::Positions;
use watershed_supervision::essential;

use crate::shard::replica::ReadError;

const AFTER_AN_ERROR: Duration = Duration::from_millis(100);

/// The last known positions, shared by all subscribers.
pub(crate) struct Mirror {
    positions: watch::Sender<Positions>,
    is_polling: AtomicBool,
}

impl Mirror {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            positions: watch::Sender::new(Positions::default()),
            is_polling: AtomicBool::new(false),
        })
    }

    pub(super) fn positions(&self) -> Positions {
        *self.positions.borrow()
    }

    /// News: never back, a deposed leader may know less.
    pub(super) fn update(&self, now: Positions) {
        self.positions.send_if_modified(|known| {
            let is_news = (now.tail(), now.generation()) >= (known.tail(), known.generation())
                && now != *known;
            if is_news {
                *known = now;
            }
            is_news
        });
    }

    /// Polls the shard for as long as there is a receiver.
    pub(super) fn watch<F>(
        self: &Arc<Self>,
        poll: impl Fn(Positions) -> F + Send + Sync + 'static,
    ) -> watch::Receiver<Positions>
    where
        F: Future<Output = Result<Positions, ReadError>> + Send + 'static,
    {
        let receiver = self.positions.subscribe();
        if !self.is_polling.swap(true, Ordering::SeqCst) {
            let mirror = Arc::clone(self);
            tokio::spawn(essential("subscriber-hub", async move {
                mirror.follow(poll).await;
            }));
        }
        receiver
    }

    async fn follow<F>(&self, poll: impl Fn(Positions) -> F)
    where
        F: Future<Output = Result<Positions, ReadError>> + Send,
    {
        loop {
            while self.positions.receiver_count() > 0 {
                match poll(self.positions()).await {
                    Ok(now) => self.update(now),
                    Err(_again) => sleep(AFTER_AN_ERROR).await,
                }
            }
            self.is_polling.store(false, Ordering::SeqCst);
            // A receiver that arrived meanwhile relies on this task.
            if self.positions.receiver_count() == 0 || self.is_polling.swap(true, Ordering::SeqCst)
            {
                return;
            }
        }
    }
}
