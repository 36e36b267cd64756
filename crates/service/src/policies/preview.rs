//! The preview of a policy: the change of what applies, and the stored events that it would lose.

use std::collections::BTreeSet;

use watershed_access::{Access, Caller, Refusal};
use watershed_actors::now_us;
use watershed_policy::{KIND, Kept, Layers, NAME, Policy, Stored, takes_more};
use watershed_reports::time;
use watershed_schema::proto::{PolicyPreview, PolicyRequest, RetentionPreview, RulePreview};
use watershed_schema::sql::Sql;
use watershed_schema::{EVENT_TYPES, TenantId, sql};
use watershed_supervision::boxed;
use watershed_usage::{Day, Tally};

use super::{Target, which};
use crate::Service;
use crate::alerts::now_ms;
use crate::enforcement::parse;

/// The calls that a retention by type spares.
const IS_CALL: &str = "event_type = 'track' AND event_name IN ('identify', 'alias', 'group')";

impl Service {
    /// Returns what [`Service::apply_policy`] would change, drop of the last 24 hours, and delete.
    #[boxed]
    pub async fn preview_policy(
        &self,
        caller: &Caller,
        request: PolicyRequest,
    ) -> Result<PolicyPreview, Refusal> {
        if request.defaults || request.confirm_restore {
            caller.require(Access::ClusterAdmin)?;
        }
        self.allow_many_queries();
        let mut target = self.target(caller, Access::Query, which(&request)).await?;
        let (_, policy) = Box::pin(self.proposed(&target, &request.file)).await?;
        let (earlier, warnings) = (target.own.clone(), warnings(&request.file, &policy));
        if request.confirm_restore {
            target.own.confirm_restore();
        }
        let (next, settings) = (self.changed(&target, Some(policy))?, self.settings());
        let layers = target.layers(&settings.bounds);
        let [before, after] = [&earlier, &next].map(|own| layers.replaced(own));
        let [old, new] = [&earlier, &next].map(|own| Vec::from_iter(own.rules()));
        let mut preview = PolicyPreview {
            adds_loss: before.is_shortened_by(&after)
                || new.iter().any(|rule| takes_more(rule, &old, &new))
                || request.confirm_restore && earlier.awaits_confirmation(),
            changes: before.changes_to(&after),
            waits: after.waits(now_ms()),
            warnings,
            ..PolicyPreview::default()
        };
        if !request.changes_only {
            let rules = after.rules().into_iter().map(|rule| RulePreview {
                name: rule.name.clone(),
                removes: !rule.remove.is_empty(),
                ..RulePreview::default()
            });
            preview.rules = rules.collect();
            Box::pin(self.add_counts(caller, &target, [&earlier, &next], &mut preview)).await?;
        }
        Ok(preview)
    }

    /// Adds the events of each tenant that the change from one object to another concerns.
    async fn add_counts(
        &self,
        caller: &Caller,
        target: &Target,
        objects: [&Stored; 2],
        preview: &mut PolicyPreview,
    ) -> Result<(), Refusal> {
        let stored = Box::pin(self.read_usage(caller, &Day::ALL, target.tenant.as_ref()))
            .await?
            .tally;
        let names = stored.iter().map(|(key, _)| key.tenant);
        let names =
            BTreeSet::from_iter(names.filter(|name| *name != watershed_access::AUDIT_TENANT));
        let tenants = names
            .into_iter()
            .filter_map(|name| TenantId::new(name).ok());
        let (view, yesterday) = (self.parts.node.cluster(), Day::of(now_us()).before(1));
        let settings = self.settings();
        for tenant in Vec::from_iter(tenants) {
            let own = view.objects.get(&tenant, KIND, NAME);
            let own = own.map(parse).transpose()?;
            let layers = objects.map(|object| match target.tenant {
                Some(_) => target.layers(&settings.bounds).replaced(object),
                None => Layers::new(
                    tenant.as_str(),
                    own.as_ref(),
                    Some(object),
                    &settings.bounds,
                ),
            });
            let stored = stored.part(&Day::ALL, &[tenant.as_str().to_owned()]);
            let expired = Box::pin(self.expired(caller, &tenant, layers, &stored)).await?;
            preview.retention.extend(expired);
            if stored.iter().any(|(key, _)| key.day >= yesterday) {
                let rules = layers.map(|layers| layers.rules());
                Box::pin(self.add_rules(caller, &tenant, &rules, preview)).await?;
            }
        }
        Ok(())
    }

    /// The events that are past a retention which is shorter than the one that applies now.
    async fn expired(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        [before, after]: [Layers<'_>; 2],
        stored: &Tally,
    ) -> Result<Vec<RetentionPreview>, Refusal> {
        let now_us = now_us();
        let kept =
            EVENT_TYPES.map(|(kind, _)| (before.kept_at(kind, now_us / 1_000), after.kept(kind)));
        let longest = kept
            .into_iter()
            .fold((Kept::Millis(0), Kept::Millis(0)), |all, one| {
                (all.0.max(one.0), all.1.max(one.1))
            });
        let is_past = |kept: Kept| match kept.end_us(now_us) {
            Some(end) => sql!("timestamp < {end}", end = Sql::text(&time(end))),
            None => "false".into(),
        };
        let mut expired = Vec::new();
        for ((_, name), (old, new)) in EVENT_TYPES.into_iter().zip(kept) {
            // The rows that were spared for persons go with the longest retention.
            if new >= old && longest.1 >= longest.0
                || !stored.iter().any(|(key, _)| key.event_type == name)
            {
                continue;
            }
            let condition = sql!(
                "event_type = {name} AND {own} AND ({longest} OR NOT ({IS_CALL}))",
                IS_CALL,
                name = Sql::text(name),
                own = is_past(new),
                longest = is_past(longest.1)
            );
            let loss = self.loss(caller, tenant, condition).await?;
            if new < old || loss.rows > 0 {
                expired.push(RetentionPreview {
                    tenant: tenant.as_str().to_owned(),
                    event_type: name.to_owned(),
                    retention: new.to_string(),
                    events: loss.rows,
                    loss: Some(loss),
                });
            }
        }
        Ok(expired)
    }
}

/// The signs that a file is a mistake.
fn warnings(file: &str, policy: &Policy) -> Vec<String> {
    let blank = "the file is empty, so it removes all rules, retention and limits of the document";
    let mut warnings = Vec::from_iter(Policy::is_blank(file).then(|| blank.to_owned()));
    for rule in policy.rules.iter().filter(|rule| rule.sample != Some(1.0)) {
        let purpose = watershed_query::search_purpose(&rule.search).unwrap_or_default();
        let danger = if purpose.has_empty_phrase {
            Some("its search has an empty phrase, as an unset variable leaves it")
        } else {
            let excludes = "its search only excludes text, so it selects all other events; quote text that begins with -";
            purpose.only_excludes_text.then_some(excludes)
        };
        warnings.extend(danger.map(|danger| format!("rule \"{}\": {danger}", rule.name)));
    }
    warnings
}
