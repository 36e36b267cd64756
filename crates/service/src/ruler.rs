//! Schedules alert rules on the control group's leader: one task for each group.
//!
//! **Invariant:** a group's state is replaced only by the node that read its last version, and
//! transitions and notifications leave only from a stored state. After a change of leader, the new
//! one therefore continues with the first evaluation whose effects were not stored.

mod group;
mod jobs;
mod others;
mod output;
pub(crate) mod tasks;
mod tenant;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;
use watershed_cluster::ControlView;
use watershed_query::request_threads;
use watershed_schema::TenantId;
use watershed_supervision::boxed;
use watershed_supervision::restarted;

use crate::Service;
use crate::alerts::{Share, now_ms};
use crate::objects::{RULE_STATE, RULES, SILENCE};
use tenant::Tenant;

const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// Rules have places of their own in the engine, so they take none from clients.
const QUERIES_MAX: u16 = 16;

/// The state that a group's task shares with the scheduler.
struct Signals {
    wake: Notify,
    /// The time of the group's earliest evaluation that is not done.
    due_ms: AtomicI64,
    /// Its rules that fail or are behind.
    unhealthy: AtomicUsize,
}

struct Task {
    handle: AbortOnDropHandle<()>,
    signals: Arc<Signals>,
    versions: u64,
}

struct Tasks {
    tenant: Arc<Tenant>,
    groups: BTreeMap<String, Task>,
}

impl Service {
    /// Evaluates the rules of all tenants while this node leads the control group, and otherwise runs
    /// queries for the leader.
    #[boxed]
    pub async fn run_rules(&self) -> Infallible {
        if self.parts.are_rules_paused {
            tracing::warn!("this node evaluates no alert rules, because of alerts.paused");
            return std::future::pending().await;
        }
        let shares = Share::new(self.memory());
        let service = self.with_engine(self.parts.engine.clone().with_concurrency(QUERIES_MAX));
        tokio::select! {
            never = service.schedule_rules(&shares) => never,
            never = others::serve(&service, &shares).then(|()| std::future::pending()) => never,
        }
    }

    async fn schedule_rules(&self, shares: &Share) -> Infallible {
        let started = Instant::now();
        let (node, mut tenants, mut seen) =
            (&self.parts.node, BTreeMap::<String, Tasks>::new(), None);
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            let ((me, leader), view) = (node.me_and_committer(), node.cluster());
            let tasks = || tenants.values().flat_map(|one| one.groups.values());
            let unhealthy = tasks().map(|task| task.signals.unhealthy.load(Relaxed));
            metrics::gauge!("watershed_rules_unhealthy").set(unhealthy.sum::<usize>() as f64);
            let due_ms = tasks().map(|task| task.signals.due_ms.load(Relaxed)).min();
            let lag_ms = due_ms.map_or(0, |due_ms| (now_ms() - due_ms).max(0));
            metrics::gauge!("watershed_rule_lag_seconds")
                .set(Duration::from_millis(lag_ms.unsigned_abs()));
            if leader != Some(me) {
                (tenants, seen) = (BTreeMap::new(), None);
                continue;
            }
            let has_ended = tenants
                .values()
                .flat_map(|one| one.groups.values())
                .any(|task| task.handle.is_finished());
            if seen.replace(view.objects.changes()) != seen || has_ended {
                self.start_groups(&view, shares, started, &mut tenants);
            }
        }
    }

    /// Starts a task for each group that has rules or a state, and wakes those whose inputs have changed.
    fn start_groups(
        &self,
        view: &ControlView,
        shares: &Share,
        started: Instant,
        tenants: &mut BTreeMap<String, Tasks>,
    ) {
        let (mut groups, mut silences) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
        for (tenant, object) in view.objects.all() {
            match object.kind.as_str() {
                RULES | RULE_STATE => {
                    *groups.entry((tenant, &object.name)).or_default() ^= object.version;
                }
                SILENCE => *silences.entry(tenant).or_default() ^= object.version,
                _ => {}
            }
        }
        tenants
            .values_mut()
            .for_each(|one| one.groups.retain(|_, task| !task.handle.is_finished()));
        tenants.retain(|_, one| !one.groups.is_empty());
        for ((tenant, name), version) in groups {
            let Ok(id) = TenantId::new(tenant) else {
                continue;
            };
            let tasks = tenants.entry(tenant.to_owned()).or_insert_with(|| Tasks {
                tenant: Arc::new(Tenant::new(
                    id,
                    shares.beside(),
                    view.current_nodes().count(),
                    started,
                )),
                groups: BTreeMap::new(),
            });
            let task = tasks.groups.entry(name.clone()).or_insert_with(|| {
                let signals = Arc::new(Signals {
                    wake: Notify::new(),
                    due_ms: AtomicI64::new(i64::MAX),
                    unhealthy: AtomicUsize::new(0),
                });
                let (service, name) = (self.clone(), name.clone());
                let (tenant, own) = (Arc::clone(&tasks.tenant), Arc::clone(&signals));
                let run =
                    move || group::run(service.clone(), tenant.clone(), name.clone(), own.clone());
                let task = request_threads().spawn(restarted("rule-group", run));
                Task {
                    handle: AbortOnDropHandle::new(task),
                    signals,
                    versions: 0,
                }
            });
            let versions = version ^ silences.get(tenant).copied().unwrap_or_default();
            if std::mem::replace(&mut task.versions, versions) != versions {
                task.signals.wake.notify_one();
            }
        }
    }
}
