//! The task of one group: loads its rules, keeps its state, and starts the jobs that are due.

mod delivery;
mod evaluation;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio_util::task::TaskTracker;
use watershed_access::Refusal;
use watershed_actors::{ObjectError, ObjectKey};
use watershed_alerts::{
    Group, GroupState, Notification, Phase, Problem, Rule, RuleState, Silences,
};
use watershed_notify::Outcome;
use watershed_panels::Labels;
use watershed_schema::proto::Object;

use super::jobs::Evaluated;
use super::tasks::RuleTask;
use super::tenant::Tenant;
use super::{Signals, output};
use crate::Service;
use crate::alerts::{CHECKPOINT_MS, Evaluator, Held, now_ms};
use crate::objects::{RULE_STATE, RULES};

/// Evaluations are made up for, and resolved alerts are kept for a destination, up to this age.
const AGE_MS_MAX: i64 = 86_400_000;
const BACKOFF_MS: [i64; 6] = [500, 1_000, 2_000, 5_000, 15_000, 60_000];
/// The interval at which repetitions and the ends of silences are noticed.
const RECHECK_MS: i64 = 1_000;
/// A rule is behind if an evaluation is this late, and the task has had the second time to catch up.
const BEHIND_MS: i64 = 60_000;
const CATCH_UP_MS: i64 = 30_000;
/// The time after which rules that did not fit are loaded again.
const RELOAD_MS: i64 = 60_000;
/// The time in which a deletion that has stopped the rules becomes a stored job.
const HOLD_MS: i64 = 60_000;
/// The memory of a rule besides its texts, and of those as a multiple of their stored length.
const RULE_BYTES: usize = size_of::<Rule>() + (2 << 10);
const TEXT_FACTOR: usize = 8;

/// A job, of which one attempt runs at a time. Texts are the key of a rule and the name of a route.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Evaluate(String),
    Notify(String, String),
    StoreTransitions,
    StorePoints,
}

enum Done {
    Evaluated(i64, Vec<Evaluated>),
    /// With the route, and the key and the notification of each rule in the message.
    Notified(String, Vec<(String, Notification)>, Outcome),
    /// With the ids of their events.
    StoredTransitions(BTreeSet<u128>, Result<(), Refusal>),
    /// With the length of the request.
    StoredPoints(usize, Result<(), Refusal>),
}

struct Runner {
    evaluator: Arc<Evaluator>,
    tenant: Arc<Tenant>,
    name: String,
    started_ms: i64,
    /// Without its rules.
    group: Group,
    rules: Vec<Arc<Rule>>,
    rule_memory: Held,
    /// 0 once the group is deleted.
    group_version: Option<u64>,
    /// The time at which that version was stored.
    edited_ms: i64,
    reload_ms: i64,
    silences: Arc<Silences>,
    state: GroupState,
    state_memory: Held,
    state_version: u64,
    saved_ms: i64,
    /// The time by which the state must be stored.
    save_ms: i64,
    /// The reason why it could not be.
    unsaved: Option<String>,
    /// A request with the points of `ALERTS` that are not stored yet.
    points: Vec<u8>,
    jobs: JoinSet<Done>,
    /// The jobs that store rows.
    writers: TaskTracker,
    running: BTreeSet<Job>,
    /// The failures of a job in a row, and the time of its next attempt.
    failures: BTreeMap<Job, (u32, i64)>,
}

/// Ends when the group is gone, or when its stored state may not be its own. It then starts again from that.
pub(super) async fn run(
    service: Service,
    tenant: Arc<Tenant>,
    name: String,
    signals: Arc<Signals>,
) {
    let task = service.parts.alert_states.tasks.start(&tenant.id, &name);
    let mut runner = Runner {
        evaluator: Arc::new(Evaluator::new(&service, tenant.id.clone(), &tenant.share)),
        rule_memory: tenant.share.hold(),
        state_memory: tenant.share.hold(),
        tenant,
        name,
        started_ms: now_ms(),
        group: Group::default(),
        rules: Vec::new(),
        group_version: None,
        edited_ms: 0,
        reload_ms: i64::MAX,
        silences: Arc::default(),
        state: GroupState::default(),
        state_version: 0,
        saved_ms: 0,
        save_ms: i64::MAX,
        unsaved: None,
        points: Vec::new(),
        jobs: JoinSet::new(),
        writers: TaskTracker::new(),
        running: BTreeSet::new(),
        failures: BTreeMap::new(),
    };
    if let Err(error) = Box::pin(runner.run(&signals, &task)).await {
        let (tenant, group) = (runner.tenant.id.as_str(), &runner.name);
        tracing::debug!(%error, tenant, group, "alert rules start again from their stored state");
    }
    // A deletion that has stopped the rules waits for this task, and must find all that it has stored.
    runner.writers.close();
    runner.writers.wait().await;
}

