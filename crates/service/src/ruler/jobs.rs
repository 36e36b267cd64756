//! The evaluations that a group's task starts and does not wait for. Each has the scope of a request.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::time::{Instant, timeout};
use watershed_access::{Access, Refusal};
use watershed_alerts::{Group, Matches, Rule, RuleState, Sample};
use watershed_lake::storage::health;
use watershed_memory::request;
use watershed_panels::Labels;

use super::others;
use super::tenant::Tenant;
use crate::alerts::{Evaluator, SLOW_MS};

const STALL_CHECK: Duration = Duration::from_millis(500);

/// A rule to evaluate, and the hashes of the labels of its alerts.
#[derive(Clone)]
pub(super) struct Due {
    pub(super) rule: Arc<Rule>,
    known: Arc<BTreeSet<u64>>,
    needs_activity: bool,
}

fn hash(labels: &Labels) -> u64 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one(labels)
}

impl Due {
    pub(super) fn new(rule: &Arc<Rule>, state: &RuleState) -> Self {
        Self {
            rule: Arc::clone(rule),
            needs_activity: state.needs_activity(),
            known: Arc::new(
                state
                    .alerts
                    .iter()
                    .map(|alert| hash(&alert.labels))
                    .collect(),
            ),
        }
    }
}

/// The result of one rule, and the milliseconds that its query took.
pub(super) type Evaluated = (Arc<Rule>, Result<Matches, Refusal>, i64);

/// Evaluates one rule, or several that count searches. A rule that turns out to be slow gives up its
/// place in the fast lane while it runs. With their `group`, another node may run the query.
pub(super) async fn evaluate(
    evaluator: &Arc<Evaluator>,
    tenant: &Tenant,
    rules: Vec<Due>,
    group: Option<Group>,
    to_ms: i64,
    is_slow: bool,
) -> Vec<Evaluated> {
    let permit = if is_slow {
        &tenant.slow_lane
    } else {
        &tenant.fast_lane
    }
    .acquire()
    .await;
    let began = Instant::now();
    let mut work = Box::pin(async {
        let mut found = None;
        if let Some(group) = &group {
            let all = Vec::from_iter(rules.iter().map(|due| &*due.rule));
            found = others::ask(&evaluator.service, &tenant.id, group, &all, to_ms).await;
        }
        results(evaluator, &rules, found.unwrap_or_default(), to_ms).await
    });
    let results = match timeout(Duration::from_millis(SLOW_MS.unsigned_abs() / 2), &mut work).await
    {
        Ok(results) => results,
        Err(_late) => {
            let mut kept = permit.ok().filter(|_| is_slow);
            loop {
                // A rule that waits for the lake must not hold up those that do without it.
                drop(kept.take_if(|_| health::is_stalled()));
                if let Ok(results) = timeout(STALL_CHECK, &mut work).await {
                    break results;
                }
            }
        }
    };
    let took_ms = i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX);
    metrics::histogram!("watershed_rule_evaluation_seconds").record(began.elapsed());
    (rules.iter().zip(results))
        .map(|(due, result)| (Arc::clone(&due.rule), result, took_ms))
        .collect()
}

async fn results(
    evaluator: &Arc<Evaluator>,
    rules: &[Due],
    mut counted: Vec<Vec<Sample>>,
    to_ms: i64,
) -> Vec<Result<Matches, Refusal>> {
    if counted.is_empty() && rules.len() > 1 {
        let (own, all) = (Arc::clone(evaluator), rules.to_vec());
        let count = async move {
            let rules = Vec::from_iter(all.iter().map(|due| &*due.rule));
            own.count(&rules, to_ms).await
        };
        match (evaluator
            .service
            .scoped(Access::Query, Box::pin(count))
            .await)
            .flatten()
        {
            Ok(all) => counted = all,
            Err(refusal @ Refusal::Unavailable(_)) => return vec![Err(refusal); rules.len()],
            // Only the rule that is at fault may fail.
            Err(_) => {}
        }
    }
    let (mut counted, mut all) = (counted.into_iter(), Vec::new());
    for due in rules {
        let work = Box::pin(result(
            Arc::clone(evaluator),
            due.clone(),
            counted.next(),
            to_ms,
        ));
        all.push(
            evaluator
                .service
                .scoped(Access::Query, work)
                .await
                .flatten(),
        );
    }
    all
}

async fn result(
    evaluator: Arc<Evaluator>,
    due: Due,
    counted: Option<Vec<Sample>>,
    to_ms: i64,
) -> Result<Matches, Refusal> {
    let (rule, known) = (due.rule, due.known);
    let find_activity = || Box::pin(evaluator.activity(&rule, to_ms));
    // It is first, so that an event between the two queries is not taken for a recovery.
    let mut activity = match due.needs_activity {
        true => find_activity().await?,
        false => None,
    };
    let (samples, warnings) = match counted {
        Some(samples) => (samples, Vec::new()),
        None => Box::pin(evaluator.samples(&rule, to_ms)).await?,
    };
    if rule.is_recording() {
        Box::pin(evaluator.record(&rule, samples, to_ms)).await?;
        return Ok(Matches::default().warned(&warnings));
    }
    let is_known = |labels: &Labels| known.contains(&hash(labels));
    let mut matches = request::compute(|| evaluator.matches(&rule, samples, is_known, to_ms))?;
    // An alert without examples is better than none.
    let examples = Box::pin(evaluator.add_examples(&rule, &mut matches, to_ms)).await;
    let failure = examples
        .err()
        .map(|refusal| format!("its examples are missing: {refusal}"));
    let matches = matches.warned(failure.as_slice());
    if !due.needs_activity && matches.needs_activity() {
        activity = find_activity().await?;
    }
    let is_blind = activity.is_none() && matches.needs_activity();
    let blind =
        is_blind.then(|| "it has too many senders to tell missing data from a recovery".to_owned());
    Ok(matches
        .warned(blind.as_slice())
        .warned(&warnings)
        .with_activity(activity))
}
