//! The evaluations that a group's task starts and does not wait for. Each has the scope of a request.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};
use watershed_access::{Access, Refusal};
use watershed_alerts::{Activity, Group, Matches, Rule, RuleState, Sample, Silences};
use watershed_lake::storage::health;
use watershed_memory::request;
use watershed_panels::Labels;
use watershed_reports::errors::fingerprints_in;

use super::others;
use super::tenant::Tenant;
use crate::alerts::{Evaluator, SLOW_MS, may_be_late, set_first_late};

const STALL_CHECK: Duration = Duration::from_millis(500);

/// A rule to evaluate, and the hashes of the labels of its alerts.
#[derive(Clone)]
pub(super) struct Due {
    pub(super) rule: Arc<Rule>,
    known: Arc<BTreeSet<u64>>,
    needs_activity: bool,
    /// The labels of its alerts that can be fingerprints.
    fingerprints: Vec<String>,
    silences: Arc<Silences>,
}

fn hash(labels: &Labels) -> u64 {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    HASHER.hash_one(labels)
}

impl Due {
    pub(super) fn new(rule: &Arc<Rule>, state: &RuleState, silences: &Arc<Silences>) -> Self {
        let labels = state.alerts.iter().flat_map(|alert| alert.labels.values());
        Self {
            fingerprints: labels
                .filter(|value| fingerprints_in(value).eq([value.as_str()]))
                .cloned()
                .collect(),
            silences: Arc::clone(silences),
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
    let batch = Batch {
        evaluator,
        rules: &rules,
        to_ms,
    };
    let mut work = Box::pin(batch.results(tenant, group.as_ref()));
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

/// A query with a result for each of some rules.
type Query<T> =
    for<'a> fn(&'a Evaluator, &'a [&'a Rule], i64) -> BoxFuture<'a, Result<Vec<T>, Refusal>>;

const COUNT: Query<Vec<Sample>> = |own, rules, ms| Box::pin(own.count(rules, ms));
const ACTIVITIES: Query<Option<Activity>> = |own, rules, ms| Box::pin(own.activities(rules, ms));
const FIRST_LATE: Query<Option<i64>> = |own, rules, ms| Box::pin(own.first_late_ms(rules, ms));

/// Rules that share their scans, and the end of their window.
struct Batch<'a> {
    evaluator: &'a Arc<Evaluator>,
    rules: &'a [Due],
    to_ms: i64,
}

