//! Wakes streams a few at a time, so that a write never waits for a whole fan-out. Tenants take turns.
//!
//! A stream holds nothing for its turn, so one whose client does not read delays no other.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;
use watershed_schema::TenantId;
use watershed_supervision::essential;

use super::Cursor;

/// A round wakes as many streams as take about this long. The scheduler then looks for other work.
const ROUND_TIME: Duration = Duration::from_micros(400);
const ROUND_STREAMS_MAX: usize = 64;

/// Wakes a stream, with the positions from which it continues if they have changed.
pub(super) type Wake = oneshot::Sender<Vec<Cursor>>;

/// The streams that wait for their turn. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    /// The tenants that have any, the next first.
    order: VecDeque<TenantId>,
    streams: HashMap<TenantId, VecDeque<(Wake, Vec<Cursor>)>>,
    is_running: bool,
}

/// Wakes a stream in its turn when it is dropped.
pub struct Turn(Option<(Turns, TenantId, Wake)>);

impl Drop for Turn {
    fn drop(&mut self) {
        if let Some((turns, tenant, wake)) = self.0.take().filter(|(.., wake)| !wake.is_closed()) {
            turns.add(&tenant, wake, Vec::new());
        }
    }
}

impl Turn {
    /// Whether its stream has gone.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.0.as_ref().is_none_or(|(.., wake)| wake.is_closed())
    }
}

impl super::Hub {
    pub(crate) fn turn(&self, tenant: TenantId) -> (Turn, impl Future<Output = ()> + use<>) {
        let (wake, woken) = oneshot::channel();
        let turn = Turn(Some((self.turns.clone(), tenant, wake)));
        (turn, async move { drop(woken.await) })
    }
}

impl Turns {
    pub(super) fn add(&self, tenant: &TenantId, wake: Wake, cursors: Vec<Cursor>) {
        let waiting = &mut *self.0.lock();
        match waiting.streams.get_mut(tenant) {
            Some(own) => own.push_back((wake, cursors)),
            None => {
                waiting.order.push_back(tenant.clone());
                waiting
                    .streams
                    .insert(tenant.clone(), [(wake, cursors)].into());
            }
        }
        if !std::mem::replace(&mut waiting.is_running, true) {
            tokio::spawn(essential("subscriber-hub", self.clone().run()));
        }
    }

    pub(super) async fn wait(&self, tenant: &TenantId) {
        let (wake, woken) = oneshot::channel();
        self.add(tenant, wake, Vec::new());
        drop(woken.await);
    }

    /// Runs until none waits.
    async fn run(self) {
        let mut count = 1;
        loop {
            let began = Instant::now();
            for _ in 0..count {
                let Some((wake, cursors)) = self.0.lock().next() else {
                    return;
                };
                drop(wake.send(cursors));
            }
            tokio::task::yield_now().await;
            count = match began.elapsed() < ROUND_TIME {
                true => ROUND_STREAMS_MAX.min(count + count / 4 + 1),
                false => count.div_ceil(2),
            };
        }
    }
}

impl Waiting {
    fn next(&mut self) -> Option<(Wake, Vec<Cursor>)> {
        self.is_running = !self.order.is_empty();
        let tenant = self.order.pop_front()?;
        let own = self.streams.get_mut(&tenant)?;
        let next = own.pop_front();
        if own.is_empty() {
            self.streams.remove(&tenant);
        } else {
            self.order.push_back(tenant);
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn other_work_and_other_tenants_do_not_wait_for_a_fan_out() {
        let (turns, woken) = (Turns::default(), Arc::new(Mutex::new(Vec::new())));
        let start = |name: &'static str| {
            let (woken, (wake, turn)) = (Arc::clone(&woken), oneshot::channel());
            turns.add(&TenantId::new(name).unwrap(), wake, Vec::new());
            tokio::spawn(async move {
                turn.await.unwrap();
                woken.lock().push(name);
            })
        };
        let many = Vec::from_iter((0..10_000).map(|_| start("many")));
        while woken.lock().len() < 1_000 {
            tokio::task::yield_now().await;
        }
        let before = woken.lock().len();
        tokio::spawn(async {}).await.unwrap();
        start("few").await.unwrap();
        assert!(woken.lock().len() - before <= 6 * ROUND_STREAMS_MAX);
        futures::future::try_join_all(many).await.unwrap();
    }
}
