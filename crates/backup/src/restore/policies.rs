//! A retention that a restore shortens waits for a confirmation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use watershed_policy::{DEFAULTS, KIND, NAME, Stored};
use watershed_schema::proto::{ControlState, Object, TenantObjects};

use crate::manifest::time_of;

/// The objects by their tenant, which for the defaults is that of [`DEFAULTS`].
fn policies(state: &ControlState) -> anyhow::Result<BTreeMap<String, Stored>> {
    let mut policies = BTreeMap::new();
    for TenantObjects { tenant, objects } in state.objects.iter().flat_map(|all| &all.tenants) {
        let is_policy = |one: &&Object| one.kind == KIND && one.name == name_in(tenant);
        if let Some(object) = objects.iter().find(is_policy) {
            let stored = Stored::read(&object.value, object.version);
            let stored = stored.with_context(|| format!("the policy of {tenant}"))?;
            policies.insert(tenant.clone(), stored);
        }
    }
    Ok(policies)
}

fn name_in(tenant: &str) -> &'static str {
    if tenant == DEFAULTS.0 {
        DEFAULTS.1
    } else {
        NAME
    }
}

pub(super) fn millis(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_millis().try_into().unwrap_or(i64::MAX)
}

/// Holds the retention that applied at the time of the backup, and that of the `lost` cluster whose
/// lake is kept. Returns a warning for each policy that waits.
pub(super) fn hold(
    state: &mut ControlState,
    lost: Option<&ControlState>,
    backup_id: &str,
) -> anyhow::Result<Vec<String>> {
    let (restored, lost) = (policies(state)?, lost.map(policies).transpose()?);
    let (now_ms, backup_ms) = (
        millis(SystemTime::now()),
        time_of(backup_id).map_or(0, millis),
    );
    // An id from the future does not show which waits had ended.
    let backup_ms = if backup_ms > now_ms { 0 } else { backup_ms };
    let mut tenants = BTreeSet::from_iter(restored.keys().map(String::as_str));
    tenants.extend(lost.iter().flatten().map(|(tenant, _)| tenant.as_str()));
    tenants.remove(DEFAULTS.0);
    let (none, mut defaults, mut warnings) = (Stored::default(), Stored::default(), Vec::new());
    for tenant in [DEFAULTS.0].into_iter().chain(tenants) {
        let mut stored = restored.get(tenant).cloned().unwrap_or_default();
        stored.prolong_waits(backup_ms);
        if let Some(lost) = &lost {
            let of = |tenant| lost.get(tenant).unwrap_or(&none);
            let both = (tenant != DEFAULTS.0).then(|| [of(DEFAULTS.0), &defaults]);
            stored.wait_after_restore(of(tenant), both, now_ms);
        }
        let (whose, flag) = if tenant == DEFAULTS.0 {
            defaults = stored.clone();
            ("the default retention".to_owned(), "--defaults".to_owned())
        } else {
            (
                format!("the retention of {tenant}"),
                format!("--tenant {tenant}"),
            )
        };
        if let Some(value) = stored.write().filter(|_| stored.awaits_confirmation()) {
            put(state, tenant, value, now_ms);
            warnings.push(format!(
                "{whose} may be shorter in the backup than the one that applied, so the longer one stays: \
                 once the node runs, apply the policy that you want, or accept this one with `watershed policies confirm {flag}`"
            ));
        }
    }
    Ok(warnings)
}

fn put(state: &mut ControlState, tenant: &str, value: Vec<u8>, now_ms: i64) {
    let all = state.objects.get_or_insert_default();
    // Above the versions that the lost cluster gave after the backup.
    all.last_version = (all.last_version + 1).max(now_ms.cast_unsigned() * 1_000);
    let object = Object {
        kind: KIND.to_owned(),
        name: name_in(tenant).to_owned(),
        version: all.last_version,
        value: value.into(),
        updated_at_ms: now_ms,
    };
    let at = all.tenants.iter().position(|one| one.tenant == tenant);
    let at = at.unwrap_or_else(|| {
        all.tenants.push(TenantObjects {
            tenant: tenant.to_owned(),
            objects: Vec::new(),
        });
        all.tenants.len() - 1
    });
    let objects = &mut all.tenants[at].objects;
    objects.retain(|one| (&one.kind, &one.name) != (&object.kind, &object.name));
    objects.push(object);
    objects.sort_by(|a, b| (&a.kind, &a.name).cmp(&(&b.kind, &b.name)));
}
