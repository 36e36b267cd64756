//! Sends a group's notifications, and stores its transitions and points.

use std::collections::BTreeMap;
use std::sync::Arc;

use watershed_access::Refusal;
use watershed_alerts::{Joining, Notification, Rule, WAIT_MS_MAX};
use watershed_notify::Outcome;

use super::{Done, Job, Runner};
use crate::alerts::{WRITE_PATH, now_ms};
use crate::ruler::output;

const OUTBOX_BATCH: usize = 200;
/// The rules in one message.
const JOINED_MAX: usize = 10;
/// A message waits until so many intervals have brought no further change. A long interval joins enough itself.
const QUIET_INTERVALS: i64 = 3;
const QUIET_MS_MAX: i64 = 30_000;
/// It waits this long for the same evaluation of the group's other rules.
const OTHER_RULES_MS: i64 = 10_000;

impl Runner {
    pub(super) fn start_notifications(&mut self, now: i64) {
        let mut messages = BTreeMap::<_, (Joining, Vec<_>)>::new();
        for (key, state) in &self.state.rules {
            let notifier = &self.evaluator.service.settings().notifier;
            for route in notifier.routes(self.tenant.id.as_str(), &state.notify) {
                let job = Job::Notify(key.clone(), route.name.clone());
                let due = self
                    .is_free(&job, now)
                    .then(|| state.due(&route, &self.silences, now));
                if let Some(due) = due.flatten() {
                    let own = (route.joining != Joining::OfGroup).then_some(key.clone());
                    let message = messages.entry((route.name, own));
                    (message.or_insert((route.joining, Vec::new())).1).push((key.clone(), due));
                }
            }
        }
        messages.retain(|_, (joining, all)| !self.waits(*joining, all, now));
        for ((route, _), (_, all)) in messages {
            for all in all.chunks(JOINED_MAX).map(<[_]>::to_vec) {
                let jobs = all
                    .iter()
                    .map(|(key, _)| Job::Notify(key.clone(), route.clone()));
                self.running.extend(jobs);
                let (service, tenant) = (self.service().clone(), self.tenant.id.clone());
                let route = route.clone();
                self.jobs.spawn(async move {
                    let joined = Notification::joined(all.iter().map(|(_, due)| due));
                    let notifier = &service.settings().notifier;
                    let outcome = notifier.send(&route, tenant.as_str(), &joined, now).await;
                    Done::Notified(route, all, outcome)
                });
            }
        }
    }

    /// Whether a message waits for further alerts that begin or end with its own.
    fn waits(&self, joining: Joining, all: &[(String, Notification)], now: i64) -> bool {
        let news = || all.iter().flat_map(|(_, due)| due.news_ms.iter().copied());
        let Some((first_ms, last_ms)) = news().min().zip(news().max()) else {
            return false;
        };
        let interval_ms = self.group.interval_ms();
        let quiet_ms = QUIET_MS_MAX.min(QUIET_INTERVALS * interval_ms);
        let may_add = |rule: &Arc<Rule>| {
            let next_ms = self.state.rules[&rule.key].next_ms(&self.group);
            if all.iter().any(|(key, _)| *key == rule.key) {
                interval_ms < QUIET_MS_MAX && rule.has_several() && next_ms <= last_ms + quiet_ms
            } else {
                joining == Joining::OfGroup && next_ms <= last_ms && now < last_ms + OTHER_RULES_MS
            }
        };
        joining != Joining::Itself
            && (last_ms..first_ms + WAIT_MS_MAX).contains(&now)
            && self.rules.iter().any(may_add)
    }

    pub(super) fn take_delivery(
        &mut self,
        key: &str,
        route: String,
        sent: &Notification,
        outcome: Outcome,
    ) {
        let has_failed = matches!(outcome, Outcome::Failed(..));
        let job = Job::Notify(key.to_owned(), route.clone());
        let is_first = self.finish(job.clone(), has_failed) <= 1;
        let Some(state) = self.state.rules.get_mut(key) else {
            return;
        };
        match outcome {
            Outcome::Sent => state.delivered(&route, sent, now_ms()),
            Outcome::SentInPart(reason) => {
                state.delivered(&route, sent, now_ms());
                state.undelivered.insert(route, reason);
            }
            Outcome::Failed(reason, pause) => {
                if let Some((_, next_ms)) = self.failures.get_mut(&job) {
                    *next_ms =
                        (now_ms() + i64::try_from(pause.as_millis()).unwrap_or(0)).max(*next_ms);
                }
                if !is_first {
                    return;
                }
                tracing::warn!(
                    destination = route,
                    reason,
                    "cannot send a notification; will retry"
                );
                state.undelivered.insert(route, reason);
            }
        }
        self.save_ms = 0;
    }

    pub(super) fn start_storing(&mut self, now: i64) {
        if !self.state.outbox.is_empty() && self.is_free(&Job::StoreTransitions, now) {
            let batch = || self.state.outbox.iter().take(OUTBOX_BATCH);
            let ids = batch()
                .map(|change| output::event_id(&self.name, change))
                .collect();
            let events =
                batch().map(|change| output::event(self.tenant.id.as_str(), &self.name, change));
            let body = serde_json::Value::from_iter(events)
                .to_string()
                .into_bytes();
            let evaluator = Arc::clone(&self.evaluator);
            self.running.insert(Job::StoreTransitions);
            self.jobs.spawn(self.writers.track_future(async move {
                Done::StoredTransitions(ids, evaluator.store("/v1/native", body).await)
            }));
        }
        if !self.points.is_empty() && self.is_free(&Job::StorePoints, now) {
            let (body, evaluator) = (self.points.clone(), Arc::clone(&self.evaluator));
            self.running.insert(Job::StorePoints);
            self.jobs.spawn(self.writers.track_future(async move {
                Done::StoredPoints(body.len(), evaluator.store(WRITE_PATH, body).await)
            }));
        }
    }

    /// Returns whether the attempt was the last.
    pub(super) fn take_storing(&mut self, job: Job, result: Result<(), Refusal>) -> bool {
        let is_final = matches!(
            result,
            Ok(()) | Err(Refusal::Invalid(_) | Refusal::TooLarge(_))
        );
        self.finish(job, !is_final);
        if let (Err(error), true) = (result, is_final) {
            tracing::error!(%error, group = self.name, "transitions or points of alerts were not stored");
        }
        is_final
    }
}
