//! The task of one group. Each rule has its own position in time, so a slow one holds up no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinSet;
use watershed_access::Refusal;
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::{Group, GroupState, Notification, Phase, Rule, RuleState, Silences};
use watershed_schema::TenantId;
use watershed_schema::limits::OBJECT_VALUE_BYTES_MAX;

use super::jobs::{self, Evaluated};
use super::{Lanes, Signals};
use crate::Service;
use crate::alerts::{BATCH_MAX, CHECKPOINT_MS, Evaluator, SLOW_MS, now_ms};
use crate::objects::{RULE_STATE, RULES, SILENCE};

/// Evaluations are made up for, and resolved alerts are kept for a destination, up to this age.
const AGE_MS_MAX: i64 = 86_400_000;
/// Attempts of an evaluation that exceeds a limit, which may be due to other load.
const ATTEMPTS: u32 = 3;
const BACKOFF_MS: [i64; 6] = [500, 1_000, 2_000, 5_000, 15_000, 60_000];
/// With this many transitions that are not stored, evaluations wait.
const OUTBOX_MAX: usize = 2_000;
const OUTBOX_BATCH: usize = 200;
/// The interval at which repetitions and the ends of silences are noticed.
const RECHECK_MS: i64 = 1_000;
/// A checkpoint waits this long for the group's other rules.
const SETTLE_MS: i64 = 2_000;

/// A job, of which one attempt runs at a time. Texts are the key of a rule and the name of a route.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Evaluate(String),
    Notify(String, String),
    Store,
}

enum Done {
    Evaluated(i64, Vec<Evaluated>),
    Notified(String, String, Notification, Result<(), String>),
    Stored(usize, Result<(), Refusal>),
}

struct Runner {
    evaluator: Arc<Evaluator>,
    tenant: TenantId,
    name: String,
    lanes: Arc<Lanes>,
    /// Without rules once the group is deleted.
    group: Group,
    rules: Vec<Arc<Rule>>,
    group_version: Option<u64>,
    silences: Silences,
    state: GroupState,
    state_version: u64,
    saved_ms: i64,
    /// The time by which the state must be stored.
    save_ms: i64,
    jobs: JoinSet<Done>,
    running: BTreeSet<Job>,
    /// The failures of a job in a row, and the time of its next attempt.
    failures: BTreeMap<Job, (u32, i64)>,
}

/// Ends when the group is gone, or its state cannot be stored. It then starts again from the stored one.
pub(super) async fn run(
    service: Service,
    tenant: TenantId,
    name: String,
    lanes: Arc<Lanes>,
    signals: Arc<Signals>,
) {
    let mut runner = Runner {
        evaluator: Arc::new(Evaluator::new(&service, tenant.clone())),
        tenant,
        name,
        lanes,
        group: Group::default(),
        rules: Vec::new(),
        group_version: None,
        silences: Silences::default(),
        state: GroupState::default(),
        state_version: 0,
        saved_ms: 0,
        save_ms: i64::MAX,
        jobs: JoinSet::new(),
        running: BTreeSet::new(),
        failures: BTreeMap::new(),
    };
    if let Err(error) = Box::pin(runner.run(&signals)).await {
        runner.jobs.abort_all();
        let (tenant, group) = (runner.tenant.as_str(), &runner.name);
        if let ObjectError::Full(_) | ObjectError::Invalid(_) = error {
            tracing::warn!(%error, tenant, group, "cannot store the state of alert rules");
            tokio::time::sleep(Duration::from_millis(CHECKPOINT_MS.unsigned_abs())).await;
        }
        tracing::debug!(%error, tenant, group, "alert rules start again from their stored state");
    }
}

impl Runner {
    fn service(&self) -> &Service {
        &self.evaluator.service
    }

