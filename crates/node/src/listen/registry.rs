//! All open connections: their limit, their timeouts, and which to close when resources run out.
//!
//! One task checks all connections twice a second, so a connection needs no timer of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use watershed_memory::{MemoryBudget, Purpose, Reservation};

use super::activity::{Activity, State};
use crate::config::ConnectionsConfig;

const SWEEP_INTERVAL: Duration = Duration::from_millis(500);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The task and the initial buffers of a connection.
const CONNECTION_BYTES: usize = 24 << 10;
/// Connections beyond the limit, which get one response: to a health check, or else a refusal.
const EXCESS_MAX: usize = 32;

pub(super) struct Registry {
    pub(super) config: ConnectionsConfig,
    pub(super) memory: MemoryBudget,
    open: Mutex<Open>,
    warned_at: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Open {
    connections: BTreeMap<u64, Arc<Activity>>,
    next_id: u64,
}

/// The place of a connection in the registry, and the memory of its buffers.
pub(super) struct Registration {
    registry: Arc<Registry>,
    id: u64,
    memory: Reservation,
    pub(super) activity: Arc<Activity>,
    pub(super) is_excess: bool,
}

impl Registry {
    pub(super) fn start(
        config: &ConnectionsConfig,
        memory: &MemoryBudget,
        stopping: CancellationToken,
    ) -> Arc<Self> {
        let open_files = raise_open_file_limit();
        let max = config.max.min(open_files / 4 * 3);
        if max < config.max {
            tracing::info!(
                open_files,
                connections = max,
                "the limit for open files (ulimit -n) lowers connections.max"
            );
        }
        metrics::gauge!("watershed_connections_max").set(max as f64);
        let registry = Arc::new(Self {
            config: ConnectionsConfig {
                max,
                ..config.clone()
            },
            memory: memory.clone(),
            open: Mutex::default(),
            warned_at: Mutex::default(),
        });
        let weak = Arc::downgrade(&registry);
        let sweep = move || sweep_until_dropped(weak.clone(), stopping.clone());
        tokio::spawn(watershed_supervision::restarted("connection-sweep", sweep));
        registry
    }

    /// Registers a new connection, or returns `None` if it must be closed at once.
    pub(super) fn register(self: &Arc<Self>) -> Option<Registration> {
        let mut memory = self.memory.empty(Purpose::Connection);
        let count = self.open.lock().connections.len();
        let mut is_excess = false;
        if count >= self.config.max || memory.try_grow(CONNECTION_BYTES).is_err() {
            is_excess = !self.evict(None) || count > self.config.max;
            if self.open.lock().connections.len() >= self.config.max + EXCESS_MAX {
                count_closed("limit");
                return None;
            }
            memory.force_grow(CONNECTION_BYTES);
        }
        let activity = Arc::new(Activity::new());
        let mut open = self.open.lock();
        let id = open.next_id;
        open.next_id += 1;
        open.connections.insert(id, Arc::clone(&activity));
        metrics::gauge!("watershed_connections_open").increment(1);
        Some(Registration {
            registry: Arc::clone(self),
            id,
            memory,
            activity,
            is_excess,
        })
    }

    /// Closes the connection that has been idle or stalled longest. Returns whether there was one.
    pub(super) fn evict(&self, except: Option<u64>) -> bool {
        self.warn("out of connections: closing idle ones and refusing new ones; raise connections.max, ulimit -n or memory_budget");
        let (mut open, now) = (self.open.lock(), Instant::now());
        let unused = open.connections.iter().filter_map(|(id, activity)| {
            let state = activity.state.lock();
            let is_unused = state.is_idle() || state.is_stalled(now, |_| true);
            (is_unused && except != Some(*id)).then_some((state.idle_since, *id))
        });
        let Some(activity) = unused
            .min()
            .and_then(|(_, id)| open.connections.remove(&id))
        else {
            return false;
        };
        activity.close();
        count_closed("limit");
        true
    }

    /// The message for a connection beyond the limit.
    pub(super) fn too_many(&self) -> String {
        let limit = self.config.max;
        format!(
            "too many open connections; retry later, or raise the settings connections.max (now {limit}) and memory_budget"
        )
    }

    /// Logs at most one warning a minute.
    pub(super) fn warn(&self, message: &str) {
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(connections_max = self.config.max, "{message}");
        }
    }

    fn sweep(&self, is_stopping: bool) {
        let now = Instant::now();
        let needed: Vec<_> = Purpose::ALL
            .into_iter()
            .filter(|purpose| is_stopping || self.memory.is_scarce(*purpose))
            .collect();
        let verdict = |state: &State| {
            if state.is_done_closing(now, is_stopping) {
                Verdict::Closed
            } else if state.is_stalled(now, |purpose| needed.contains(&purpose)) {
                Verdict::NotReading
            } else if state.closing_since.is_some() || !state.is_idle() {
                Verdict::Keep
            } else {
                let idle_timeout = match state.is_postgres {
                    true => self.config.pg_idle_timeout,
                    false => self.config.idle_timeout,
                };
                match state.head_since {
                    Some(since) if now - since >= self.config.header_timeout.0 => {
                        Verdict::HeaderTimeout
                    }
                    None if now - state.idle_since >= idle_timeout.0 => Verdict::Idle,
                    _ => Verdict::Keep,
                }
            }
        };
        for activity in self.open.lock().connections.values() {
            let verdict = verdict(&activity.state.lock());
            match verdict {
                Verdict::Keep => {}
                Verdict::Closed => activity.close(),
                Verdict::Idle => {
                    count_closed("idle");
                    activity.close_gracefully();
                }
                Verdict::HeaderTimeout => {
                    count_closed("header_timeout");
                    activity.close();
                }
                Verdict::NotReading => {
                    if !is_stopping {
                        self.warn("memory_budget is used up: closing connections whose clients do not read");
                    }
                    count_closed("not_reading");
                    activity.close();
                }
            }
        }
    }
}

enum Verdict {
    Keep,
    Closed,
    Idle,
    HeaderTimeout,
    NotReading,
}

impl Registration {
    /// Accounts for buffers that have grown to `bytes`. Returns false if there is no memory.
    pub(super) fn reserve_buffers(&mut self, bytes: usize) -> bool {
        let more = (CONNECTION_BYTES + bytes).saturating_sub(self.memory.bytes());
        if more == 0 || self.memory.try_grow(more).is_ok() {
            return true;
        }
        let is_freed =
            (0..more.div_ceil(CONNECTION_BYTES)).all(|_| self.registry.evict(Some(self.id)));
        if is_freed {
            self.memory.force_grow(more);
        } else {
            count_closed("limit");
        }
        is_freed
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.open.lock().connections.remove(&self.id);
        self.activity.close();
        metrics::gauge!("watershed_connections_open").decrement(1);
    }
}

async fn sweep_until_dropped(registry: Weak<Registry>, stopping: CancellationToken) {
    loop {
        tokio::time::sleep(SWEEP_INTERVAL).await;
        let Some(registry) = registry.upgrade() else {
            return;
        };
        registry.sweep(stopping.is_cancelled());
    }
}

pub(super) fn count_closed(reason: &'static str) {
    metrics::counter!("watershed_connections_closed_total", "reason" => reason).increment(1);
}

/// Raises the soft limit to the hard limit and returns the limit in effect.
fn raise_open_file_limit() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "cannot raise the limit for open files");
    }
    let current = getrlimit(Resource::Nofile).current;
    current
        .and_then(|files| usize::try_from(files).ok())
        .unwrap_or(usize::MAX)
}
