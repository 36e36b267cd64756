//! Tells the recovery of an alert from the end of its data (`docs/reference/alerts.md#no-data`).

use watershed_documents::rfc3339;
use watershed_panels::Labels;

use crate::activity::{Activity, key_of};
use crate::rule::{ALERTS_MAX, Rule};
use crate::state::{Alert, Erased, Phase, RuleState, Transition};

const GONE: &str = "it has no events any more, and is not known to have recovered";
const DISMISSED: &str = "it was dismissed without data, and is not known to have recovered";

/// The meaning of an evaluation in which a firing alert does not match.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Recovered,
    Gone,
    Unknown,
}

impl Alert {
    pub(crate) fn hear(&mut self, activity: &Activity) {
        let newest = self.origin.and_then(|it| activity.newest_ms.get(&it.own));
        self.heard_ms = self.heard_ms.max(newest.copied());
    }

    fn verdict(&self, activity: Option<&Activity>) -> Verdict {
        let Some((origin, activity)) = self.origin.zip(activity) else {
            return Verdict::Recovered;
        };
        let has = |key| activity.newest_ms.contains_key(key);
        let has_recovered = match activity.is_beside {
            true => self.heard_ms.is_none_or(|ms| ms > self.matched_ms),
            false => has(&origin.own),
        };
        let may_stay = match self.erased {
            Erased::No => true,
            Erased::Perhaps => activity.names_only_services,
            Erased::Surely => false,
        };
        if has_recovered {
            Verdict::Recovered
        } else if may_stay && (activity.is_beside || !has(&origin.scope)) {
            Verdict::Unknown
        } else {
            Verdict::Gone
        }
    }

    /// The evaluation that began or ended it. A dismissal has none, so its message waits for no other.
    pub(crate) fn evaluated_ms(&self) -> Option<i64> {
        let ms = self.resolved_ms.or(self.fired_ms)?;
        Some(if self.ending == DISMISSED { 0 } else { ms })
    }

    /// The time since which a firing alert has had no data.
    #[must_use]
    pub fn no_data_since_ms(&self) -> Option<i64> {
        let since_ms = (self.no_data_ms).or(self.is_of_absence.then_some(self.events_from_ms));
        since_ms.filter(|_| self.phase() == Phase::Firing)
    }

    /// Its state for people. Programs get [`Self::phase`], whose values they know.
    #[must_use]
    pub fn state(&self) -> &'static str {
        match self.phase() {
            Phase::Firing if self.no_data_ms.is_some() => "no data",
            Phase::Resolved if !self.ending.is_empty() => "ended",
            phase => phase.as_str(),
        }
    }

    /// The annotation that says why its other ones are out of date.
    #[must_use]
    pub fn caveat(&self) -> Option<(String, String)> {
        if !self.ending.is_empty() {
            return Some(("ended".to_owned(), self.ending.clone()));
        }
        let since = rfc3339(self.no_data_ms?);
        let text = format!("no events since {since}, so it is not known to have recovered");
        Some(("no_data".to_owned(), text))
    }
}

impl RuleState {
    /// Whether the next evaluation needs an [`Activity`].
    #[must_use]
    pub fn needs_activity(&self) -> bool {
        self.alerts.iter().any(|alert| alert.origin.is_some())
    }

    /// Keeps or ends an alert that does not match.
    pub(crate) fn miss(
        &mut self,
        mut alert: Alert,
        rule: &Rule,
        at_ms: i64,
        activity: Option<&Activity>,
    ) -> Option<Transition> {
        let verdict = alert.verdict(activity.filter(|_| alert.fired_ms.is_some()));
        if verdict == Verdict::Unknown && self.alerts.len() < ALERTS_MAX {
            let from_ms = at_ms - rule.offset_ms - rule.window_ms;
            let since_ms = alert.heard_ms.unwrap_or(from_ms);
            let is_new = since_ms <= from_ms && alert.no_data_ms.is_none() && !alert.is_of_absence;
            (alert.no_data_ms, alert.missing_ms) =
                (alert.no_data_ms.or(is_new.then_some(since_ms)), None);
            let change = is_new.then(|| self.change(Phase::NoData, at_ms, &alert));
            self.alerts.push(alert);
            return change;
        }
        let since_ms = *alert.missing_ms.get_or_insert(at_ms);
        let may_stay = alert.fired_ms.is_some() && alert.erased < Erased::Surely;
        if may_stay && at_ms - since_ms < rule.text.keep_firing_for.0 {
            self.alerts.push(alert);
            None
        } else if verdict == Verdict::Recovered {
            alert.no_data_ms = None;
            Some(self.end(alert, at_ms))
        } else {
            Some(self.end_without_data(alert, GONE, at_ms))
        }
    }

    /// Ends the alerts without data that have all these labels.
    pub(crate) fn dismiss(&mut self, labels: &Labels, now_ms: i64) -> Vec<Transition> {
        let is_named = |alert: &mut Alert| {
            let has = |(name, value)| alert.labels.get::<String>(name) == Some(value);
            alert.no_data_since_ms().is_some() && labels.iter().all(has)
        };
        let alerts = Vec::from_iter(self.alerts.extract_if(.., is_named));
        let absent = alerts.iter().filter(|alert| alert.is_of_absence);
        (self.dismissed).extend(absent.map(|alert| key_of(alert.labels.iter())));
        let end = |alert| self.end_without_data(alert, DISMISSED, now_ms);
        alerts.into_iter().map(end).collect()
    }

    fn end_without_data(&mut self, mut alert: Alert, reason: &str, at_ms: i64) -> Transition {
        reason.clone_into(&mut alert.ending);
        Transition {
            reason: reason.to_owned(),
            ..self.end(alert, at_ms)
        }
    }
}
