//! The losses that a policy would cause, from the stored events.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use watershed_access::{Access, Caller, Refusal};
use watershed_actors::now_us;
use watershed_policy::{Action, KIND, Layers, NAME, Rule, Stored};
use watershed_reports::{Reader, time};
use watershed_schema::proto::{PolicyPreview, PolicyRequest, RetentionPreview, RulePreview};
use watershed_schema::{EVENT_TYPES, TenantId};
use watershed_usage::{Day, Tally};

use super::Target;
use crate::Service;
use crate::enforcement::parse;
use crate::failure::Failures;

const DAY_US: i64 = 86_400_000_000;

/// The policies of a tenant that the change concerns.
struct Change<'a> {
    tenant: TenantId,
    /// Its own and the defaults.
    before: [&'a Stored; 2],
    after: [&'a Stored; 2],
}

#[derive(Deserialize)]
struct Matches {
    /// Whether the events meet each rule's condition.
    rules: Vec<bool>,
    events: u64,
}

impl Service {
    /// Returns what [`Service::apply_policy`] would drop of the last 24 hours, and delete.
    pub async fn preview_policy(
        &self,
        caller: &Caller,
        request: PolicyRequest,
    ) -> Result<PolicyPreview, Refusal> {
        if request.defaults {
            caller.require(Access::ClusterAdmin)?;
        }
        self.allow_many_queries();
        let target = self.target(caller, Access::Query, request.defaults).await?;
        let (_, next) = Box::pin(self.proposed(caller, &target, &request.file)).await?;
        let stored = Box::pin(self.read_usage(caller, &Day::ALL, target.tenant.as_ref()))
            .await?
            .tally;
        let rules = next
            .policy
            .rules
            .iter()
            .chain(&target.defaults.policy.rules);
        let mut preview = PolicyPreview {
            rules: rules
                .map(|rule| RulePreview {
                    name: rule.name.clone(),
                    ..RulePreview::default()
                })
                .collect(),
            adds_loss: adds_loss(&target.own.policy.rules, &next.policy.rules),
            ..PolicyPreview::default()
        };
        let names = stored.iter().map(|(key, _)| key.tenant);
        let names =
            BTreeSet::from_iter(names.filter(|name| *name != watershed_access::AUDIT_TENANT));
        let tenants = names
            .into_iter()
            .filter_map(|name| TenantId::new(name).ok());
        let (view, yesterday) = (self.parts.node.cluster(), Day::of(now_us()).before(1));
        for tenant in Vec::from_iter(tenants) {
            let own = view
                .objects
                .get(&tenant, KIND, NAME)
                .map(parse)
                .transpose()?
                .unwrap_or_default();
            let (before, after) = match &target {
                Target {
                    tenant: Some(_),
                    own,
                    defaults,
                    ..
                } => ([own, defaults], [&next, defaults]),
                Target { own: defaults, .. } => ([&own, defaults], [&own, &next]),
            };
            let stored = stored.part(&Day::ALL, &[tenant.as_str().to_owned()]);
            let change = Change {
                tenant,
                before,
                after,
            };
            preview.retention.extend(self.expired(&change, &stored));
            if stored.iter().any(|(key, _)| key.day >= yesterday) {
                Box::pin(self.add_matches(caller, &change, &mut preview)).await?;
            }
        }
        let [before, after] = [&target.own, &next].map(|own| {
            let settings = self.settings();
            let layers = Layers::new(
                target.name(),
                Some(own),
                Some(&target.defaults),
                &settings.bounds,
            );
            EVENT_TYPES.map(|(kind, _)| layers.kept(kind))
        });
        preview.adds_loss |= !preview.retention.is_empty()
            || after
                .iter()
                .zip(before)
                .any(|(after, before)| *after < before);
        Ok(preview)
    }

    fn expired(&self, change: &Change<'_>, stored: &Tally) -> Vec<RetentionPreview> {
        let (settings, tenant) = (self.settings(), change.tenant.as_str());
        let [before, after] = [change.before, change.after].map(|[own, defaults]| {
            Layers::new(tenant, Some(own), Some(defaults), &settings.bounds)
        });
        let mut expired = BTreeMap::<_, u64>::new();
        for (kind, name) in EVENT_TYPES
            .into_iter()
            .filter(|(kind, _)| after.kept(*kind) < before.kept(*kind))
        {
            let last = after.kept(kind).end_us(now_us()).map(Day::of);
            for (key, counts) in stored.iter().filter(|(key, _)| key.event_type == name) {
                let events = if Some(key.day) <= last {
                    counts.stored.events
                } else {
                    0
                };
                *expired.entry((name, after.kept(kind))).or_default() += events;
            }
        }
        let preview =
            |((name, kept), events): ((&str, watershed_policy::Kept), u64)| RetentionPreview {
                tenant: tenant.to_owned(),
                event_type: name.to_owned(),
                retention: kept.to_string(),
                events,
            };
        expired.into_iter().map(preview).collect()
    }

    /// Adds a tenant's events to the last rules of the preview, which are the defaults.
    async fn add_matches(
        &self,
        caller: &Caller,
        change: &Change<'_>,
        preview: &mut PolicyPreview,
    ) -> Result<(), Refusal> {
        let rules = Vec::from_iter(change.after.iter().flat_map(|stored| &stored.policy.rules));
        let each = |text: &dyn Fn(usize) -> String| String::from_iter((0..rules.len()).map(text));
        let sql = format!(
            "SELECT make_array({}false) AS rules, count(*) AS events FROM (SELECT {}1 AS one FROM events \
             WHERE timestamp > '{}' AND timestamp <= '{}') GROUP BY {}one LIMIT 100000",
            each(&|at| format!("r{at}, ")),
            each(&|at| format!("({}) IS TRUE AS r{at}, ", rules[at].condition())),
            time(now_us() - DAY_US),
            time(now_us()),
            each(&|at| format!("r{at}, ")),
        );
        let groups = Reader::new((*self.engine).clone(), change.tenant.clone())
            .select::<Matches>(sql)
            .await;
        let hidden = rules.len() - preview.rules.len();
        let mut dropped = vec![0.0; rules.len()];
        for group in groups.map_err(|error| Failures::of(caller).query(&error))? {
            preview.events += group.events;
            let mut is_decided = false;
            for (at, rule) in rules.iter().enumerate().filter(|(at, _)| group.rules[*at]) {
                if let Ok(Action::Keep(share)) = rule.action() {
                    if std::mem::replace(&mut is_decided, true) {
                        continue;
                    }
                    dropped[at] += group.events as f64 * (1.0 - share);
                }
                if let Some(shown) = at.checked_sub(hidden) {
                    preview.rules[shown].matched += group.events;
                }
            }
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a part of a count"
        )]
        for (shown, dropped) in preview.rules.iter_mut().zip(&dropped[hidden..]) {
            shown.dropped += dropped.round() as u64;
        }
        Ok(())
    }
}

/// Whether a rule that loses data is new, or has lost an earlier rule that kept events from it.
fn adds_loss(before: &[Rule], after: &[Rule]) -> bool {
    let is_before = |rules: &[Rule], first: &Rule, second: &Rule| {
        rules
            .iter()
            .take_while(|rule| *rule != second)
            .any(|rule| rule == first)
    };
    let is_uncovered = |rule: &Rule| {
        let mut earlier = before.iter().take_while(|other| *other != rule);
        earlier.any(|other| other.sample.is_some() && !is_before(after, other, rule))
    };
    (after.iter())
        .any(|rule| rule.sample != Some(1.0) && (!before.contains(rule) || is_uncovered(rule)))
}
