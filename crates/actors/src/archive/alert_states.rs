//! The part of a deletion that changes the stored states of the tenant's alert rules.
//!
//! A group's task starts again when its state is replaced, and so forgets what it had in memory.

use std::time::Duration;

use watershed_alerts::GroupState;
use watershed_schema::proto::PeerDeleteFilter;
use watershed_schema::{DeletedRows, TenantId};

use crate::now_us;
use crate::objects::{ObjectError, ObjectKey, ObjectLog};

/// The time for a group's task to notice its new state, and for its last events to be committed.
const NOTICE: Duration = Duration::from_secs(1);

/// Before all of a tenant's rows are deleted, stops the rules that would copy them into new rows.
pub(super) async fn hold(objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), ObjectError> {
    let hold = |state: &mut GroupState| state.held_ms = now_us() / 1000;
    if DeletedRows::of(rows) == DeletedRows::All && change(objects, rows, hold).await? {
        tokio::time::sleep(NOTICE).await;
    }
    Ok(())
}

/// After the rows are gone, removes what the states quote of them.
pub(super) async fn erase(objects: &ObjectLog, rows: &PeerDeleteFilter) -> Result<(), ObjectError> {
    let deleted = DeletedRows::of(rows);
    let erased = change(objects, rows, |state| state.erase(&deleted));
    erased.await.map(drop)
}

/// Returns whether the tenant has any state.
async fn change(
    objects: &ObjectLog,
    rows: &PeerDeleteFilter,
    edit: impl Fn(&mut GroupState),
) -> Result<bool, ObjectError> {
    let Ok(tenant) = TenantId::new(&rows.tenant) else {
        return Ok(false);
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
                Ok(_) | Err(ObjectError::NotFound { .. }) => break,
                Err(ObjectError::Conflict(_)) => {}
                Err(ObjectError::Full(_)) if !is_full => is_full = true,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(!states.is_empty())
}
