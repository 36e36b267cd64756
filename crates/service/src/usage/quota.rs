//! Daily quotas. They apply to the sum that usage shows: that of all meters, in the nodes and in the ledger.
//!
//! A node keeps a copy of it for the tenants with a quota that send to it. It reads the other nodes
//! every two seconds, so a tenant can exceed its quota by what it sends in that time.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};
use watershed_access::{Refusal, Spent};
use watershed_actors::{Node, now_us};
use watershed_policy::Limits;
use watershed_schema::TenantId;
use watershed_usage::{Amount, Day};

use super::Sources;

const READ_INTERVAL: Duration = Duration::from_secs(2);
/// The interval for the counts of nodes that are gone, which are in the ledger and in the copies of others.
const FULL_READ_INTERVAL: Duration = Duration::from_secs(30);
/// The time for which a tenant's first request waits for its counts. A lake that fails must not stop ingest.
const FIRST_READ_MAX: Duration = Duration::from_secs(5);
const WARNING_PERCENT: u128 = 80;
/// Senders ask again this soon, because the quota may be raised.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// The use of a quota that is above the level of the warning.
#[derive(Clone, Copy)]
pub(crate) struct Use {
    what: &'static str,
    used: u64,
    quota: u64,
}

impl Use {
    /// The quota of which the most is used.
    pub(crate) fn of(kept: Amount, limits: &Limits) -> Option<Self> {
        let both = [
            ("events", kept.events, limits.events_per_day),
            ("bytes", kept.bytes, limits.bytes_per_day),
        ];
        let set = both.into_iter().filter_map(|(what, used, quota)| {
            Some(Self {
                what,
                used,
                quota: quota?.0,
            })
        });
        let most = set.filter(|one| one.quota > 0).max_by_key(Self::percent);
        most.filter(|one| one.percent() >= WARNING_PERCENT)
    }

    fn percent(&self) -> u128 {
        u128::from(self.used) * 100 / u128::from(self.quota)
    }

    pub(crate) fn describe(&self, tenant: &str) -> String {
        let Self { what, used, quota } = self;
        format!("tenant {tenant} has used {used} of its {quota} {what} a day")
    }
}

/// The tenants with a quota that have sent to this node today.
#[derive(Default)]
pub(crate) struct Quotas(Mutex<State>);

#[derive(Default)]
struct State {
    day: Option<Day>,
    tenants: BTreeMap<TenantId, Tenant>,
    /// Those that have sent since the last reading, and since the last full one.
    active: [BTreeSet<String>; 2],
}

#[derive(Default)]
struct Tenant {
    first_read: Arc<OnceCell<()>>,
    /// The quota and the state that the log has.
    logged: Option<(u64, bool)>,
}

impl Quotas {
    /// Refuses a tenant that has used its quota up. Returns a warning if it is close to that.
    pub(crate) fn check(
        &self,
        node: &Node,
        tenant: &TenantId,
        limits: &Limits,
    ) -> Result<Option<String>, Refusal> {
        if [limits.events_per_day, limits.bytes_per_day]
            .iter()
            .flatten()
            .all(|quota| quota.0 == 0)
        {
            return Ok(None);
        }
        let (now_us, name) = (now_us(), tenant.as_str());
        let today = Day::of(now_us);
        let kept = node.meter().total(today, name).kept();
        let state = &mut *self.0.lock();
        if state.day.replace(today) != Some(today) {
            state.tenants.clear();
        }
        for active in &mut state.active {
            active.insert(name.to_owned());
        }
        let known = state.tenants.entry(tenant.clone()).or_default();
        let Some(used) = Use::of(kept, limits) else {
            return Ok(None);
        };
        let (text, is_spent) = (used.describe(name), used.used >= used.quota);
        if known.logged.replace((used.quota, is_spent)) != Some((used.quota, is_spent)) {
            tracing::warn!(is_refused = is_spent, "{text}");
        }
        if !is_spent {
            return Ok(Some(text));
        }
        Err(Refusal::Limited {
            reason: format!(
                "{text}; it can send again at 00:00 UTC, or when limits.{}_per_day of its policy is raised",
                used.what
            ),
            retry_after: Duration::from_micros((today.end_us() + 1 - now_us).unsigned_abs())
                .min(RETRY_MAX),
            spent: Spent {
                what: used.what,
                quota: used.quota,
                window: Duration::from_secs(86_400),
            },
        })
    }

    /// Reads the counts of a tenant that [`Self::check`] has met for the first time. Returns whether
    /// it did, and the check must be repeated.
    pub(crate) async fn prepare(&self, sources: &Sources, tenant: &TenantId) -> bool {
        let unread = |known: &Tenant| {
            (!known.first_read.initialized()).then(|| Arc::clone(&known.first_read))
        };
        let Some(first_read) = self.0.lock().tenants.get(tenant).and_then(unread) else {
            return false;
        };
        let read = || async {
            let names = [tenant.as_str().to_owned()];
            let _late = timeout(FIRST_READ_MAX, sources.copy_received(&names)).await;
        };
        Box::pin(first_read.get_or_init(read)).await;
        true
    }

    /// Keeps the copies current, until the future is dropped.
    pub(crate) async fn follow(&self, sources: &Sources) -> Infallible {
        let live = async {
            loop {
                let tenants = self.next_active(0, READ_INTERVAL).await;
                let (node, today) = (&sources.node, Day::of(now_us()));
                let (readings, _) = node.read_meters(&(today..=today), &tenants, false).await;
                node.meter().copy(&readings);
            }
        };
        let full = async {
            loop {
                let tenants = self.next_active(1, FULL_READ_INTERVAL).await;
                sources.copy_received(&tenants).await;
            }
        };
        tokio::select! {
            never = live => never,
            never = full => never,
        }
    }

    /// Waits for the end of an interval in which some tenants have sent, and returns them.
    async fn next_active(&self, place: usize, interval: Duration) -> Vec<String> {
        loop {
            sleep(interval).await;
            let active = std::mem::take(&mut self.0.lock().active[place]);
            if !active.is_empty() {
                return Vec::from_iter(active);
            }
        }
    }
}