impl Batch<'_> {
    /// Runs a query for the rules at these places.
    async fn run<T: Send + 'static>(
        &self,
        query: Query<T>,
        places: &[usize],
    ) -> Result<Vec<T>, Refusal> {
        let rules = Vec::from_iter(places.iter().map(|at| Arc::clone(&self.rules[*at].rule)));
        let (own, to_ms) = (Arc::clone(self.evaluator), self.to_ms);
        let work = Box::pin(async move {
            let rules = Vec::from_iter(rules.iter().map(|rule| &**rule));
            query(&own, &rules, to_ms).await
        });
        let done = self.evaluator.service.scoped(Access::Query, work);
        done.await.flatten()
    }

    /// The result of each chosen rule by its place. Only the rule that is at fault may fail.
    async fn share<T: Send + 'static>(
        &self,
        query: Query<T>,
        mut is_chosen: impl FnMut(usize, &Due) -> bool,
    ) -> BTreeMap<usize, Result<T, Refusal>> {
        let places = (0..self.rules.len()).filter(|at| is_chosen(*at, &self.rules[*at]));
        let (places, mut all) = (Vec::from_iter(places), BTreeMap::new());
        if places.len() > 1 {
            match self.run(query, &places).await {
                Ok(found) => return places.into_iter().zip(found.into_iter().map(Ok)).collect(),
                Err(refusal @ Refusal::Unavailable(_)) => {
                    return (places.into_iter().map(|at| (at, Err(refusal.clone())))).collect();
                }
                Err(_) => {}
            }
        }
        for at in places {
            let found = self.run(query, &[at]).await;
            all.insert(at, found.map(|mut found| found.remove(0)));
        }
        all
    }

    /// The samples of each rule, or none if each must find its own.
    async fn counted(
        &self,
        tenant: &Tenant,
        group: Option<&Group>,
    ) -> Result<Vec<Vec<Sample>>, Refusal> {
        let (service, all) = (&self.evaluator.service, 0..self.rules.len());
        let rules = Vec::from_iter(self.rules.iter().map(|due| &*due.rule));
        if let Some(group) = group
            && let Some(found) = others::ask(service, &tenant.id, group, &rules, self.to_ms).await
        {
            return Ok(found);
        }
        if all.len() == 1 {
            return Ok(Vec::new());
        }
        match self.run(COUNT, &Vec::from_iter(all)).await {
            Err(refusal @ Refusal::Unavailable(_)) => Err(refusal),
            found => Ok(found.unwrap_or_default()),
        }
    }

    async fn results(
        &self,
        tenant: &Tenant,
        group: Option<&Group>,
    ) -> Vec<Result<Matches, Refusal>> {
        // It is first, so that an event between the two queries is not taken for a recovery.
        let mut activities = self.share(ACTIVITIES, |_, due| due.needs_activity).await;
        let mut counted = match self.counted(tenant, group).await {
            Ok(counted) => counted.into_iter(),
            Err(refusal) => return vec![Err(refusal); self.rules.len()],
        };
        let mut all = Vec::new();
        for due in self.rules {
            let own = Arc::clone(self.evaluator);
            let work = Box::pin(matches(own, due.clone(), counted.next(), self.to_ms));
            let done = self.evaluator.service.scoped(Access::Query, work);
            all.push(done.await.flatten());
        }
        let begins = |at: usize, due: &Due| {
            (all[at].as_mut()).is_ok_and(|matches| may_be_late(&due.rule, matches))
        };
        let mut late = self.share(FIRST_LATE, begins).await;
        let is_first = |at: usize, due: &Due| {
            !due.needs_activity && all[at].as_ref().is_ok_and(Matches::needs_activity)
        };
        activities.extend(self.share(ACTIVITIES, is_first).await);
        let complete = |(at, matches): (usize, Result<Matches, Refusal>)| {
            let (mut matches, activity) = (matches?, activities.remove(&at).transpose()?.flatten());
            match late.remove(&at).transpose() {
                Ok(first_ms) => set_first_late(&mut matches, first_ms.flatten()),
                Err(refusal) => matches = without_examples(matches, &refusal),
            }
            if activity.is_none() && matches.needs_activity() {
                let blind = "it has too many senders to tell missing data from a recovery";
                matches = matches.warned(&[blind.to_owned()]);
            }
            Ok(matches.with_activity(activity))
        };
        all.into_iter().enumerate().map(complete).collect()
    }
}

/// An alert without examples is better than none.
fn without_examples(matches: Matches, refusal: &Refusal) -> Matches {
    matches.warned(&[format!("its examples are missing: {refusal}")])
}

async fn matches(
    evaluator: Arc<Evaluator>,
    Due {
        rule,
        known,
        fingerprints,
        silences,
        ..
    }: Due,
    counted: Option<Vec<Sample>>,
    to_ms: i64,
) -> Result<Matches, Refusal> {
    let (samples, warnings) = match counted {
        Some(samples) => (samples, Vec::new()),
        None => Box::pin(evaluator.samples(&rule, to_ms)).await?,
    };
    if rule.is_recording() {
        Box::pin(evaluator.record(&rule, samples, to_ms)).await?;
        return Ok(Matches::default().warned(&warnings));
    }
    let texts = Vec::from_iter(
        silences
            .matchers()
            .chain(fingerprints.iter().map(String::as_str)),
    );
    let samples = Box::pin(evaluator.named(&rule, samples, &texts, to_ms)).await?;
    let is_known = |labels: &Labels| known.contains(&hash(labels));
    let mut matches = request::compute(|| evaluator.matches(&rule, samples, is_known, to_ms))?;
    if let Err(refusal) = Box::pin(evaluator.add_lines(&rule, &mut matches, to_ms)).await {
        matches = without_examples(matches, &refusal);
    }
    Ok(matches.warned(&warnings))
}
