//! The part of a deletion that changes the stored states of the tenant's alert rules.
//!
//! A group's task starts again when its state is replaced, and so forgets what it had in memory.

use std::time::Duration;

use watershed_alerts::GroupState;
use watershed_schema::proto::PeerDeleteFilter;
use watershed_schema::{DeletedRows, TenantId};

use crate::control::ControlHandle;
use crate::control::objects::{ObjectError, ObjectKey, ObjectLog};
use crate::now_us;

/// Less than the minute after which rules go on if no deletion was stored.
const STOP_DEADLINE: Duration = Duration::from_secs(45);

/// The reason why the rules were not stopped.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotHeld {
    #[error(transparent)]
    State(#[from] ObjectError),
    #[error("the tenant's alert rules have not finished their writes within {STOP_DEADLINE:?}")]
    Late,
}

/// Stops the rules that would copy the rows into new ones, and waits for their last writes.
pub(super) async fn hold(control: &ControlHandle, rows: &PeerDeleteFilter) -> Result<(), NotHeld> {
    let is_needed = rows.holds_rules || DeletedRows::of(rows) == DeletedRows::All;
    let Some(tenant) = TenantId::new(&rows.tenant).ok().filter(|_| is_needed) else {
        return Ok(());
    };
    let hold = |state: &mut GroupState| state.held_ms = now_us() / 1000;
    let held = change(&ObjectLog::new(control.clone()), rows, hold).await?;
    let stopped = async {
        for (group, version) in &held {
            let tasks = control.route().local.rule_tasks();
            tasks.acknowledged(&tenant, group, *version).await;
        }
    };
    (tokio::time::timeout(STOP_DEADLINE, stopped).await).map_err(|_elapsed| NotHeld::Late)
}

/// Lets the rules go on after a deletion that removed nothing.
pub(super) async fn release(
    objects: &ObjectLog,
    rows: &PeerDeleteFilter,
) -> Result<(), ObjectError> {
    let released = change(objects, rows, |state| state.held_ms = 0);
    released.await.map(drop)
}

/// After the rows are gone, removes what the states quote of them.
pub(super) async fn erase(objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), ObjectError> {
    let deleted = DeletedRows::of(rows);
    let erased = change(objects, rows, |state| state.erase(&deleted, &rows.pattern));
    erased.await.map(drop)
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
                    state.encode(now_us() / 1000)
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
