//! The notifications that are due, and the silences that hold them back.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_documents::{Invalid, at_most, invalid};
use watershed_panels::Labels;
use watershed_promql::{Matcher, Selectors};

use crate::state::{Alert, Erased, Phase, RuleState};

/// The longest time for which a notification waits for further alerts.
pub const WAIT_MS_MAX: i64 = 60_000;

/// The alerts that a destination gets in one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joining {
    /// It joins them itself, so none waits.
    Itself,
    /// Those of one rule, as programs expect.
    OfRule,
    /// Those of a group of rules, for people.
    OfGroup,
}

/// A destination, as far as the timing of notifications is concerned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub name: String,
    /// Firing alerts are sent again after this time.
    pub repeat_ms: i64,
    pub joining: Joining,
}

/// Holds back the notifications of some alerts for a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Silence {
    /// A selector of PromQL, such as `{alertname="Slow", service=~"cart|web"}`.
    #[schemars(length(max = 8192))]
    pub matchers: String,
    /// Milliseconds since the Unix epoch.
    #[serde(default)]
    pub starts_at_ms: i64,
    /// After `starts_at_ms`.
    pub ends_at_ms: i64,
    #[serde(default)]
    #[schemars(length(max = 1024))]
    pub comment: String,
}

impl Silence {
    /// Checks the silence, and returns its matchers.
    fn compile(&self, selectors: &mut Selectors) -> Result<Vec<Matcher>, Invalid> {
        at_most("matchers", self.matchers.len(), "bytes", 8 << 10)?;
        at_most("comment", self.comment.len(), "bytes", 1 << 10)?;
        if self.ends_at_ms <= self.starts_at_ms {
            return invalid("ends_at_ms: must be after starts_at_ms");
        }
        let matchers = selectors.parse(&self.matchers);
        let matchers = matchers.map_err(|error| Invalid(format!("matchers: {error}")))?;
        if matchers
            .iter()
            .any(|one| one.name() == watershed_promql::NAME)
        {
            return invalid("matchers: name the rule as {alertname=\"NAME\"}");
        }
        Ok(matchers)
    }
}

/// The silences of a tenant. Together, their regular expressions have the limit of one query.
#[derive(Debug, Default)]
pub struct Silences {
    compiled: Vec<(Silence, Vec<Matcher>)>,
    selectors: Selectors,
    /// The stored ones that are beyond the limit, and hold nothing back.
    pub ignored: usize,
}

impl Silences {
    /// Reads the stored values that have not ended.
    pub fn read<'a>(values: impl Iterator<Item = &'a [u8]>, now_ms: i64) -> Self {
        let mut all = Self::default();
        let silences = values.filter_map(|value| serde_json::from_slice::<Silence>(value).ok());
        for silence in silences.filter(|silence| silence.ends_at_ms > now_ms) {
            let is_ignored = all.add(silence).is_err();
            all.ignored += usize::from(is_ignored);
        }
        all
    }

    /// Adds one.
    ///
    /// # Errors
    /// With its first mistake.
    pub fn add(&mut self, silence: Silence) -> Result<(), Invalid> {
        let matchers = silence.compile(&mut self.selectors)?;
        self.compiled.push((silence, matchers));
        Ok(())
    }

    /// An estimate of their memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let texts = self.compiled.iter().map(|(silence, matchers)| {
            2 * silence.matchers.len() + silence.comment.len() + size_of_val(&matchers[..])
        });
        self.selectors.bytes() + texts.sum::<usize>()
    }

    /// The selector of each.
    pub fn matchers(&self) -> impl Iterator<Item = &str> {
        self.compiled
            .iter()
            .map(|(silence, _)| silence.matchers.as_str())
    }

    /// Whether an alert with these labels is silenced.
    #[must_use]
    pub fn cover(&self, labels: &Labels, now_ms: i64) -> bool {
        let matches =
            |one: &Matcher| one.matches(labels.get(one.name()).map_or("", String::as_str));
        self.compiled.iter().any(|(silence, matchers)| {
            (silence.starts_at_ms..silence.ends_at_ms).contains(&now_ms)
                && matchers.iter().all(matches)
        })
    }
}

/// The alerts of one rule for one route: first the resolved ones, then all that fire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    pub rule: String,
    pub alerts: Vec<Alert>,
    /// The same for each attempt, also on another node.
    pub key: u64,
    /// The evaluations that made the changes which the route does not know of.
    pub news_ms: Vec<i64>,
}