impl Runner {
    fn service(&self) -> &Service {
        &self.evaluator.service
    }

    async fn run(&mut self, signals: &Signals, task: &RuleTask) -> Result<(), ObjectError> {
        let node = self.service().parts.node.clone();
        let (tenant, name) = (Arc::clone(&self.tenant), self.name.clone());
        let key = ObjectKey::new(&tenant.id, RULE_STATE, &name)?;
        match node.objects().get(key).await {
            Err(ObjectError::NotFound { .. }) => {}
            found => {
                let found = found?;
                task.has_read(found.version);
                tenant.compute(|| self.restore(&found)).await;
            }
        }
        let mut done = Vec::new();
        loop {
            let view = node.cluster();
            let stored = |kind| view.objects.get(&tenant.id, kind, &name);
            if stored(RULE_STATE).is_some_and(|state| state.version > self.state_version) {
                return Ok(());
            }
            self.silences = tenant.silences(&view).await;
            let update = || {
                self.load(stored(RULES));
                done.drain(..).for_each(|done| self.take(done));
                self.tidy();
                self.report(signals);
                (self.save_ms <= now_ms()).then(|| self.state.encode(now_ms()))
            };
            let encoded = tenant.compute(update).await;
            drop(view);
            // A new group's state is reserved just before its rules are stored.
            if self.is_empty() && now_ms() > self.saved_ms + CHECKPOINT_MS {
                return node.objects().delete(key, self.state_version).await;
            }
            if let Some(value) = encoded {
                let put = node.objects().put(key, self.state_version, value.into());
                self.saved(put.await)?;
            }
            let pause = tenant.compute(|| self.start_jobs()).await;
            tokio::select! {
                Some(first) = self.jobs.join_next() => {
                    let rest = std::iter::from_fn(|| self.jobs.try_join_next());
                    for joined in [first].into_iter().chain(rest) {
                        done.push(joined.expect("invariant: jobs do not panic"));
                    }
                }
                () = signals.wake.notified() => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.group_version == Some(0)
            && self.points.is_empty()
            && self.state == GroupState::default()
    }

    fn restore(&mut self, stored: &Object) {
        self.state = GroupState::decode(&stored.value).unwrap_or_else(|error| {
            tracing::error!(%error, group = self.name, "the state of alert rules is damaged");
            GroupState::default()
        });
        self.state.shrink(now_ms(), self.state_memory.bytes_max());
        self.state_memory.resize(self.state.bytes());
        (self.state_version, self.saved_ms) = (stored.version, stored.updated_at_ms);
    }

    /// Without space for the state, the group goes on from memory: a notification that a fail-over
    /// repeats is better than none.
    fn saved(&mut self, result: Result<u64, ObjectError>) -> Result<(), ObjectError> {
        match result {
            Ok(version) => {
                (self.state_version, self.unsaved) = (version, None);
                (self.saved_ms, self.save_ms) = (now_ms(), i64::MAX);
            }
            Err(error @ (ObjectError::Full(_) | ObjectError::Invalid(_))) => {
                if self.unsaved.replace(error.to_string()).is_none() {
                    let (tenant, group) = (self.tenant.id.as_str(), &self.name);
                    tracing::warn!(%error, tenant, group, "cannot store the state of alert rules");
                }
                self.save_ms = now_ms() + CHECKPOINT_MS;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Takes a new version of the group. If it cannot, the states of its rules stay as they are.
    fn load(&mut self, stored: Option<&Object>) {
        let version = Some(stored.map_or(0, |one| one.version));
        if std::mem::replace(&mut self.group_version, version) == version
            && now_ms() < self.reload_ms
        {
            return;
        }
        let before = self.state.clone();
        (self.state.error, self.reload_ms) = (String::new(), i64::MAX);
        self.edited_ms = stored.map_or(0, |one| one.updated_at_ms);
        match self.compile(stored) {
            Ok(()) => self.adjust_states(self.edited_ms),
            Err(reason) => (self.state.error, self.reload_ms) = (reason, now_ms() + RELOAD_MS),
        }
        self.evaluator
            .retain(|key| self.rules.iter().any(|rule| rule.key == key));
        if self.state != before {
            self.save_ms = 0;
        }
    }

    fn compile(&mut self, stored: Option<&Object>) -> Result<(), String> {
        self.rules.clear();
        self.rule_memory.resize(0);
        let group = stored.map(|one| watershed_documents::read::<Group>(&one.value));
        let group = group
            .transpose()
            .map_err(|error| error.0)?
            .unwrap_or_default();
        let text_bytes = TEXT_FACTOR * stored.map_or(0, |one| one.value.len());
        let reserved = self
            .rule_memory
            .try_resize(RULE_BYTES * group.rules.len() + text_bytes);
        let rules = group
            .stored_rules()
            .map(|rule| rule.map(Arc::new).map_err(|error| error.0));
        let rules = reserved.and_then(|()| rules.collect());
        self.group = Group {
            rules: Vec::new(),
            ..group
        };
        self.rules = rules?;
        Ok(())
    }

    /// Gives each rule a state, and ends the alerts of those that are gone.
    fn adjust_states(&mut self, since_ms: i64) {
        for rule in &self.rules {
            let state = self.state.rules.entry(rule.key.clone());
            let state = state.or_insert_with(|| RuleState::new(rule, since_ms));
            state.notify.clone_from(&rule.notify);
            // The edit may have mended it.
            if since_ms > state.done_ms && state.excesses > 0 {
                (state.excesses, state.done_ms) = (0, since_ms);
            }
        }
        for (key, state) in &mut self.state.rules {
            if !GroupState::is_of_problems(key) && self.rules.iter().all(|rule| rule.key != *key) {
                let (series, now) = (output::series(&self.name, state), now_ms());
                output::put_series(&mut self.points, &series, &BTreeSet::new(), now);
                self.state.outbox.extend(state.retire(now));
            }
        }
    }

    /// Drops what no destination needs, and what is too old to be made up for.
    fn tidy(&mut self) {
        let (now, settings) = (now_ms(), self.evaluator.service.settings());
        let GroupState {
            rules,
            outbox,
            error,
            held_ms,
        } = &mut self.state;
        let (waiting, current) = (
            outbox.len(),
            BTreeSet::from_iter(self.rules.iter().map(|rule| &rule.key)),
        );
        let mut was_ahead = false;
        rules.retain(|key, state| {
            was_ahead |= current.contains(key) && state.rewind(now);
            let routes = settings
                .notifier
                .routes(self.tenant.id.as_str(), &state.notify);
            state.forget(&routes, &self.silences, now);
            outbox.extend(state.give_up(now, AGE_MS_MAX));
            let exists = current.contains(key);
            if exists && state.next_ms(&self.group) < now - AGE_MS_MAX - self.group.interval_ms() {
                let reason =
                    "evaluations that were more than a day late were not made up for".to_owned();
                outbox.push(state.note(Phase::Skipped, now, reason));
                state.done_ms = now - AGE_MS_MAX / 2;
            }
            exists || !(state.alerts.is_empty() && state.resolved.is_empty() && error.is_empty())
        });
        if was_ahead {
            (*held_ms, self.saved_ms, self.save_ms) = (now.min(*held_ms), now, 0);
            self.failures.clear();
        }
        self.failures.retain(|job, _| match job {
            Job::Evaluate(key) => rules.contains_key(key),
            Job::Notify(key, route) => rules
                .get(key)
                .is_some_and(|state| state.undelivered.contains_key(route)),
            Job::StoreTransitions | Job::StorePoints => true,
        });
        if (1..now - HOLD_MS).contains(held_ms)
            && self
                .evaluator
                .service
                .parts
                .node
                .deletions(&self.tenant.id)
                .is_empty()
        {
            *held_ms = 0;
        }
        if outbox.len() > waiting {
            self.save_ms = 0;
        }
        self.state_memory
            .resize(self.state.bytes() + self.points.len());
    }

    /// Reports the rules that fail or are behind to the scheduler and to their destinations.
    fn report(&mut self, signals: &Signals) {
        let (now, mut due_ms, mut problems) = (now_ms(), i64::MAX, Vec::new());
        let mut add = |notify: &[String], mut labels: Labels, summary| {
            labels.insert("group".to_owned(), self.name.clone());
            problems.push(Problem {
                notify: notify.to_vec(),
                labels,
                summary,
            });
        };
        for rule in &self.rules {
            let state = &self.state.rules[&rule.key];
            let next_ms = state.next_ms(&self.group);
            due_ms = due_ms.min(next_ms);
            let summary = match (&*state.error, &*state.waiting) {
                ("", _) if next_ms >= now - BEHIND_MS => continue,
                ("", "") => "the rule is more than a minute behind".to_owned(),
                ("", reason) => format!("the rule is more than a minute behind: {reason}"),
                (reason, _) => format!("the rule fails: {reason}"),
            };
            let mut labels = rule.plain_labels();
            labels.insert("rule".to_owned(), rule.name.clone());
            add(&rule.notify, labels, summary);
        }
        let unloaded = Some(&self.state.error).filter(|error| !error.is_empty());
        let unloaded = unloaded.map(|reason| format!("the rules cannot be loaded: {reason}"));
        let unsaved =
            (self.unsaved.as_ref()).map(|reason| format!("the state cannot be stored: {reason}"));
        if let Some(summary) = unloaded.or(unsaved) {
            add(&self.group.notify, Labels::new(), summary);
        }
        signals.due_ms.store(due_ms, Relaxed);
        signals.unhealthy.store(problems.len(), Relaxed);
        let is_catching_up = due_ms < now - BEHIND_MS && now < self.started_ms + CATCH_UP_MS;
        if !is_catching_up && self.state.report(problems, now) {
            self.save_ms = 0;
        }
    }

    /// Returns the time for which nothing more is due.
    fn start_jobs(&mut self) -> Duration {
        let now = now_ms();
        let mut states = self.state.rules.values();
        let has_alerts = states.any(|rule| !(rule.alerts.is_empty() && rule.resolved.is_empty()));
        let mut next_ms = self.save_ms;
        if has_alerts || self.is_empty() {
            next_ms = next_ms.min(now + RECHECK_MS);
        }
        self.start_notifications(now);
        if self.state.held_ms == 0 {
            self.start_storing(now);
            next_ms = next_ms.min(self.start_evaluations(now));
        }
        let retries = self.failures.values().map(|(_, ms)| *ms);
        next_ms = retries.filter(|ms| *ms > now).fold(next_ms, i64::min);
        Duration::from_millis((next_ms - now).clamp(0, CHECKPOINT_MS).unsigned_abs())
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

    fn take(&mut self, done: Done) {
        match done {
            Done::Evaluated(at_ms, all) => all
                .into_iter()
                .for_each(|one| self.take_evaluation(at_ms, one)),
            Done::Notified(route, all, outcome) => {
                let label = if outcome == Outcome::Sent {
                    "sent"
                } else {
                    "failed"
                };
                metrics::counter!("watershed_notifications_total", "result" => label).increment(1);
                for (key, sent) in all {
                    self.take_delivery(&key, route.clone(), &sent, outcome.clone());
                }
            }
            Done::StoredTransitions(ids, result) => {
                if self.take_storing(Job::StoreTransitions, result) {
                    let is_stored =
                        |change: &_| ids.contains(&output::event_id(&self.name, change));
                    self.state.outbox.retain(|change| !is_stored(change));
                    self.save_ms = 0;
                }
            }
            Done::StoredPoints(bytes, result) => {
                if self.take_storing(Job::StorePoints, result) {
                    self.points = self.points.split_off(bytes);
                }
            }
        }
    }
}
