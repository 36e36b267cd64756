//! Daily quotas. A node adds its own counts to those that it reads from the others every two seconds,
//! so a tenant can exceed its quota by what it sends in that time.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use parking_lot::Mutex;
use watershed_access::{Refusal, Spent};
use watershed_actors::{Node, now_us};
use watershed_policy::Limits;
use watershed_schema::{NodeId, TenantId};
use watershed_usage::{Amount, Day};

const READ_INTERVAL: Duration = Duration::from_secs(2);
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

/// The other nodes' counts of today, for the tenants with a quota that send to this node.
#[derive(Default)]
pub(crate) struct Quotas(Mutex<State>);

#[derive(Default)]
struct State {
    day: Option<Day>,
    tenants: BTreeMap<TenantId, Others>,
    /// Those that have sent since the last reading.
    active: BTreeSet<String>,
}

#[derive(Default)]
struct Others {
    /// A node that has failed keeps its last count.
    kept: BTreeMap<NodeId, Amount>,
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
        let mut kept = node.meter().total(today, name).kept();
        let state = &mut *self.0.lock();
        if state.day.replace(today) != Some(today) {
            state.tenants.clear();
        }
        state.active.insert(name.to_owned());
        let others = state.tenants.entry(tenant.clone()).or_default();
        others.kept.values().for_each(|other| kept += *other);
        let Some(used) = Use::of(kept, limits) else {
            return Ok(None);
        };
        let (text, is_spent) = (used.describe(name), used.used >= used.quota);
        if others.logged.replace((used.quota, is_spent)) != Some((used.quota, is_spent)) {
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

    /// Reads the other nodes' counts, until the future is dropped.
    pub(crate) async fn follow(&self, node: &Node) -> Infallible {
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            let (active, today) = (
                Vec::from_iter(std::mem::take(&mut self.0.lock().active)),
                Day::of(now_us()),
            );
            if active.is_empty() {
                continue;
            }
            let mut readings = node.read_meters(&(today..=today), &active).await;
            readings.remove(&node.me_and_committer().0);
            let state = &mut *self.0.lock();
            for (tenant, others) in state
                .tenants
                .iter_mut()
                .filter(|_| state.day == Some(today))
            {
                for (node, reading) in &readings {
                    let kept = reading
                        .as_ref()
                        .map(|tally| tally.total(today, tenant.as_str()).kept());
                    others.kept.extend(
                        kept.filter(|kept| kept.events > 0)
                            .map(|kept| (*node, kept)),
                    );
                }
            }
        }
    }
}
