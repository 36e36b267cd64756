//! Applies the alert rules of the caller's tenant. `ruler` evaluates them.

mod activity;
mod batch;
mod dismiss;
mod evaluate;
mod examples;
mod held;
mod points;
mod replay;
mod status;

use bytes::Bytes;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey, now_us};
use watershed_alerts::{Alert, Group, Rule, RuleFile, Silence, Silences};
use watershed_schema::TenantId;
use watershed_schema::proto::{self, ApplyRulesRequest, ApplyRulesResponse, Object};
use watershed_supervision::boxed;

pub(crate) use batch::BATCH_MAX;
pub(crate) use evaluate::Evaluator;
pub(crate) use examples::{may_be_late, set_first_late};
pub(crate) use held::{Held, Share};
pub(crate) use points::{WRITE_PATH, encoded_labels, put_point};

use crate::Service;
use crate::objects::{RULE_STATE, RULES, SILENCE, mistake, refusal, to_json};

/// A rule that takes longer is reported, and waits for other slow ones.
pub(crate) const SLOW_MS: i64 = 2_000;
/// A state is stored at least this often, so it may seem this late.
pub(crate) const CHECKPOINT_MS: i64 = 10_000;
/// Silences that have ended are listed for this long.
const SILENCE_KEPT_MS: i64 = 86_400_000;

pub(crate) fn now_ms() -> i64 {
    now_us() / 1000
}

fn to_proto(alert: &Alert, tenant: &TenantId, end_ms: i64) -> proto::Alert {
    proto::Alert {
        labels: alert.labels.clone(),
        annotations: alert.annotations_with_lines(),
        value: alert.value(),
        active_at_ms: alert.active_ms,
        fired_at_ms: alert.fired_ms,
        link: alert.link(tenant.as_str(), end_ms),
        no_data_since_ms: alert.no_data_since_ms(),
        reading: alert.reading.clone(),
        ..proto::Alert::default()
    }
}

impl Service {
    /// Creates or replaces the groups of a file.
    #[boxed]
    pub async fn apply_rules(
        &self,
        caller: &Caller,
        request: ApplyRulesRequest,
    ) -> Result<ApplyRulesResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        self.allow_many_queries();
        let file = self
            .compile(|| RuleFile::read(request.file.as_bytes()))
            .await?;
        let groups = file.map_err(mistake)?.groups;
        if request.expected_version.is_some() && groups.len() != 1 {
            return Err(Refusal::Invalid(
                "expected_version: needs a file with one group".to_owned(),
            ));
        }
        let mut response = ApplyRulesResponse::default();
        for group in &groups {
            response
                .warnings
                .extend(self.check_rules(&tenant, group).await?);
            response.groups.push(group.name.clone());
        }
        caller.audit_detail("groups", response.groups.clone());
        let objects = self.parts.node.objects();
        let stored = objects.list(&tenant, RULES).await.map_err(refusal)?;
        for group in &groups {
            let (old, value) = (
                stored.iter().find(|one| one.name == group.name),
                to_json(group),
            );
            let version = old.map_or(0, |old| old.version);
            let expected = request.expected_version.unwrap_or(version);
            if expected != version || old.is_none_or(|old| old.value != value) {
                self.reserve_state(&tenant, &group.name).await?;
                let key = ObjectKey::new(&tenant, RULES, &group.name).map_err(refusal)?;
                objects.put(key, expected, value).await.map_err(refusal)?;
                (response.warnings).extend(old.and_then(|old| removal(old, group)));
            }
        }
        Ok(response)
    }

    /// Checks and prepares the rules of a group that a client has sent.
    pub(crate) async fn new_rules(&self, group: &Group) -> Result<Vec<Rule>, Refusal> {
        let (mut next, mut rules) = (group.new_rules(), Vec::new());
        while let Some(rule) = self.compile(|| next.next()).await? {
            rules.push(rule.map_err(mistake)?);
        }
        Ok(rules)
    }

    /// Checks a silence together with the others of its tenant.
    pub(crate) async fn check_silence(
        &self,
        tenant: &TenantId,
        name: &str,
        silence: Silence,
    ) -> Result<(), Refusal> {
        let view = self.parts.node.cluster();
        let check = || {
            let others = view
                .objects
                .list(tenant, SILENCE)
                .filter(|one| one.name != name);
            Silences::read(others.map(|one| &one.value[..]), now_ms()).add(silence)
        };
        self.compile(check).await?.map_err(mistake)
    }

    /// Checks destinations, searches and statements, and returns warnings. A key that may only edit
    /// learns nothing here, because the statements are planned but not run.
    async fn check_rules(&self, tenant: &TenantId, group: &Group) -> Result<Vec<String>, Refusal> {
        let (names, mut warnings) = (self.settings().notifier.names(tenant.as_str()), Vec::new());
        let evaluator = Evaluator::new(self, tenant.clone(), &Share::new(self.memory()));
        for rule in self.new_rules(group).await? {
            let place = format!("group {:?}: rule {:?}", group.name, rule.name);
            if let Some(name) = rule.notify.iter().find(|name| !names.contains(name)) {
                return Err(Refusal::Invalid(format!(
                    "{place}: notify: \"{name:.100}\" is not one of the destinations {names:?}"
                )));
            }
            if let Err(Refusal::Invalid(reason)) = evaluator.check(&rule).await {
                return Err(Refusal::Invalid(format!("{place}: {reason}")));
            }
            warnings.extend(
                rule.warnings
                    .iter()
                    .map(|warning| format!("{place}: {warning}")),
            );
        }
        Ok(warnings)
    }

    /// Takes the place of a group's state among the tenant's objects, so that it cannot run without one.
    pub(crate) async fn reserve_state(&self, tenant: &TenantId, name: &str) -> Result<(), Refusal> {
        let key = ObjectKey::new(tenant, RULE_STATE, name).map_err(refusal)?;
        match self.parts.node.objects().put(key, 0, Bytes::new()).await {
            Ok(_) | Err(ObjectError::Conflict(_)) => Ok(()),
            Err(error) => Err(refusal(error)),
        }
    }

    pub(crate) async fn drop_old_silences(&self, tenant: &TenantId) -> Result<(), Refusal> {
        let Ok(now_us) = self.parts.node.clock().trusted_us() else {
            return Ok(());
        };
        let objects = self.parts.node.objects();
        for object in objects.list(tenant, SILENCE).await.map_err(refusal)? {
            let silence: Silence = serde_json::from_slice(&object.value).unwrap_or_default();
            if silence.ends_at_ms < now_us / 1000 - SILENCE_KEPT_MS {
                let key = ObjectKey::new(tenant, SILENCE, &object.name).map_err(refusal)?;
                // Another request may have deleted it.
                objects.delete(key, object.version).await.ok();
            }
        }
        Ok(())
    }
}

/// A warning that names the rules which a new version of a group does not have.
fn removal(old: &Object, new: &Group) -> Option<String> {
    let names = |group: &Group| {
        Vec::from_iter(
            group
                .rules
                .iter()
                .map(|rule| format!("{}{}", rule.alert, rule.record)),
        )
    };
    let mut removed = names(&serde_json::from_slice(&old.value).ok()?);
    for name in names(new) {
        if let Some(at) = removed.iter().position(|old| *old == name) {
            removed.remove(at);
        }
    }
    let (group, names) = (&new.name, removed.join(", "));
    (!removed.is_empty()).then(|| format!("group {group:?}: these rules are removed: {names}"))
}
