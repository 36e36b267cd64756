//! Starts a group's evaluations and takes their results. Each rule has its own position in time, so
//! a slow one holds up no other.

use std::sync::Arc;

use watershed_access::Refusal;
use watershed_alerts::{Rule, RuleError};

use super::{Done, Job, Runner};
use crate::alerts::{BATCH_MAX, CHECKPOINT_MS, Evaluator, SLOW_MS, now_ms};
use crate::ruler::jobs::{self, Due, Evaluated};
use crate::ruler::output;

/// Attempts of an evaluation that exceeds a limit for the first time, which may be due to other load.
const ATTEMPTS: u32 = 3;
/// With this many transitions that are not stored, evaluations wait.
const OUTBOX_MAX: usize = 2_000;
/// With this many bytes of points that are not stored, further ones are dropped.
const POINT_BYTES_MAX: usize = 2 << 20;
/// A checkpoint waits this long for the group's other rules.
const SETTLE_MS: i64 = 2_000;
/// The longest time after a start in which senders are not missed.
const RETURN_MS_MAX: i64 = 300_000;

impl Runner {
    /// Returns the time of the next evaluation that is not due yet.
    pub(super) fn start_evaluations(&mut self, now: i64) -> i64 {
        let (mut next_ms, mut unrecorded_ms) = (i64::MAX, i64::MAX);
        let mut batches = Vec::<(i64, bool, Vec<Due>)>::new();
        for rule in (self.rules.iter()).filter(|_| self.state.outbox.len() < OUTBOX_MAX) {
            let state = &self.state.rules[&rule.key];
            let (at_ms, is_slow) = (state.next_ms(&self.group), state.took_ms > Some(SLOW_MS));
            // As in Prometheus, PromQL sees what the rules before it have recorded.
            let waits = at_ms >= unrecorded_ms && !rule.query.promql.is_empty();
            if rule.is_recording() {
                unrecorded_ms = unrecorded_ms.min(at_ms);
            }
            if at_ms > now {
                next_ms = next_ms.min(at_ms);
            } else if !waits && self.is_free(&Job::Evaluate(rule.key.clone()), now) {
                let is_healthy = |rule: &Rule| {
                    Evaluator::counts(rule) && self.state.rules[&rule.key].error.is_empty()
                };
                let fits = |(ms, slow, all): &&mut (i64, bool, Vec<Due>)| {
                    let first = &all[0].rule;
                    (*ms, *slow, first.window_ms, &first.query.by)
                        == (at_ms, is_slow, rule.window_ms, &rule.query.by)
                        && all.len() < BATCH_MAX
                        && is_healthy(rule)
                        && is_healthy(first)
                };
                match batches.iter_mut().find(fits) {
                    Some((.., all)) => all.push(Due::new(rule, state, &self.silences)),
                    None => {
                        batches.push((at_ms, is_slow, vec![Due::new(rule, state, &self.silences)]));
                    }
                }
            }
        }
        for (at_ms, is_slow, all) in batches {
            (self.running).extend(all.iter().map(|due| Job::Evaluate(due.rule.key.clone())));
            let (evaluator, tenant) = (Arc::clone(&self.evaluator), Arc::clone(&self.tenant));
            let to_ms = at_ms - self.group.query_offset.0;
            // A rule that fails or is slow would run on both nodes.
            let is_quick = !is_slow && self.state.rules[&all[0].rule.key].error.is_empty();
            let group = is_quick.then(|| self.group.clone());
            let records = all.iter().any(|due| due.rule.is_recording());
            let writer = records.then(|| self.writers.token());
            self.jobs.spawn(async move {
                let _writer = writer;
                Done::Evaluated(
                    at_ms,
                    jobs::evaluate(&evaluator, &tenant, all, group, to_ms, is_slow).await,
                )
            });
        }
        next_ms
    }

    /// Whether an evaluation may lack events because this node was down, and senders have not yet returned.
    fn was_down(&self, rule: &Rule, at_ms: i64) -> bool {
        let uptime_ms = i64::try_from(self.tenant.node_started.elapsed().as_millis());
        let started_ms = now_ms() - uptime_ms.unwrap_or(0);
        self.edited_ms < started_ms && at_ms < started_ms + (rule.window_ms / 2).min(RETURN_MS_MAX)
    }

    pub(super) fn take_evaluation(&mut self, at_ms: i64, (rule, mut result, took_ms): Evaluated) {
        if let (Ok(matches), true) = (
            &mut result,
            rule.is_of_lack() && self.was_down(&rule, at_ms),
        ) {
            matches.drop_new();
        }
        let job = Job::Evaluate(rule.key.clone());
        let attempts = 1 + self.failures.get(&job).map_or(0, |(count, _)| *count);
        let has_exceeded =
            (self.state.rules.get(&rule.key)).is_some_and(|state| state.excesses > 0);
        let repeats = match &result {
            Err(Refusal::Unavailable(_) | Refusal::Limited { .. } | Refusal::Aborted(_)) => true,
            Ok(_)
            | Err(
                Refusal::Invalid(_)
                | Refusal::Precondition(_)
                | Refusal::Excessive(_)
                | Refusal::TooLarge(_),
            ) => false,
            Err(_) => attempts < ATTEMPTS && !has_exceeded,
        };
        self.finish(job, repeats);
        let is_current = self.rules.iter().any(|current| Arc::ptr_eq(current, &rule));
        let Some(state) = self.state.rules.get_mut(&rule.key).filter(|_| is_current) else {
            return;
        };
        let label = if result.is_ok() { "ok" } else { "failed" };
        metrics::counter!("watershed_rule_evaluations_total", "result" => label).increment(1);
        let result = result.map_err(|refusal| RuleError {
            reason: refusal.to_string(),
            is_excess: !matches!(refusal, Refusal::Invalid(_)),
        });
        let is_news = match result {
            Err(error) if repeats => {
                state.took_ms = state.took_ms.map(|_| took_ms);
                let is_first = state.waiting.is_empty();
                state.wait(error.reason);
                is_first
            }
            result => {
                let is_first = state.took_ms.replace(took_ms).is_none();
                let before = result.is_ok().then(|| output::series(&self.name, state));
                let has_changed =
                    self.state
                        .step(&rule, at_ms, result, self.state_memory.bytes_max());
                if let Some(before) = before {
                    let current = output::series(&self.name, &self.state.rules[&rule.key]);
                    if self.points.len() < POINT_BYTES_MAX {
                        let to_ms = at_ms - self.group.query_offset.0;
                        output::put_series(&mut self.points, &before, &current, to_ms);
                    } else {
                        metrics::counter!("watershed_alert_points_dropped_total")
                            .increment(current.len() as u64);
                    }
                }
                is_first || has_changed
            }
        };
        let checkpoint_ms = (self.saved_ms + CHECKPOINT_MS).max(now_ms() + SETTLE_MS);
        self.save_ms = self.save_ms.min(if is_news { 0 } else { checkpoint_ms });
    }
}
