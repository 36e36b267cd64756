//! Applies and lists the alert rules of the caller's tenant. `ruler` evaluates them.

mod evaluate;
mod replay;

use bytes::Bytes;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::{ObjectError, ObjectKey, now_us};
use watershed_alerts::{
    Alert, Group, GroupState, Phase, Rule, RuleFile, RuleState, Silence, Silences, Source,
};
use watershed_panels::Span;
use watershed_schema::TenantId;
use watershed_schema::proto::{
    self, ApplyRulesRequest, ApplyRulesResponse, ListRulesResponse, Object,
};

pub(crate) use evaluate::{BATCH_MAX, Evaluator};

use crate::Service;
use crate::objects::{RULE_STATE, RULES, SILENCE, mistake, parse, refusal, to_json};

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
        annotations: alert.annotations.clone(),
        value: alert.value(),
        active_at_ms: alert.active_ms,
        fired_at_ms: alert.fired_ms,
        link: alert.link(tenant.as_str(), end_ms),
        ..proto::Alert::default()
    }
}

impl Service {
    /// Creates or replaces the groups of a file.
    pub async fn apply_rules(
        &self,
        caller: &Caller,
        request: ApplyRulesRequest,
    ) -> Result<ApplyRulesResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Edit)?;
        let groups = parse(move || RuleFile::read(request.file.as_bytes()))
            .await?
            .groups;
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
            }
        }
        Ok(response)
    }

    /// Checks destinations, searches and statements, and returns warnings. A key that may only edit
    /// learns nothing here, because the statements run over an empty range.
    async fn check_rules(&self, tenant: &TenantId, group: &Group) -> Result<Vec<String>, Refusal> {
        let (names, mut warnings) = (self.parts.notifier.names(tenant.as_str()), Vec::new());
        let evaluator = Evaluator::new(self, tenant.clone());
        for rule in group.compile().map_err(mistake)? {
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
        let objects = self.parts.node.objects();
        for object in objects.list(tenant, SILENCE).await.map_err(refusal)? {
            let silence: Silence = serde_json::from_slice(&object.value).unwrap_or_default();
            if silence.ends_at_ms < now_ms() - SILENCE_KEPT_MS {
                let key = ObjectKey::new(tenant, SILENCE, &object.name).map_err(refusal)?;
                // Another request may have deleted it.
                objects.delete(key, object.version).await.ok();
            }
        }
        Ok(())
    }

    /// All groups, with the states of their rules.
    pub async fn rules(&self, caller: &Caller) -> Result<ListRulesResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        let groups = match self.parts.node.objects().list(&tenant, RULES).await {
            Err(ObjectError::Upgrading(_)) => Vec::new(),
            listed => listed.map_err(refusal)?,
        };
        let (view, destinations) = (
            self.parts.node.cluster(),
            self.parts.notifier.names(tenant.as_str()),
        );
        parse(move || {
            let silences = Silences::from_iter(
                view.objects
                    .list(&tenant, SILENCE)
                    .map(|one| &one.value[..]),
            );
            let status = |object: &Object| {
                let group: Group = watershed_panels::read(&object.value)?;
                let state = view.objects.get(&tenant, RULE_STATE, &object.name);
                let state = state
                    .and_then(|state| GroupState::decode(&state.value).ok())
                    .unwrap_or_default();
                let rules = group.compile()?.into_iter().map(|rule| {
                    let new = RuleState::new(&rule, object.updated_at_ms);
                    let mut status = status(
                        &tenant,
                        &rule,
                        state.rules.get(&rule.key).unwrap_or(&new),
                        &group,
                    );
                    let unknown = rule
                        .notify
                        .iter()
                        .filter(|name| !destinations.contains(name));
                    status.warnings.extend(
                        unknown.map(|name| format!("the destination {name} does not exist")),
                    );
                    status.alerts.iter_mut().for_each(|alert| {
                        alert.is_silenced = silences.cover(&alert.labels, now_ms());
                    });
                    status
                });
                Ok(proto::RuleGroup {
                    name: object.name.clone(),
                    version: object.version,
                    interval_ms: group.interval_ms(),
                    limit: group.limit as u64,
                    definition: String::from_utf8_lossy(&object.value).into_owned(),
                    rules: rules.collect(),
                })
            };
            let groups = groups.iter().map(status).collect::<Result<_, _>>()?;
            Ok(ListRulesResponse {
                groups,
                destinations,
            })
        })
        .await
    }
}

fn status(tenant: &TenantId, rule: &Rule, state: &RuleState, group: &Group) -> proto::RuleStatus {
    let (mut warnings, query) = (rule.warnings.clone(), &rule.query);
    let behind_ms = now_ms() - group.next_ms(state.done_ms);
    if behind_ms > 2 * CHECKPOINT_MS + group.interval_ms() {
        warnings.push(format!(
            "evaluations are {} behind",
            Span(behind_ms / 1000 * 1000)
        ));
    }
    warnings.extend(
        (!state.waiting.is_empty())
            .then(|| format!("the evaluation is being repeated: {}", state.waiting)),
    );
    warnings.extend(
        state
            .took_ms
            .filter(|ms| *ms > SLOW_MS)
            .map(|ms| format!("it is slow: the last evaluation took {}", Span(ms))),
    );
    warnings.extend(
        state
            .undelivered
            .iter()
            .map(|(name, reason)| format!("the destination {name} fails: {reason}")),
    );
    let kind = match rule.source {
        _ if rule.is_recording() => "record",
        Source::Errors(_) => "errors",
        _ => query.kind().map_or("", |kind| kind.as_str()),
    };
    let text = match kind {
        "record" | "promql" => query.promql.join("\n"),
        "sql" => query.sql.clone().unwrap_or_default(),
        "search" | "errors" => query.search().to_owned(),
        _ => serde_json::json!(query).to_string(),
    };
    let health = if state.error.is_empty() {
        state.took_ms.map_or("unknown", |_| "ok")
    } else {
        "err"
    };
    proto::RuleStatus {
        name: rule.name.clone(),
        kind: kind.to_owned(),
        query: text,
        state: state
            .alerts
            .iter()
            .map(Alert::phase)
            .max()
            .unwrap_or(Phase::Inactive)
            .as_str()
            .to_owned(),
        health: health.to_owned(),
        error: state.error.clone(),
        warnings,
        evaluated_at_ms: state.took_ms.map_or(0, |_| state.done_ms),
        evaluation_ms: state.took_ms.unwrap_or_default(),
        for_ms: rule.text.hold.0,
        keep_firing_for_ms: rule.text.keep_firing_for.0,
        labels: group
            .labels
            .clone()
            .into_iter()
            .chain(rule.text.labels.clone())
            .collect(),
        annotations: rule.text.annotations.clone(),
        alerts: state
            .alerts
            .iter()
            .map(|alert| to_proto(alert, tenant, now_ms()))
            .collect(),
    }
}
