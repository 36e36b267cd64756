//! The tasks of alert rules that run on this node, and the stored states that they have read.
//!
//! A deletion stops rules by changing their states. A task acknowledges that by ending, once its
//! writes have returned. The rules and the deletion both run on the control group's leader.

use std::collections::BTreeMap;

use tokio::sync::watch;
use uuid::Uuid;
use watershed_schema::TenantId;

#[derive(Debug)]
struct Entry {
    tenant: TenantId,
    group: String,
    /// Of the state that it started from.
    version: u64,
}

/// The running tasks. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct RuleTasks(watch::Sender<BTreeMap<Uuid, Entry>>);

/// The registration of a group's task. Deletions wait until it is dropped.
pub(crate) struct RuleTask {
    tasks: RuleTasks,
    id: Uuid,
}

impl RuleTasks {
    /// Registers the task of a group, before it reads its state.
    pub(crate) fn start(&self, tenant: &TenantId, group: &str) -> RuleTask {
        let entry = Entry {
            tenant: tenant.clone(),
            group: group.to_owned(),
            version: 0,
        };
        let (tasks, id) = (self.clone(), Uuid::new_v4());
        self.0.send_modify(|all| drop(all.insert(id, entry)));
        RuleTask { tasks, id }
    }

    /// Returns when no task of the group works with a state before this version.
    pub(crate) async fn acknowledged(&self, tenant: &TenantId, group: &str, version: u64) {
        let is_behind =
            |task: &Entry| task.tenant == *tenant && task.group == group && task.version < version;
        let mut tasks = self.0.subscribe();
        drop(tasks.wait_for(|all| !all.values().any(is_behind)).await);
    }
}

impl RuleTask {
    /// Records the version of the state that the task starts from.
    pub(crate) fn has_read(&self, version: u64) {
        self.tasks.0.send_modify(|all| {
            all.entry(self.id).and_modify(|task| task.version = version);
        });
    }
}

impl Drop for RuleTask {
    fn drop(&mut self) {
        self.tasks.0.send_modify(|all| drop(all.remove(&self.id)));
    }
}
