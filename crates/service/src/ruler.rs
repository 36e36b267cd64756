//! Schedules alert rules on the control group's leader: one task for each group.
//!
//! **Invariant:** a group's state is replaced only by the node that read its last version, and
//! transitions and notifications leave only from a stored state. After a change of leader, the new
//! one therefore continues with the first evaluation whose effects were not stored.

mod group;
mod jobs;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio_util::task::AbortOnDropHandle;
use watershed_cluster::ControlView;
use watershed_schema::TenantId;

use crate::Service;
use crate::objects::{RULE_STATE, RULES, SILENCE};

const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// Rules have places of their own in the engine, so they take none from clients.
const QUERIES_MAX: u16 = 16;

/// The evaluations that one tenant runs at once. Slow rules wait only for each other.
pub(crate) struct Lanes {
    fast: Semaphore,
    slow: Semaphore,
}

struct Task {
    handle: AbortOnDropHandle<()>,
    wake: Arc<Notify>,
    versions: u64,
}

#[derive(Default)]
struct Tenant {
    lanes: Option<Arc<Lanes>>,
    groups: BTreeMap<String, Task>,
}

impl Service {
    /// Evaluates the rules of all tenants while this node leads the control group.
    pub async fn run_rules(&self) -> Infallible {
        let service = self.with_engine(self.parts.engine.clone().with_concurrency(QUERIES_MAX));
        let (node, mut tenants, mut seen) =
            (&self.parts.node, BTreeMap::<String, Tenant>::new(), None);
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            let ((me, leader), view) = (node.me_and_committer(), node.cluster());
            if leader != Some(me) {
                (tenants, seen) = (BTreeMap::new(), None);
                continue;
            }
            let has_ended = tenants
                .values()
                .flat_map(|one| one.groups.values())
                .any(|task| task.handle.is_finished());
            if seen.replace(view.objects.changes()) != seen || has_ended {
                service.start_groups(&view, &mut tenants);
            }
        }
    }

    /// Starts a task for each group that has rules or a state, and wakes those whose inputs have changed.
    fn start_groups(&self, view: &ControlView, tenants: &mut BTreeMap<String, Tenant>) {
        let (mut groups, mut silences) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
        for (tenant, object) in view.objects.all() {
            match object.kind.as_str() {
                RULES => *groups.entry((tenant, &object.name)).or_default() ^= object.version,
                RULE_STATE => *groups.entry((tenant, &object.name)).or_default() ^= 0,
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
            let Tenant { lanes, groups } = tenants.entry(tenant.to_owned()).or_default();
            let lanes = lanes.get_or_insert_with(|| {
                Arc::new(Lanes {
                    fast: Semaphore::new(2),
                    slow: Semaphore::new(1),
                })
            });
            let task = groups.entry(name.clone()).or_insert_with(|| {
                let wake = Arc::new(Notify::new());
                let run = group::run(
                    self.clone(),
                    id,
                    name.clone(),
                    Arc::clone(lanes),
                    Arc::clone(&wake),
                );
                Task {
                    handle: AbortOnDropHandle::new(tokio::spawn(run)),
                    wake,
                    versions: 0,
                }
            });
            let versions = version ^ silences.get(tenant).copied().unwrap_or_default();
            if std::mem::replace(&mut task.versions, versions) != versions {
                task.wake.notify_one();
            }
        }
    }
}
