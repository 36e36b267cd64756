//! The state machine of a rule. For PromQL it follows Prometheus.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use watershed_documents::is_default;
use watershed_panels::{Labels, page_link};

use crate::activity::{Origin, key_of};
use crate::file::Group;
use crate::matches::{Matches, RuleError};
use crate::rule::{ALERTS_MAX, Rule};
use crate::{bytes_of, cut};

/// The `event_name` of transitions. Rules do not see these events.
pub const EVENT_NAME: &str = "watershed.alert";
/// The metric with a series for each pending and firing alert. Rules see it only in PromQL.
pub const SERIES_NAME: &str = "ALERTS";
/// A reason may quote an event.
const REASON_BYTES_MAX: usize = 512;
/// The longest time for which a rule that exceeds its limits is left out.
const PAUSE_MS_MAX: i64 = 300_000;
/// The clock of an earlier leader may have been ahead by this much.
const AHEAD_MS_MAX: i64 = 60_000;

/// The relation of an alert to a deletion since its last match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Erased {
    #[default]
    No,
    /// Its events may be gone, so its end stores none of its texts.
    Perhaps,
    /// It names a deleted id, so it is also hidden, and ends as soon as it does not match.
    Surely,
}

/// The state that an alert or a rule enters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// A pending alert ended.
    Inactive,
    Pending,
    Firing,
    /// A firing alert ended.
    Resolved,
    /// The rule could not be evaluated.
    Failed,
    /// It could be again.
    Recovered,
    /// Evaluations or notifications were given up.
    Skipped,
    /// A firing alert lost its data. It goes on firing, and is stored so, because 0.1.4 knows no other phase.
    #[serde(rename(serialize = "firing"))]
    NoData,
    /// It has data again, and still matches.
    #[serde(rename(serialize = "firing"))]
    Resumed,
}

impl Phase {
    /// Its name in events and responses.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        [
            "inactive",
            "pending",
            "firing",
            "resolved",
            "failed",
            "recovered",
            "skipped",
            "no_data",
            "resumed",
        ][self as usize]
    }
}

/// One set of labels for which the condition held without interruption.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Alert {
    pub labels: Labels,
    pub annotations: Labels,
    /// The bits of the value, because JSON has no NaN.
    pub(crate) value: u64,
    /// The value with its unit and its threshold, if the rule has one.
    #[serde(skip_serializing_if = "is_default")]
    pub reading: String,
    /// The search for its events.
    pub events: String,
    /// The texts of some of them. No transition has these, because no deletion would find them there.
    #[serde(skip_serializing_if = "is_default")]
    pub lines: Vec<String>,
    /// The start of its first window or the time of an earlier late event, and the group's `query_offset`.
    pub events_from_ms: i64,
    pub offset_ms: i64,
    pub active_ms: i64,
    pub fired_ms: Option<i64>,
    /// Since when the condition has not held, while `keep_firing_for` lasts.
    pub(crate) missing_ms: Option<i64>,
    pub resolved_ms: Option<i64>,
    #[serde(skip_serializing_if = "is_default")]
    pub erased: Erased,
    /// The last phase that each route has been sent.
    pub(crate) announced: BTreeMap<String, Phase>,
    /// The routes whose last notification was that it has no data.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) announced_no_data: BTreeSet<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) origin: Option<Origin>,
    /// The end of the last window in which it matched, if it has an origin.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) matched_ms: i64,
    /// The time of the newest event of its origin.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) heard_ms: Option<i64>,
    /// The same, once a whole window has had none.
    #[serde(skip_serializing_if = "is_default")]
    pub no_data_ms: Option<i64>,
    /// Whether its rule has `absent`, so that it never has data.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) is_of_absence: bool,
    /// The reason of an end that is no recovery.
    #[serde(skip_serializing_if = "is_default")]
    pub ending: String,
}

impl Alert {
    /// The newest value for which the condition held.
    #[must_use]
    pub fn value(&self) -> f64 {
        f64::from_bits(self.value)
    }