impl Notification {
    /// Those of several rules as one.
    pub fn joined<'a>(all: impl Iterator<Item = &'a Self> + Clone) -> Self {
        Self {
            rule: Vec::from_iter(all.clone().map(|one| one.rule.as_str())).join(", "),
            alerts: all.clone().flat_map(|one| one.alerts.clone()).collect(),
            key: all.fold(0, |key: u64, one| key.rotate_left(1) ^ one.key),
            news_ms: Vec::new(),
        }
    }
}

impl Alert {
    /// A route that knows that an alert fires always learns of its end.
    fn concerns(&self, route: &Route, silences: &Silences, now_ms: i64) -> bool {
        match (self.phase(), self.announced.get(&route.name)) {
            (Phase::Pending, _) | (_, Some(Phase::Resolved)) => false,
            (Phase::Resolved, Some(_)) => true,
            _ if self.erased == Erased::Surely => false,
            _ => !silences.cover(&self.labels, now_ms),
        }
    }
}

impl RuleState {
    /// The notification that is due: for a change, or to repeat firing alerts.
    #[must_use]
    pub fn due(&self, route: &Route, silences: &Silences, now_ms: i64) -> Option<Notification> {
        let all = self.resolved.iter().chain(&self.alerts);
        let alerts = all.filter(|alert| alert.concerns(route, silences, now_ms));
        let alerts = Vec::from_iter(alerts.map(|alert| self.to_announce(alert, route)));
        let sent_ms = self.sent_ms.get(&route.name).copied().unwrap_or_default();
        let is_news = |alert: &&Cow<'_, Alert>| {
            alert.announced.get(&route.name) != Some(&alert.phase())
                || alert.announced_no_data.contains(&route.name) != alert.no_data_ms.is_some()
        };
        let news = alerts.iter().filter(is_news);
        let news_ms = Vec::from_iter(news.filter_map(|alert| alert.evaluated_ms()));
        if alerts.is_empty() || news_ms.is_empty() && now_ms - sent_ms < route.repeat_ms {
            return None;
        }
        let content = Vec::from_iter(
            alerts
                .iter()
                .map(|one| (&one.labels, one.active_ms, one.state())),
        );
        let identity = serde_json::json!([route.name, sent_ms, content]).to_string();
        Some(Notification {
            rule: self.name.clone(),
            alerts: alerts.into_iter().map(Cow::into_owned).collect(),
            key: xxhash_rust::xxh3::xxh3_64(identity.as_bytes()),
            news_ms,
        })
    }

    /// An alert that has ended while its notification waited for others is first announced as firing.
    fn to_announce<'a>(&self, alert: &'a Alert, route: &Route) -> Cow<'a, Alert> {
        let length_ms = alert
            .resolved_ms
            .zip(alert.fired_ms)
            .map(|(to, from)| to - from);
        let has_waited = route.joining != Joining::Itself
            && length_ms.is_some_and(|ms| ms <= WAIT_MS_MAX)
            && !alert.announced.contains_key(&route.name)
            && !self.undelivered.contains_key(&route.name);
        let mut alert = Cow::Borrowed(alert);
        if has_waited {
            alert.to_mut().resolved_ms = None;
        }
        alert
    }

    /// Records that a route has taken a notification. Alerts may have changed since it was made.
    pub fn delivered(&mut self, route: &str, sent: &Notification, now_ms: i64) {
        let sent = (sent.alerts.iter()).map(|one| ((&one.labels, one.active_ms), one));
        let sent = std::collections::BTreeMap::from_iter(sent);
        for alert in self.resolved.iter_mut().chain(&mut self.alerts) {
            if let Some(sent) = sent.get(&(&alert.labels, alert.active_ms)).copied() {
                alert.announced.insert(route.to_owned(), sent.phase());
                alert.announced_no_data.remove(route);
                (alert.announced_no_data).extend(sent.no_data_ms.map(|_| route.to_owned()));
            }
        }
        self.sent_ms.insert(route.to_owned(), now_ms);
        self.undelivered.remove(route);
    }

    /// Forgets the resolved alerts that no route needs any more, and the routes that are gone.
    pub fn forget(&mut self, routes: &[Route], silences: &Silences, now_ms: i64) {
        self.resolved.retain(|alert| {
            routes
                .iter()
                .any(|route| alert.concerns(route, silences, now_ms))
        });
        let has_alerts = !(self.resolved.is_empty() && self.alerts.is_empty());
        let is_needed =
            |name: &String| has_alerts && routes.iter().any(|route| route.name == *name);
        self.sent_ms.retain(|name, _| is_needed(name));
        self.undelivered.retain(|name, _| is_needed(name));
    }
}