    async fn run(&mut self, signals: &Signals) -> Result<(), ObjectError> {
        let (objects, tenant, name) = (
            self.service().parts.node.objects().clone(),
            self.tenant.clone(),
            self.name.clone(),
        );
        let key = ObjectKey::new(&tenant, RULE_STATE, &name)?;
        match objects.get(key).await {
            Err(ObjectError::NotFound { .. }) => {}
            found => {
                let found = found?;
                self.state = GroupState::decode(&found.value)
                    .map_err(|error| ObjectError::Invalid(error.to_string()))?;
                (self.state_version, self.saved_ms) = (found.version, found.updated_at_ms);
            }
        }
        self.read_inputs()?;
        loop {
            self.tidy();
            let states = self.rules.iter().map(|rule| &self.state.rules[&rule.key]);
            let due_ms = states.map(|state| self.group.next_ms(state.done_ms)).min();
            signals.due_ms.store(due_ms.unwrap_or(i64::MAX), Relaxed);
            let is_empty = self.group_version == Some(0) && self.state == GroupState::default();
            // A new group's state is reserved just before its rules are stored.
            if is_empty && now_ms() > self.saved_ms + CHECKPOINT_MS {
                return objects.delete(key, self.state_version).await;
            }
            if self.save_ms <= now_ms() {
                let too_large = || ObjectError::Invalid("the state is too large".to_owned());
                let value = self
                    .state
                    .encode(OBJECT_VALUE_BYTES_MAX)
                    .ok_or_else(too_large)?;
                self.state_version = objects.put(key, self.state_version, value.into()).await?;
                (self.saved_ms, self.save_ms) = (now_ms(), i64::MAX);
            }
            let now = now_ms();
            let has_alerts = self
                .state
                .rules
                .values()
                .any(|rule| !(rule.alerts.is_empty() && rule.resolved.is_empty()));
            let recheck_ms = if has_alerts || is_empty {
                now + RECHECK_MS
            } else {
                i64::MAX
            };
            self.start_notifications(now);
            self.start_storing(now);
            let retries = self
                .failures
                .values()
                .map(|(_, ms)| *ms)
                .filter(|ms| *ms > now);
            let next_ms = retries
                .fold(self.save_ms.min(recheck_ms), i64::min)
                .min(self.start_evaluations(now));
            let pause =
                Duration::from_millis((next_ms - now).clamp(0, CHECKPOINT_MS).unsigned_abs());
            tokio::select! {
                Some(first) = self.jobs.join_next() => {
                    let rest = Vec::from_iter(std::iter::from_fn(|| self.jobs.try_join_next()));
                    for done in [first].into_iter().chain(rest) {
                        self.take(done.map_err(|error| ObjectError::Invalid(error.to_string()))?);
                    }
                }
                () = signals.wake.notified() => self.read_inputs()?,
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    fn read_inputs(&mut self) -> Result<(), ObjectError> {
        let view = self.service().parts.node.cluster();
        self.silences = view
            .objects
            .list(&self.tenant, SILENCE)
            .map(|one| &one.value[..])
            .collect();
        let stored = view.objects.get(&self.tenant, RULES, &self.name);
        let version = Some(stored.map_or(0, |one| one.version));
        if std::mem::replace(&mut self.group_version, version) == version {
            return Ok(());
        }
        let read = |value| {
            watershed_panels::read::<Group>(value).and_then(|group| Ok((group.compile()?, group)))
        };
        let read = stored.map(|one| read(&one.value)).transpose();
        let (rules, group) = read
            .map_err(|error| ObjectError::Invalid(error.0))?
            .unwrap_or_default();
        let (before, since_ms) = (
            self.state.clone(),
            stored.map_or(0, |one| one.updated_at_ms),
        );
        for rule in &rules {
            let state = self
                .state
                .rules
                .entry(rule.key.clone())
                .or_insert_with(|| RuleState::new(rule, since_ms));
            state.notify.clone_from(&rule.notify);
        }
        for state in self
            .state
            .rules
            .values_mut()
            .filter(|state| rules.iter().all(|rule| rule.key != state.key))
        {
            self.state.outbox.extend(state.retire(now_ms()));
        }
        (self.group, self.rules) = (group, rules.into_iter().map(Arc::new).collect());
        if self.state != before {
            self.save_ms = 0;
        }
        Ok(())
    }

    /// Drops what no destination needs, and what is too old to be made up for.
    fn tidy(&mut self) {
        let (now, notifier) = (now_ms(), &self.evaluator.service.parts.notifier);
        let (waiting, GroupState { rules, outbox }) = (self.state.outbox.len(), &mut self.state);
        rules.retain(|key, state| {
            state.forget(
                &notifier.routes(self.tenant.as_str(), &state.notify),
                &self.silences,
                now,
            );
            outbox.extend(state.give_up(now, AGE_MS_MAX));
            let exists = self.rules.iter().any(|rule| rule.key == *key);
            if exists
                && self.group.next_ms(state.done_ms) < now - AGE_MS_MAX - self.group.interval_ms()
            {
                let reason =
                    "evaluations that were more than a day late were not made up for".to_owned();
                outbox.push(state.note(Phase::Skipped, now, reason));
                state.done_ms = now - AGE_MS_MAX / 2;
            }
            exists || !state.resolved.is_empty()
        });
        self.failures.retain(|job, _| match job {
            Job::Evaluate(key) => rules.contains_key(key),
            Job::Notify(key, route) => rules
                .get(key)
                .is_some_and(|state| state.undelivered.contains_key(route)),
            Job::Store => true,
        });
        if outbox.len() > waiting {
            self.save_ms = 0;
        }
    }

    fn is_free(&self, job: &Job, now: i64) -> bool {
        !self.running.contains(job) && self.failures.get(job).is_none_or(|(_, ms)| *ms <= now)
    }

    /// Ends an attempt, and returns the failures in a row.
    fn finish(&mut self, job: Job, has_failed: bool) -> u32 {
        self.running.remove(&job);
        let before = self.failures.remove(&job).map_or(0, |(count, _)| count);
        // Only destinations are spared for long.
        let last = if matches!(job, Job::Notify(..)) {
            BACKOFF_MS.len() - 1
        } else {
            2
        };
        if has_failed {
            self.failures.insert(
                job,
                (before + 1, now_ms() + BACKOFF_MS[last.min(before as usize)]),
            );
        }
        before + u32::from(has_failed)
    }

    /// Returns the time of the next evaluation that is not due yet.
    fn start_evaluations(&mut self, now: i64) -> i64 {
        let (mut next_ms, mut recorded_ms) = (i64::MAX, i64::MAX);
        let mut batches = Vec::<(i64, bool, Vec<Arc<Rule>>)>::new();
        for rule in self
            .rules
            .iter()
            .filter(|_| self.state.outbox.len() < OUTBOX_MAX)
        {
            let state = &self.state.rules[&rule.key];
            let (at_ms, is_slow) = (
                self.group.next_ms(state.done_ms),
                state.took_ms > Some(SLOW_MS),
            );
            // As in Prometheus, PromQL sees what the rules before it have recorded.
            let waits = at_ms > recorded_ms && !rule.query.promql.is_empty();
            if rule.is_recording() {
                recorded_ms = recorded_ms.min(state.done_ms);
            }
            if at_ms > now {
                next_ms = next_ms.min(at_ms);
            } else if !waits && self.is_free(&Job::Evaluate(rule.key.clone()), now) {
                let is_healthy = |rule: &Rule| {
                    Evaluator::counts(rule) && self.state.rules[&rule.key].error.is_empty()
                };
                let fits = |(ms, slow, rules): &&mut (i64, bool, Vec<Arc<Rule>>)| {
                    (*ms, *slow, rules[0].window_ms, &rules[0].query.by)
                        == (at_ms, is_slow, rule.window_ms, &rule.query.by)
                        && rules.len() < BATCH_MAX
                        && is_healthy(rule)
                        && is_healthy(&rules[0])
                };
                match batches.iter_mut().find(fits) {
                    Some((.., rules)) => rules.push(Arc::clone(rule)),
                    None => batches.push((at_ms, is_slow, vec![Arc::clone(rule)])),
                }
            }
        }
        for (at_ms, is_slow, rules) in batches {
            self.running
                .extend(rules.iter().map(|rule| Job::Evaluate(rule.key.clone())));
            let (evaluator, lanes, to_ms) = (
                Arc::clone(&self.evaluator),
                Arc::clone(&self.lanes),
                at_ms - self.group.query_offset.0,
            );
            self.jobs.spawn(async move {
                Done::Evaluated(
                    at_ms,
                    jobs::evaluate(&evaluator, &lanes, rules, to_ms, is_slow).await,
                )
            });
        }
        next_ms
    }

    fn start_notifications(&mut self, now: i64) {
        for (key, state) in &self.state.rules {
            for route in self
                .service()
                .parts
                .notifier
                .routes(self.tenant.as_str(), &state.notify)
            {
                let job = Job::Notify(key.clone(), route.name.clone());
                let Some(due) = self
                    .is_free(&job, now)
                    .then(|| state.due(&route, &self.silences, now))
                    .flatten()
                else {
                    continue;
                };
                let (service, tenant, key) =
                    (self.service().clone(), self.tenant.clone(), key.clone());
                self.running.insert(job);
                self.jobs.spawn(async move {
                    let result = service
                        .parts
                        .notifier
                        .send(&route.name, tenant.as_str(), &due, now)
                        .await;
                    Done::Notified(key, route.name, due, result)
                });
            }
        }
    }

    fn start_storing(&mut self, now: i64) {
        if self.state.outbox.is_empty() || !self.is_free(&Job::Store, now) {
            return;
        }
        let events = Vec::from_iter(
            self.state
                .outbox
                .iter()
                .take(OUTBOX_BATCH)
                .map(|change| jobs::event(self.tenant.as_str(), &self.name, change)),
        );
        let (count, evaluator) = (events.len(), Arc::clone(&self.evaluator));
        let body = serde_json::Value::from(events).to_string().into_bytes();
        self.running.insert(Job::Store);
        self.jobs
            .spawn(async move { Done::Stored(count, evaluator.store("/v1/native", body).await) });
    }

    fn take(&mut self, done: Done) {
        match done {
            Done::Evaluated(at_ms, all) => all
                .into_iter()
                .for_each(|one| self.take_evaluation(at_ms, one)),
            Done::Notified(key, route, sent, result) => {
                let label = if result.is_ok() { "sent" } else { "failed" };
                metrics::counter!("watershed_notifications_total", "result" => label).increment(1);
                let is_first =
                    self.finish(Job::Notify(key.clone(), route.clone()), result.is_err()) <= 1;
                match (self.state.rules.get_mut(&key), result) {
                    (Some(state), Ok(())) => state.delivered(&route, &sent, now_ms()),
                    (Some(state), Err(reason)) if is_first => {
                        tracing::warn!(
                            destination = route,
                            reason,
                            "cannot send a notification; will retry"
                        );
                        state.undelivered.insert(route, reason);
                    }
                    _ => return,
                }
                self.save_ms = 0;
            }
            Done::Stored(count, result) => {
                let is_final = matches!(
                    result,
                    Ok(()) | Err(Refusal::Invalid(_) | Refusal::TooLarge(_))
                );
                self.finish(Job::Store, !is_final);
                if let (Err(error), true) = (result, is_final) {
                    tracing::error!(%error, group = self.name, "transitions of alerts were not stored");
                }
                if is_final {
                    self.state.outbox.drain(..count);
                    self.save_ms = 0;
                }
            }
        }
    }

    fn take_evaluation(&mut self, at_ms: i64, (rule, result, took_ms): Evaluated) {
        let job = Job::Evaluate(rule.key.clone());
        let attempts = 1 + self.failures.get(&job).map_or(0, |(count, _)| *count);
        let repeats = match &result {
            Err(Refusal::Unavailable(_) | Refusal::Limited { .. } | Refusal::Aborted(_)) => true,
            Ok(_) | Err(Refusal::Invalid(_) | Refusal::Precondition(_) | Refusal::TooLarge(_)) => {
                false
            }
            Err(_) => attempts < ATTEMPTS,
        };
        self.finish(job, repeats);
        let is_current = self.rules.iter().any(|current| Arc::ptr_eq(current, &rule));
        let Some(state) = self.state.rules.get_mut(&rule.key).filter(|_| is_current) else {
            return;
        };
        let (result, before) = (result.map_err(|refusal| refusal.to_string()), state.clone());
        let label = if result.is_ok() { "ok" } else { "failed" };
        metrics::counter!("watershed_rule_evaluations_total", "result" => label).increment(1);
        let mut is_news = before.took_ms.is_none();
        if repeats {
            (state.waiting, state.took_ms) = (
                result.err().unwrap_or_default(),
                before.took_ms.map(|_| took_ms),
            );
            is_news = before.waiting.is_empty();
        } else {
            let (changes, waiting) = (state.step(&rule, at_ms, result), self.state.outbox.len());
            state.took_ms = Some(took_ms);
            is_news |= !changes.is_empty();
            let has_grown = state.alerts.iter().any(|alert| alert.active_ms == at_ms);
            self.state.outbox.extend(changes);
            // Half of the space is left for the transitions that end these alerts.
            if has_grown && self.state.encode(OBJECT_VALUE_BYTES_MAX / 2).is_none() {
                let mut state = RuleState {
                    took_ms: Some(took_ms),
                    ..before
                };
                let reason = format!(
                    "the alerts of this group take more than {} KiB, compressed",
                    OBJECT_VALUE_BYTES_MAX >> 11
                );
                self.state.outbox.truncate(waiting);
                self.state
                    .outbox
                    .extend(state.step(&rule, at_ms, Err(reason)));
                self.state.rules.insert(rule.key.clone(), state);
            }
        }
        let checkpoint_ms = (self.saved_ms + CHECKPOINT_MS).max(now_ms() + SETTLE_MS);
        self.save_ms = self.save_ms.min(if is_news { 0 } else { checkpoint_ms });
    }
}