    /// The console's page for the events that it has seen up to this time.
    #[must_use]
    pub fn link(&self, tenant: &str, at_ms: i64) -> String {
        let (view, parameter) = match self.error_group() {
            Some(fingerprint) => ("errors", ("id", fingerprint)),
            None => ("explore", ("q", self.events.as_str())),
        };
        page_link(
            tenant,
            view,
            parameter,
            self.events_from_ms,
            at_ms - self.offset_ms,
        )
    }

    /// The fingerprint, if it is an alert of a rule for errors.
    #[must_use]
    pub fn error_group(&self) -> Option<&str> {
        let fingerprint = self.labels.get("fingerprint").map(String::as_str);
        fingerprint.filter(|_| self.labels.contains_key("change"))
    }

    /// Its annotations, and its sample lines as the annotation `samples`.
    #[must_use]
    pub fn annotations_with_lines(&self) -> Labels {
        let lines = (!self.lines.is_empty()).then(|| ("samples".to_owned(), self.lines.join("\n")));
        lines.into_iter().chain(self.annotations.clone()).collect()
    }

    /// Removes its sample lines, and the annotations that a rule for errors takes from an exception.
    pub fn drop_quotes(&mut self) {
        self.lines.clear();
        if self.error_group().is_some() {
            (self.annotations).retain(|name, _| !matches!(name.as_str(), "summary" | "services"));
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>()
            + bytes_of(&self.labels)
            + bytes_of(&self.annotations)
            + self.events.len()
            + self.reading.len()
            + self.lines.iter().map(String::len).sum::<usize>()
    }

    /// Pending, firing or resolved.
    #[must_use]
    pub fn phase(&self) -> Phase {
        match (self.fired_ms, self.resolved_ms) {
            (None, _) => Phase::Pending,
            (_, None) => Phase::Firing,
            _ => Phase::Resolved,
        }
    }
}

/// A change of an alert or of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transition {
    pub rule_key: String,
    pub rule: String,
    pub phase: Phase,
    pub at_ms: i64,
    pub alert: Option<Alert>,
    pub reason: String,
}

impl Transition {
    /// Restores the phases that are stored as firing.
    pub(crate) fn refine(&mut self) {
        match (self.phase, &self.alert) {
            (Phase::Firing, Some(alert)) if alert.no_data_ms.is_some() => {
                self.phase = Phase::NoData;
            }
            (Phase::Firing, Some(alert)) if alert.fired_ms != Some(self.at_ms) => {
                self.phase = Phase::Resumed;
            }
            _ => {}
        }
    }

    /// Whether it ends an alert.
    #[must_use]
    pub fn is_end(&self) -> bool {
        matches!(self.phase, Phase::Inactive | Phase::Resolved)
    }
}

/// The state of a rule. It has all that is needed to resolve its alerts after the rule is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RuleState {
    pub key: String,
    pub name: String,
    pub notify: Vec<String>,
    /// The next evaluation is the first after this time.
    pub done_ms: i64,
    /// The duration of the last evaluation; `None` before the first.
    pub took_ms: Option<i64>,
    /// The reason why the last evaluation failed.
    #[serde(skip_serializing_if = "is_default")]
    pub error: String,
    /// The evaluations in a row that have exceeded a limit.
    #[serde(skip_serializing_if = "is_default")]
    pub excesses: u32,
    /// The failure of a template in the last evaluation.
    #[serde(skip_serializing_if = "is_default")]
    pub warning: String,
    /// The reason why the next one is being repeated.
    #[serde(skip_serializing_if = "is_default")]
    pub waiting: String,
    /// Pending and firing.
    pub alerts: Vec<Alert>,
    /// The keys of the labels of dismissed alerts, for as long as they match.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) dismissed: BTreeSet<u64>,
    /// Not yet announced to all routes.
    pub resolved: Vec<Alert>,
    /// The time of the last notification of each route.
    pub sent_ms: BTreeMap<String, i64>,
    /// The failure of the last attempt of each route.
    pub undelivered: BTreeMap<String, String>,
}

