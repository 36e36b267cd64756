//! The states of a group's rules. They are one stored object, so they share its size.

use std::collections::BTreeMap;

use regex::Regex;
use serde::{Deserialize, Serialize};
use watershed_documents::is_default;
use watershed_panels::{Labels, term};
use watershed_schema::DeletedRows;
use watershed_schema::limits::OBJECT_VALUE_BYTES_MAX;

use crate::cut;
use crate::matches::{Matches, RuleError};
use crate::rule::Rule;
use crate::state::{Alert, EVENT_NAME, Erased, Phase, RuleState, Transition};

/// The memory of a state, by [`GroupState::bytes`].
const BYTES_MAX: usize = 32 << 20;
/// New alerts may fill this many eighths of the memory and of the stored size. The rest is for the
/// transitions that end them. Those with long labels leave space to the others, and those to the
/// first few of each rule.
const UNUSUAL_EIGHTHS: usize = 3;
const USUAL_EIGHTHS: usize = 4;
const FIRST_EIGHTHS: usize = 5;
const FIRST_ALERTS: usize = 10;
/// The name of the alerts about rules. The keys of their states start with `!`.
const PROBLEM_NAME: &str = "RuleUnhealthy";
const PROBLEM_LINK_MS: i64 = 3_600_000;

/// A rule that fails or is behind.
#[derive(Clone, Debug)]
pub struct Problem {
    /// Its destinations.
    pub notify: Vec<String>,
    pub labels: Labels,
    pub summary: String,
}

/// The states of a group's rules. It is stored as one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupState {
    /// By key.
    pub rules: BTreeMap<String, RuleState>,
    /// Transitions that may not have been stored as events yet.
    pub outbox: Vec<Transition>,
    /// The reason why the rules could not be loaded.
    #[serde(skip_serializing_if = "is_default")]
    pub error: String,
    /// The start of an unfinished deletion of all of the tenant's rows, or 0.
    #[serde(skip_serializing_if = "is_default")]
    pub held_ms: i64,
}

