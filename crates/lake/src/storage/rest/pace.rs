//! Spaces the writes of this process, so that all nodes together stay within a catalog's limits.
//!
//! Only the committer writes regularly. It gets three fifths of a limit, in even steps; the rest is
//! for the few commits of starting nodes and of a successor. Every node may try to create every
//! table, so each gets a third of that limit.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The time over which the writes of a minute's limit are spread.
const SPREAD: Duration = Duration::from_secs(100);
/// A minute, and a margin for the request's way.
const WINDOW: Duration = Duration::from_secs(62);
const STARTING_NODES: u32 = 3;

/// The writes that a catalog accepts in a minute; 0 means any number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Writes of all kinds.
    pub writes: u32,
    /// Commits to one table.
    pub commits: u32,
    /// Creations of tables.
    pub creations: u32,
}

impl Limits {
    /// From the page "Limits" of Cloudflare's Basin Catalog.
    pub const R2: Self = Self {
        writes: 120,
        commits: 20,
        creations: 10,
    };
}

/// A kind of write that is counted separately.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Write {
    Namespace,
    Creation,
    /// A commit to the table of this name.
    Commit(String),
}

#[derive(Debug)]
pub(super) struct Pace {
    limits: Limits,
    all: Mutex<Window>,
    kinds: parking_lot::Mutex<BTreeMap<Write, Arc<Mutex<Window>>>>,
}

impl Pace {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            limits,
            all: Mutex::new(Window::even(limits.writes)),
            kinds: parking_lot::Mutex::default(),
        }
    }

    /// Waits until the write may be sent, in the order of the calls. A cancelled call uses nothing up.
    pub(super) async fn admit(&self, write: &Write) {
        let mut kind = self.window(write).lock_owned().await;
        kind.wait().await;
        let mut all = self.all.lock().await;
        all.wait().await;
        kind.record();
        all.record();
    }

    /// Waits until such a write would be admitted.
    pub(super) async fn wait(&self, write: &Write) {
        self.window(write).lock_owned().await.wait().await;
    }

    fn window(&self, write: &Write) -> Arc<Mutex<Window>> {
        let window = match (write, self.limits.creations) {
            (Write::Commit(_), _) => Window::even(self.limits.commits),
            (Write::Creation, limit @ 1..) => Window::new(limit / STARTING_NODES, WINDOW),
            _ => Window::even(0),
        };
        let mut kinds = self.kinds.lock();
        let entry = kinds.entry(write.clone());
        Arc::clone(entry.or_insert_with(|| Arc::new(Mutex::new(window))))
    }
}

/// Admits `writes_max` writes in any period of `length`.
#[derive(Debug)]
struct Window {
    writes_max: usize,
    length: Duration,
    /// Newest first.
    sent: VecDeque<Instant>,
}

impl Window {
    fn new(writes_max: u32, length: Duration) -> Self {
        Self {
            writes_max: writes_max.max(1) as usize,
            length,
            sent: VecDeque::new(),
        }
    }

    fn even(limit: u32) -> Self {
        Self::new(1, SPREAD.checked_div(limit).unwrap_or_default())
    }

    async fn wait(&self) {
        if let Some(oldest) = self.sent.get(self.writes_max - 1)
            && oldest.elapsed() < self.length
        {
            sleep_until(*oldest + self.length).await;
        }
    }

    fn record(&mut self) {
        self.sent.push_front(Instant::now());
        self.sent.truncate(self.writes_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The writes that eager writers, one for each kind, send in a minute.
    async fn in_a_minute(limits: Limits, kinds: &[Write]) -> usize {
        let (pace, end) = (
            Pace::new(limits),
            Instant::now() + Duration::from_millis(59_900),
        );
        let writers = kinds.iter().map(async |write| {
            let mut sent = 0;
            while sent < 1_000
                && tokio::time::timeout_at(end, pace.admit(write))
                    .await
                    .is_ok()
            {
                sent += 1;
            }
            sent
        });
        futures::future::join_all(writers).await.into_iter().sum()
    }

    #[tokio::test(start_paused = true)]
    async fn writes_leave_a_margin_of_each_limit() {
        let tables = Vec::from_iter((0..50).map(|table| Write::Commit(format!("t{table}"))));
        assert_eq!(in_a_minute(Limits::R2, &tables[..1]).await, 12);
        assert_eq!(in_a_minute(Limits::R2, &tables[..3]).await, 36);
        assert_eq!(in_a_minute(Limits::R2, &tables).await, 72);
        assert_eq!(in_a_minute(Limits::R2, &[Write::Creation]).await, 3);
        assert_eq!(in_a_minute(Limits::default(), &tables[..1]).await, 1_000);
    }
}
