//! The difference between two effective policies.

use watershed_schema::EVENT_TYPES;
use watershed_schema::proto::PolicyChange;

use crate::{Layers, Limit, Limits, Rule, Stored};

/// Names the retention of some event types.
pub(crate) fn retention_of(types: &[String]) -> String {
    match types.len() == EVENT_TYPES.len() {
        true => "retention of all types".to_owned(),
        false => format!("retention of {}", types.join(", ")),
    }
}

fn change(kind: &str, subject: String, before: String, after: String) -> PolicyChange {
    PolicyChange {
        kind: kind.to_owned(),
        subject,
        before,
        after,
    }
}

fn effect(rule: &Rule) -> String {
    let events = match rule.search.trim() {
        "" => "all events",
        search => search,
    };
    match rule.sample {
        Some(1.0) => format!("exempt {events} from later rules"),
        Some(share) => format!("sample {share} of {events}"),
        None if rule.drop => format!("drop {events}"),
        None => format!("remove {} from {events}", rule.remove.join(", ")),
    }
}

impl Layers<'_> {
    /// The retention, limits and rules in which `after` differs.
    #[must_use]
    pub fn changes_to(&self, after: &Layers<'_>) -> Vec<PolicyChange> {
        let mut groups = Vec::<(_, Vec<String>)>::new();
        for (kind, name) in EVENT_TYPES {
            let values = (self.kept(kind), after.kept(kind));
            match groups.iter_mut().find(|(known, _)| *known == values) {
                Some((_, types)) => types.push(name.to_owned()),
                None => groups.push((values, vec![name.to_owned()])),
            }
        }
        let mut changes = Vec::from_iter(groups.into_iter().map(|((old, new), types)| {
            change(
                "retention",
                retention_of(&types),
                old.to_string(),
                new.to_string(),
            )
        }));
        let amount = |limit: Option<Limit>| match limit.unwrap_or_default() {
            Limit(0) => "no limit".to_owned(),
            Limit(amount) => amount.to_string(),
        };
        let limits = self.limits().all().into_iter().zip(after.limits().all());
        for (name, (old, new)) in Limits::NAMES.into_iter().zip(limits) {
            changes.push(change("limit", name.to_owned(), amount(old), amount(new)));
        }
        let kept = |layers: &Layers<'_>| {
            let columns = layers.objects().flat_map(Stored::keep_columns);
            Vec::from_iter(columns.map(String::as_str)).join(", ")
        };
        let (old, new) = (kept(self), kept(after));
        changes.push(change("rule", "keep_columns".to_owned(), old, new));
        changes.extend(of_rules(&self.rules(), &after.rules()));
        changes.retain(|change| change.before != change.after);
        changes
    }

    /// Whether the retention of a type is shorter in `after`.
    #[must_use]
    pub fn is_shortened_by(&self, after: &Layers<'_>) -> bool {
        (EVENT_TYPES.iter()).any(|(kind, _)| after.kept(*kind) < self.kept(*kind))
    }
}

fn of_rules(before: &[&Rule], after: &[&Rule]) -> Vec<PolicyChange> {
    let subject = |rule: &Rule| format!("rule \"{}\"", rule.name);
    let mut changes = Vec::new();
    for lost in before.iter().filter(|rule| !after.contains(rule)) {
        changes.push(change("rule", subject(lost), effect(lost), String::new()));
    }
    for gained in after.iter().filter(|rule| !before.contains(rule)) {
        let (subject, after) = (subject(gained), effect(gained));
        let is_replaced = |old: &&mut PolicyChange| old.subject == subject && old.after.is_empty();
        match changes.iter_mut().find(is_replaced) {
            Some(replaced) => replaced.after = after,
            None => changes.push(change("rule", subject, String::new(), after)),
        }
    }
    // All rules that remove fields apply, in any order.
    let order = |rules: &[&Rule], others: &[&Rule]| {
        let stays = |rule: &&&Rule| {
            rule.remove.is_empty() && others.iter().any(|other| other.name == rule.name)
        };
        Vec::from_iter(rules.iter().filter(stays).map(|rule| rule.name.as_str())).join(", ")
    };
    let (old, new) = (order(before, after), order(after, before));
    if old.len() == new.len() {
        changes.push(change("order", "order of rules".to_owned(), old, new));
    }
    changes
}

/// Whether a rule of `after` can take events that it does not take in `before`: it is new, or has
/// lost an earlier rule that kept events from it.
#[must_use]
pub fn takes_more(rule: &Rule, before: &[&Rule], after: &[&Rule]) -> bool {
    let earlier = |rules: &[&'_ Rule]| rules.iter().position(|other| *other == rule);
    let (Some(was), Some(is)) = (earlier(before), earlier(after)) else {
        return rule.sample != Some(1.0);
    };
    let is_lost = |other: &&Rule| other.sample.is_some() && !after[..is].contains(other);
    rule.sample != Some(1.0) && rule.remove.is_empty() && before[..was].iter().any(is_lost)
}
