//! One sender: batch after batch, to any node; what is unknown is sent again, or given up.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::sleep;

use super::otlp::{Exporter, spans};
use super::{BATCH, Load, Shared};
use crate::random::Random;

const STREAM: u64 = 1 << 8;
/// One batch in so many is sent as concurrent requests of one event.
const SINGLE_ONCE_IN: u64 = 5;
const DEADLINE: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The greatest age of a batch that is sent once more; well within the deduplication window.
const LATE_RETRY_MAX: Duration = Duration::from_secs(120);

pub(super) struct Sender {
    tenant: String,
    exporters: Vec<Exporter>,
    random: Random,
    next: u64,
    left: u64,
    again_once_in: u64,
    give_up_once_in: u64,
    shared: Arc<Shared>,
    /// Recently acknowledged batches, and when they were first sent.
    recent: VecDeque<(Instant, Range<u64>)>,
}

impl Sender {
    /// Ids of sender `id` are its own.
    pub(super) fn new(id: u64, tenant: &str, load: &Load, shared: Arc<Shared>) -> Self {
        Self {
            exporters: shared
                .endpoints
                .iter()
                .map(|endpoint| Exporter::new(endpoint, tenant))
                .collect(),
            tenant: tenant.to_owned(),
            random: Random::new(shared.seed, STREAM + id),
            next: id << 32,
            left: load.events_max / (load.senders * load.tenants.len() as u64),
            again_once_in: load.again_once_in,
            give_up_once_in: load.give_up_once_in,
            shared,
            recent: VecDeque::new(),
        }
    }

    fn has_to_stop(&self) -> bool {
        self.shared.senders_stop.load(Ordering::Relaxed)
    }

    pub(super) async fn run(mut self, pause: Duration) {
        while !self.has_to_stop() && self.left >= BATCH {
            let ids = self.next..self.next + BATCH;
            (self.next, self.left) = (ids.end, self.left - BATCH);
            let requests = match self.random.once_in(SINGLE_ONCE_IN) {
                true => Vec::from_iter(ids.map(|id| id..id + 1)),
                false => vec![ids],
            };
            self.deliver(requests).await;
            sleep(pause).await;
        }
    }

    /// Sends the requests at once, and now and then one of them or an earlier one again.
    async fn deliver(&mut self, requests: Vec<Range<u64>>) {
        let (sent_at, seed) = (Instant::now(), self.shared.seed);
        let requests = requests.into_iter().map(|ids| {
            let random = Random::new(seed ^ ids.start, STREAM);
            self.until_acknowledged(ids, random)
        });
        let acknowledged = join_all(requests).await;
        self.recent.retain(|(at, _)| at.elapsed() < LATE_RETRY_MAX);
        let Some(ids) = acknowledged.into_iter().flatten().next_back() else {
            return;
        };
        self.recent.push_back((sent_at, ids.clone()));
        if self.random.once_in(self.again_once_in) {
            self.shared.resent.fetch_add(1, Ordering::Relaxed);
            let earlier = self.recent[self.random.place(self.recent.len())].1.clone();
            let ids = if self.random.once_in(2) { ids } else { earlier };
            let node = self.random.place(self.exporters.len());
            self.send(node, ids).await;
        }
    }

    /// To any node, whether or not it could be reached last time. `None` if it is given up.
    async fn until_acknowledged(&self, ids: Range<u64>, mut random: Random) -> Option<Range<u64>> {
        let Shared { history, clock, .. } = &*self.shared;
        let number = history.sent(&self.tenant, ids.clone(), clock.us());
        let gives_up = random.once_in(self.give_up_once_in);
        while !self
            .send(random.place(self.exporters.len()), ids.clone())
            .await
        {
            if gives_up || self.has_to_stop() {
                return None;
            }
            sleep(RETRY_PAUSE).await;
        }
        history.acknowledged(number, clock.us());
        Some(ids)
    }

    async fn send(&self, node: usize, ids: Range<u64>) -> bool {
        let sent = self.exporters[node]
            .send(spans(ids, self.shared.times), DEADLINE)
            .await;
        if sent.is_err() {
            self.shared.refused.fetch_add(1, Ordering::Relaxed);
        }
        sent.is_ok()
    }
}
