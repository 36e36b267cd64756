//! Sends a group's notifications, and stores its transitions and points.

use std::sync::Arc;

use watershed_access::Refusal;
use watershed_alerts::Notification;
use watershed_notify::Outcome;

use super::{Done, Job, Runner};
use crate::alerts::{WRITE_PATH, now_ms};
use crate::ruler::output;

const OUTBOX_BATCH: usize = 200;

impl Runner {
    pub(super) fn start_notifications(&mut self, now: i64) {
        for (key, state) in &self.state.rules {
            let notifier = &self.evaluator.service.settings().notifier;
            for route in notifier.routes(self.tenant.id.as_str(), &state.notify) {
                let job = Job::Notify(key.clone(), route.name.clone());
                let due = self
                    .is_free(&job, now)
                    .then(|| state.due(&route, &self.silences, now));
                let Some(due) = due.flatten() else {
                    continue;
                };
                let (service, tenant, key) =
                    (self.service().clone(), self.tenant.id.clone(), key.clone());
                self.running.insert(job);
                self.jobs.spawn(async move {
                    let notifier = &service.settings().notifier;
                    let outcome = notifier.send(&route.name, tenant.as_str(), &due, now).await;
                    Done::Notified(key, route.name, due, outcome)
                });
            }
        }
    }

    pub(super) fn take_delivery(
        &mut self,
        key: &str,
        route: String,
        sent: &Notification,
        outcome: Outcome,
    ) {
        let has_failed = matches!(outcome, Outcome::Failed(..));
        let label = if outcome == Outcome::Sent {
            "sent"
        } else {
            "failed"
        };
        metrics::counter!("watershed_notifications_total", "result" => label).increment(1);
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
