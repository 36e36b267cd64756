//! The part of a deletion that changes the stored states of the tenant's alert rules.
//!
//! A group's task starts again when its state is replaced, and so forgets what it had in memory.

use std::fmt::Display;
use std::time::Duration;

use async_trait::async_trait;
use watershed_actors::{DeletionStep, HookError, ObjectError, ObjectKey, ObjectLog};
use watershed_alerts::GroupState;
use watershed_schema::proto::PeerDeleteFilter;
use watershed_schema::{DeletedRows, TenantId};

use crate::alerts::now_ms;
use crate::ruler::tasks::RuleTasks;

/// Less than the minute after which rules go on if no deletion was stored.
const STOP_DEADLINE: Duration = Duration::from_secs(45);

/// The step of every deletion for the states of alerts. A node gets it at its start, and the service
/// then runs its rules with a clone.
#[derive(Clone, Debug, Default)]
pub struct AlertStates {
    pub(crate) tasks: RuleTasks,
}

#[async_trait]
impl DeletionStep for AlertStates {
    /// Stops the rules that would copy the rows into new ones, and waits for their last writes.
    async fn hold(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError> {
        let is_needed = rows.holds_rules || DeletedRows::of(rows) == DeletedRows::All;
        let Some(tenant) = TenantId::new(&rows.tenant).ok().filter(|_| is_needed) else {
            return Ok(());
        };
        let held = change(objects, rows, |state| state.held_ms = now_ms()).await?;
        let stopped = async {
            for (group, version) in &held {
                self.tasks.acknowledged(&tenant, group, *version).await;
            }
        };
        let late = |_elapsed| {
            format!(
                "the tenant's alert rules have not finished their writes within {STOP_DEADLINE:?}"
            )
        };
        Ok((tokio::time::timeout(STOP_DEADLINE, stopped).await).map_err(late)?)
    }

    /// Lets the rules go on.
    async fn release(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError> {
        let released = change(objects, rows, |state| state.held_ms = 0);
        released.await.map(drop).map_err(failure)
    }

    /// Removes what the states quote of the rows.
    async fn erase(&self, objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), HookError> {
        let deleted = DeletedRows::of(rows);
        let erased = change(objects, rows, |state| state.erase(&deleted, &rows.pattern));
        erased.await.map(drop).map_err(failure)
    }
}

fn failure(error: impl Display) -> HookError {
    format!("the states of alerts: {error}").into()
}

/// Returns the groups with the versions of their new states.
async fn change(
    objects: &ObjectLog,
    rows: &PeerDeleteFilter,
    edit: impl Fn(&mut GroupState),
) -> Result<Vec<(String, u64)>, ObjectError> {
    let mut changed = Vec::new();
    let Ok(tenant) = TenantId::new(&rows.tenant) else {
        return Ok(changed);
    };
    let states = match objects.list(&tenant, ObjectLog::RULE_STATE).await {
        Err(ObjectError::Upgrading(_)) => Vec::new(),
        listed => listed?,
    };
    for name in states.iter().map(|state| &state.name) {
        let key = ObjectKey::new(&tenant, ObjectLog::RULE_STATE, name)?;
        let mut is_full = false;
        loop {
            let replace = async {
                let stored = objects.get(key).await?;
                let mut state = GroupState::decode(&stored.value).unwrap_or_default();
                edit(&mut state);
                // Without space for a few more bytes, the alerts are found again.
                let value = if is_full {
                    Vec::new()
                } else {
                    state.encode(now_ms())
                };
                objects.put(key, stored.version, value.into()).await
            };
            match replace.await {
                Ok(version) => break changed.push((name.clone(), version)),
                Err(ObjectError::NotFound { .. }) => break,
                Err(ObjectError::Conflict(_)) => {}
                Err(ObjectError::Full(_)) if !is_full => is_full = true,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(changed)
}