impl RuleState {
    /// The state of a rule that exists since this time.
    #[must_use]
    pub fn new(rule: &Rule, since_ms: i64) -> Self {
        Self {
            key: rule.key.clone(),
            name: rule.name.clone(),
            done_ms: since_ms,
            ..Self::default()
        }
    }

    /// The time of the next evaluation. From the second excess in a row on, the distance doubles.
    #[must_use]
    pub fn next_ms(&self, group: &Group) -> i64 {
        let skipped = (1 << self.excesses.saturating_sub(1).min(16)) - 1;
        group.next_ms(self.done_ms + (skipped * group.interval_ms()).min(PAUSE_MS_MAX))
    }

    /// Continues from now, if a clock that was ahead has left the rule in the future. It would
    /// otherwise neither be evaluated nor fire until then. Returns whether that was so.
    pub fn rewind(&mut self, now_ms: i64) -> bool {
        if self.done_ms <= now_ms + AHEAD_MS_MAX {
            return false;
        }
        self.done_ms = now_ms;
        for alert in &mut self.alerts {
            if alert.fired_ms.is_none() {
                alert.active_ms = alert.active_ms.min(now_ms);
            }
            alert.missing_ms = alert.missing_ms.map(|since_ms| since_ms.min(now_ms));
            (alert.matched_ms, alert.heard_ms) = (alert.matched_ms.min(now_ms), None);
        }
        for sent_ms in self.sent_ms.values_mut() {
            *sent_ms = now_ms.min(*sent_ms);
        }
        true
    }

    /// Records why the next evaluation is being repeated.
    pub fn wait(&mut self, reason: String) {
        self.waiting = reason;
        cut(&mut self.waiting, REASON_BYTES_MAX);
    }

    pub(crate) fn bytes(&self) -> usize {
        let texts = [&self.error, &self.waiting, &self.warning, &self.name].into_iter();
        let texts = texts.chain(&self.notify).map(String::len);
        let alerts = self.alerts.iter().chain(&self.resolved).map(Alert::bytes);
        size_of::<Self>() + 24 * self.dismissed.len() + texts.chain(alerts).sum::<usize>()
    }

    /// A transition of the rule itself.
    #[must_use]
    pub fn note(&self, phase: Phase, at_ms: i64, reason: String) -> Transition {
        Transition {
            rule_key: self.key.clone(),
            rule: self.name.clone(),
            phase,
            at_ms,
            alert: None,
            reason,
        }
    }

    pub(crate) fn change(&self, phase: Phase, at_ms: i64, alert: &Alert) -> Transition {
        Transition {
            alert: Some(alert.clone()),
            ..self.note(phase, at_ms, String::new())
        }
    }

