//! Lists the rules of the caller's tenant with their states.

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::ObjectError;
use watershed_alerts::{
    Alert, Erased, Group, GroupState, Phase, Rule, RuleState, Silences, Source,
};
use watershed_documents::Span;
use watershed_memory::request;
use watershed_schema::TenantId;
use watershed_schema::proto::{self, ListRulesResponse, Object};
use watershed_supervision::boxed;

use super::{CHECKPOINT_MS, SLOW_MS, now_ms, to_proto};
use crate::Service;
use crate::objects::{RULE_STATE, RULES, SILENCE, mistake, refusal};

/// The parts of a listing that all groups share.
struct Context {
    tenant: TenantId,
    destinations: Vec<String>,
    silences: Silences,
    /// For every rule.
    warnings: Vec<String>,
}

impl Service {
    /// All groups, with the states of their rules.
    #[boxed]
    pub async fn rules(&self, caller: &Caller) -> Result<ListRulesResponse, Refusal> {
        let tenant = caller.tenant_for(Access::Query)?;
        let stored = match self.parts.node.objects().list(&tenant, RULES).await {
            Err(ObjectError::Upgrading(_)) => Vec::new(),
            listed => listed.map_err(refusal)?,
        };
        let view = self.parts.node.cluster();
        let values = || {
            view.objects
                .list(&tenant, SILENCE)
                .map(|one| &one.value[..])
        };
        let silences = match values().next() {
            Some(_) => self.compile(|| Silences::read(values(), now_ms())).await?,
            None => Silences::default(),
        };
        let paused = "rules are paused by the setting alerts.paused";
        let mut warnings = Vec::from_iter(self.parts.are_rules_paused.then(|| paused.to_owned()));
        warnings.extend((silences.ignored > 0).then(|| {
            let count = silences.ignored;
            format!("{count} silences have no effect, because the regular expressions of all are too large")
        }));
        let context = Context {
            destinations: self.settings().notifier.names(tenant.as_str()),
            tenant,
            silences,
            warnings,
        };
        let status = |group: &Object| {
            let state = view.objects.get(&context.tenant, RULE_STATE, &group.name);
            let state = state.and_then(|state| GroupState::decode(&state.value).ok());
            context.group(group, &state.unwrap_or_default())
        };
        let groups = request::compute(|| stored.iter().map(status).collect::<Result<_, _>>())?;
        Ok(ListRulesResponse {
            groups,
            destinations: context.destinations,
        })
    }
}

impl Context {
    fn group(&self, stored: &Object, state: &GroupState) -> Result<proto::RuleGroup, Refusal> {
        let (group, mut rules): (Group, _) = (
            watershed_documents::read(&stored.value).map_err(mistake)?,
            Vec::new(),
        );
        for rule in group.stored_rules() {
            request::check()?;
            let rule = rule.map_err(mistake)?;
            let new = RuleState::new(&rule, stored.updated_at_ms);
            let own = state.rules.get(&rule.key).unwrap_or(&new);
            let mut status = status(&self.tenant, &rule, own, &group);
            if !state.error.is_empty() {
                (status.health, status.error) = ("err".to_owned(), state.error.clone());
            }
            let unknown = (rule.notify.iter()).filter(|name| !self.destinations.contains(name));
            let unknown = unknown.map(|name| format!("the destination {name} does not exist"));
            status
                .warnings
                .extend(unknown.chain(self.warnings.iter().cloned()));
            for alert in &mut status.alerts {
                request::check()?;
                alert.is_silenced = self.silences.cover(&alert.labels, now_ms());
            }
            rules.push(status);
        }
        Ok(proto::RuleGroup {
            name: stored.name.clone(),
            version: stored.version,
            interval_ms: group.interval_ms(),
            limit: group.limit as u64,
            definition: String::from_utf8_lossy(&stored.value).into_owned(),
            rules,
        })
    }
}

fn status(tenant: &TenantId, rule: &Rule, state: &RuleState, group: &Group) -> proto::RuleStatus {
    let (mut warnings, query) = (rule.warnings.clone(), &rule.query);
    let behind_ms = now_ms() - state.next_ms(group);
    if behind_ms > 2 * CHECKPOINT_MS + group.interval_ms() {
        warnings.push(format!(
            "evaluations are {} behind",
            Span(behind_ms / 1000 * 1000)
        ));
    }
    warnings.extend((state.excesses > 1).then(|| {
        let pause = Span(state.next_ms(group) - state.done_ms);
        format!("it keeps exceeding a limit, so its next evaluation is {pause} after the last")
    }));
    warnings.extend((!state.warning.is_empty()).then(|| state.warning.clone()));
    let alerts = || (state.alerts.iter()).filter(|alert| alert.erased < Erased::Surely);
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
        "measure" => format!(
            "{} of {}",
            query.measure.map_or("", |measure| measure.title()),
            Some(query.search())
                .filter(|search| !search.is_empty())
                .unwrap_or("all events")
        ),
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
        state: alerts()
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
        labels: (rule
            .labels()
            .map(|(name, text)| (name.clone(), text.clone())))
        .collect(),
        annotations: rule.text.annotations.clone(),
        alerts: alerts()
            .map(|alert| to_proto(alert, tenant, now_ms()))
            .collect(),
    }
}