impl GroupState {
    /// An estimate of its memory, which is more than the length of its JSON for ordinary texts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.rules.values().map(RuleState::bytes).sum::<usize>() + self.outbox_bytes()
    }

    fn outbox_bytes(&self) -> usize {
        let bytes = |change: &Transition| {
            let alert = change.alert.as_ref().map_or(0, Alert::bytes);
            size_of_val(change) + change.rule.len() + change.reason.len() + alert
        };
        self.outbox.iter().map(bytes).sum()
    }

    fn compressed(&self) -> Vec<u8> {
        let json = serde_json::to_vec(self).expect("invariant: all keys are texts");
        zstd::bulk::compress(&json, 1).expect("invariant: zstd takes any bytes")
    }

    /// JSON, compressed with zstd. What does not fit into an object is given up first.
    pub fn encode(&mut self, now_ms: i64) -> Vec<u8> {
        self.shrink(now_ms, BYTES_MAX);
        let mut stage = 0;
        loop {
            let encoded = self.compressed();
            if encoded.len() <= OBJECT_VALUE_BYTES_MAX || !self.shed(&mut stage, now_ms) {
                return encoded;
            }
        }
    }

    /// Reads the result of [`Self::encode`]. No bytes are an empty state.
    ///
    /// # Errors
    /// When it is damaged.
    pub fn decode(bytes: &[u8]) -> std::io::Result<Self> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let mut state: Self = serde_json::from_slice(&zstd::decode_all(bytes)?)?;
        state.outbox.iter_mut().for_each(Transition::refine);
        Ok(state)
    }

    /// Gives up texts, and then alerts, until its memory is within a limit.
    pub fn shrink(&mut self, now_ms: i64, bytes_max: usize) {
        let mut stage = 0;
        while self.bytes() > bytes_max && self.shed(&mut stage, now_ms) {}
    }

    fn alerts_mut(&mut self) -> impl Iterator<Item = &mut Alert> {
        let rules = self.rules.values_mut();
        (rules.flat_map(|rule| rule.alerts.iter_mut().chain(&mut rule.resolved)))
            .chain(self.outbox.iter_mut().flat_map(|change| &mut change.alert))
    }

    /// Gives up the least important part that is left. Returns whether there was one.
    fn shed(&mut self, stage: &mut usize, now_ms: i64) -> bool {
        *stage += 1;
        if let Some(bytes_max) = [256, 32].get(*stage - 1).copied() {
            for alert in self.alerts_mut() {
                (alert.annotations.values_mut()).for_each(|text| cut(text, bytes_max));
                alert.events.retain(|_| alert.labels.len() == 1);
                alert.lines.clear();
            }
            (self.rules.values_mut()).for_each(|rule| cut(&mut rule.error, bytes_max));
            return true;
        }
        let reason = "alerts were given up, because the state of the group was too large";
        let rules = self.rules.values_mut();
        let with_alerts =
            rules.filter(|rule| !(rule.alerts.is_empty() && rule.resolved.is_empty()));
        let Some(rule) = with_alerts.max_by_key(|rule| rule.bytes()) else {
            let count = self.outbox.len();
            self.outbox.retain(|change| change.alert.is_none());
            return self.outbox.len() < count;
        };
        (rule.alerts, rule.resolved) = Default::default();
        (self.outbox).retain(|change| change.alert.is_none() || change.rule_key != rule.key);
        (self.outbox).push(rule.note(Phase::Skipped, now_ms, reason.to_owned()));
        true
    }

    /// Like [`RuleState::step`], with as many new alerts as fit into the stored state and into
    /// `bytes_max` of memory. Returns whether there were transitions.
    pub fn step(
        &mut self,
        rule: &Rule,
        at_ms: i64,
        mut result: Result<Matches, RuleError>,
        bytes_max: usize,
    ) -> bool {
        let (Some(before), waiting) = (self.rules.get(&rule.key).cloned(), self.outbox.len())
        else {
            return false;
        };
        loop {
            let mut state = before.clone();
            self.outbox.truncate(waiting);
            self.outbox.extend(state.step(rule, at_ms, result.clone()));
            self.rules.insert(rule.key.clone(), state);
            let Some(matches) = result.as_mut().ok().filter(|it| it.found.len() > it.known) else {
                break;
            };
            let eighths = match matches.found.len() {
                ..=FIRST_ALERTS => FIRST_EIGHTHS,
                _ if matches.ends_unusually() => UNUSUAL_EIGHTHS,
                _ => USUAL_EIGHTHS,
            };
            let (bytes, stored_max) = (self.bytes(), OBJECT_VALUE_BYTES_MAX / 8 * eighths);
            if bytes <= bytes_max.min(BYTES_MAX) / 8 * eighths
                && (bytes <= stored_max || self.compressed().len() <= stored_max)
            {
                break;
            }
            matches.keep(matches.known + (matches.found.len() - matches.known) / 2);
        }
        self.outbox.len() > waiting
    }

    /// Ends the alerts without data that have all these labels, and returns their number.
    pub fn dismiss(&mut self, labels: &Labels, now_ms: i64) -> usize {
        let (waiting, rules) = (self.outbox.len(), self.rules.values_mut());
        (self.outbox).extend(rules.flat_map(|rule| rule.dismiss(labels, now_ms)));
        self.outbox.len() - waiting
    }

    /// Whether a key is that of a state with alerts about rules.
    #[must_use]
    pub fn is_of_problems(key: &str) -> bool {
        key.starts_with('!')
    }

    /// Keeps a firing alert for each of these problems, and ends the others. They are sent like any
    /// alert, but have no transitions. Returns whether one has begun or ended.
    pub fn report(&mut self, problems: Vec<Problem>, now_ms: i64) -> bool {
        let mut wanted = BTreeMap::<_, BTreeMap<_, _>>::new();
        for mut problem in problems {
            let key = format!("!{}", problem.notify.join(","));
            self.rules.entry(key.clone()).or_insert_with(|| RuleState {
                key: key.clone(),
                name: PROBLEM_NAME.to_owned(),
                notify: problem.notify,
                ..RuleState::default()
            });
            (problem.labels).insert("alertname".to_owned(), PROBLEM_NAME.to_owned());
            let annotations = Labels::from([("summary".to_owned(), problem.summary)]);
            wanted
                .entry(key)
                .or_default()
                .insert(problem.labels, annotations);
        }
        let mut has_changed = false;
        for (key, state) in &mut self.rules {
            if !Self::is_of_problems(key) {
                continue;
            }
            let mut wanted = wanted.remove(key).unwrap_or_default();
            for mut alert in std::mem::take(&mut state.alerts) {
                if let Some(annotations) = wanted.remove(&alert.labels) {
                    alert.annotations = annotations;
                    state.alerts.push(alert);
                } else {
                    state.end(alert, now_ms);
                    has_changed = true;
                }
            }
            has_changed |= !wanted.is_empty();
            state
                .alerts
                .extend(wanted.into_iter().map(|(labels, annotations)| Alert {
                    labels,
                    annotations,
                    value: 1_f64.to_bits(),
                    events: term("event_name", Some(EVENT_NAME)),
                    events_from_ms: now_ms - PROBLEM_LINK_MS,
                    active_ms: now_ms,
                    fired_ms: Some(now_ms),
                    ..Alert::default()
                }));
        }
        has_changed
    }

    /// Removes what the state quotes of deleted rows, and what matches the regular expression `text`
    /// unless that is empty. The labels of an alert stay until it is evaluated again and its
    /// destinations know of its end.
    pub fn erase(&mut self, rows: &DeletedRows, text: &str) {
        let (ids, text) = (
            rows.keys(),
            Regex::new(text).ok().filter(|_| !text.is_empty()),
        );
        let is_named = |alert: &Alert| {
            let is_deleted = |value| ids.iter().any(|(_, ids)| ids.contains(value));
            let pairs = alert.labels.iter().chain(&alert.annotations);
            let mut texts = pairs.flat_map(<[&String; 2]>::from).chain([&alert.events]);
            *rows == DeletedRows::All
                || alert.labels.values().any(is_deleted)
                || (text.as_ref()).is_some_and(|text| texts.any(|own| text.is_match(own)))
        };
        if let Some(text) = &text {
            self.mask_reasons(text);
        }
        let problems = self
            .rules
            .extract_if(.., |key, _| Self::is_of_problems(key));
        let problems = Vec::from_iter(problems);
        for alert in self.alerts_mut() {
            alert.drop_quotes();
            alert.erased = alert.erased.max(Erased::Perhaps);
            if is_named(alert) {
                (alert.annotations, alert.events) = Default::default();
                alert.erased = Erased::Surely;
            }
        }
        self.rules.extend(problems);
        self.outbox.retain(|change| {
            let is_erased = |alert: &Alert| alert.erased == Erased::Surely;
            change.is_end() || !change.alert.as_ref().is_some_and(is_erased)
        });
        self.held_ms = 0;
    }

    /// The reason of a failure may quote an event.
    fn mask_reasons(&mut self, text: &Regex) {
        let mask = |reason: &mut String| *reason = text.replace_all(reason, "***").into_owned();
        for (key, rule) in &mut self.rules {
            let reasons = [&mut rule.error, &mut rule.waiting, &mut rule.warning];
            reasons.into_iter().for_each(mask);
            if Self::is_of_problems(key) {
                let alerts = rule.alerts.iter_mut().chain(&mut rule.resolved);
                (alerts.flat_map(|alert| alert.annotations.values_mut())).for_each(mask);
            }
        }
        (self.outbox.iter_mut()).for_each(|change| mask(&mut change.reason));
    }
}