    /// Takes the result of the evaluation at `at_ms`. After a failure, the alerts stay as they are.
    pub fn step(
        &mut self,
        rule: &Rule,
        at_ms: i64,
        result: Result<Matches, RuleError>,
    ) -> Vec<Transition> {
        let (mut changes, had_failed) = (Vec::new(), !std::mem::take(&mut self.error).is_empty());
        (self.done_ms, self.waiting) = (at_ms, String::new());
        let mut matches = match result {
            Ok(matches) => matches,
            Err(RuleError { reason, is_excess }) => {
                self.error = reason;
                cut(&mut self.error, REASON_BYTES_MAX);
                self.excesses = if is_excess {
                    self.excesses.saturating_add(1)
                } else {
                    0
                };
                changes.extend(
                    (!had_failed).then(|| self.note(Phase::Failed, at_ms, self.error.clone())),
                );
                let is_erased = |alert: &mut Alert| alert.erased == Erased::Surely;
                for alert in Vec::from_iter(self.alerts.extract_if(.., is_erased)) {
                    changes.push(self.end(alert, at_ms));
                }
                return changes;
            }
        };
        (self.excesses, self.warning) = (0, std::mem::take(&mut matches.warning));
        let activity = matches.activity.take();
        let (mut found, dismissed) = (matches.by_labels(), std::mem::take(&mut self.dismissed));
        if !dismissed.is_empty() {
            let hidden =
                found.extract_if(.., |labels, _| dismissed.contains(&key_of(labels.iter())));
            (self.dismissed).extend(hidden.map(|(labels, _)| key_of(labels.iter())));
        }
        changes.extend(had_failed.then(|| self.note(Phase::Recovered, at_ms, String::new())));
        let known = std::mem::take(&mut self.alerts).into_iter();
        let mut all = Vec::from_iter(known.map(|alert| (found.remove(&alert.labels), alert)));
        for (labels, sample) in found {
            let from_ms = at_ms - rule.offset_ms - rule.window_ms;
            let alert = Alert {
                labels,
                active_ms: at_ms,
                events_from_ms: sample.first_ms.map_or(from_ms, |ms| from_ms.min(ms - 1)),
                offset_ms: rule.offset_ms,
                ..Alert::default()
            };
            all.push((Some(sample), alert));
        }
        for (sample, mut alert) in all {
            alert.origin = sample.as_ref().map_or(alert.origin, |sample| sample.origin);
            if let Some(activity) = &activity {
                alert.hear(activity);
            }
            let Some(sample) = sample else {
                changes.extend(self.miss(alert, rule, at_ms, activity.as_ref()));
                continue;
            };
            alert.is_of_absence = rule.text.absent;
            alert.matched_ms = sample.origin.map_or(0, |_| at_ms - rule.offset_ms);
            (alert.value, alert.missing_ms) = (sample.value.to_bits(), None);
            (alert.reading, alert.erased) = (rule.reading(sample.value), Erased::No);
            (alert.annotations, alert.events) = (sample.notes, sample.events);
            alert.lines = sample.lines;
            if alert.no_data_ms.take().is_some() {
                changes.push(self.change(Phase::Resumed, at_ms, &alert));
            } else if alert.fired_ms.is_none() && at_ms - alert.active_ms >= rule.text.hold.0 {
                alert.fired_ms = Some(at_ms);
                changes.push(self.change(Phase::Firing, at_ms, &alert));
            } else if alert.active_ms == at_ms {
                changes.push(self.change(Phase::Pending, at_ms, &alert));
            }
            self.alerts.push(alert);
        }
        changes
    }

    pub(crate) fn end(&mut self, mut alert: Alert, at_ms: i64) -> Transition {
        if alert.fired_ms.is_none() {
            return self.change(Phase::Inactive, at_ms, &alert);
        }
        alert.resolved_ms = Some(at_ms);
        let change = self.change(Phase::Resolved, at_ms, &alert);
        self.resolved.push(alert);
        change
    }

    /// Ends the alerts of a rule that was deleted.
    pub fn retire(&mut self, at_ms: i64) -> Vec<Transition> {
        let alerts = std::mem::take(&mut self.alerts).into_iter();
        let end = |alert| Transition {
            reason: "the rule was deleted, or its labels were changed".to_owned(),
            ..self.end(alert, at_ms)
        };
        alerts.map(end).collect()
    }

    /// Gives up the resolved alerts that are too many, or have waited too long for a destination.
    pub fn give_up(&mut self, now_ms: i64, age_ms_max: i64) -> Option<Transition> {
        let is_old = |alert: &&Alert| alert.resolved_ms.is_some_and(|ms| now_ms - ms > age_ms_max);
        let count = (self.resolved.iter().take_while(is_old).count())
            .max(self.resolved.len().saturating_sub(ALERTS_MAX));
        self.resolved.drain(..count);
        let reason = || format!("{count} resolved alerts could not be sent to all destinations");
        (count > 0).then(|| self.note(Phase::Skipped, now_ms, reason()))
    }
}
