//! The work that a group's task starts and does not wait for: evaluations, and the storing of transitions.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use watershed_access::Refusal;
use watershed_alerts::{EVENT_NAME, Phase, Rule, Sample, Transition};
use watershed_lake::storage::health;
use watershed_panels::rfc3339;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::Lanes;
use crate::alerts::{Evaluator, SLOW_MS};

/// Labels that name a person, and the columns by which a deletion finds their transitions.
const PERSON_LABELS: [(&str, &str); 3] = [
    ("person_id", "actor_id"),
    ("actor_id", "actor_id"),
    ("anonymous_id", "anonymous_id"),
];

const STALL_CHECK: Duration = Duration::from_millis(500);

/// The result of one rule, and the milliseconds that its query took.
pub(super) type Evaluated = (Arc<Rule>, Result<Vec<Sample>, Refusal>, i64);

/// Evaluates one rule, or several that count searches. A rule that turns out to be slow gives up its
/// place in the fast lane while it runs.
pub(super) async fn evaluate(
    evaluator: &Evaluator,
    lanes: &Lanes,
    rules: Vec<Arc<Rule>>,
    to_ms: i64,
    is_slow: bool,
) -> Vec<Evaluated> {
    let permit = if is_slow { &lanes.slow } else { &lanes.fast }
        .acquire()
        .await;
    let began = Instant::now();
    let mut work = Box::pin(results(evaluator, &rules, to_ms));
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
    (rules.iter().cloned().zip(results))
        .map(|(rule, result)| (rule, result, took_ms))
        .collect()
}

async fn results(
    evaluator: &Evaluator,
    rules: &[Arc<Rule>],
    to_ms: i64,
) -> Vec<Result<Vec<Sample>, Refusal>> {
    if rules.len() > 1 {
        match evaluator
            .count(&Vec::from_iter(rules.iter().map(Arc::as_ref)), to_ms)
            .await
        {
            Ok(all) => return all.into_iter().map(Ok).collect(),
            Err(refusal @ Refusal::Unavailable(_)) => return vec![Err(refusal); rules.len()],
            // Only the rule that is at fault may fail.
            Err(_) => {}
        }
    }
    let mut all = Vec::new();
    for rule in rules {
        all.push(match evaluator.samples(rule, to_ms).await {
            Ok(samples) if rule.is_recording() => evaluator
                .record(rule, &samples, to_ms)
                .await
                .map(|()| Vec::new()),
            result => result,
        });
    }
    all
}

/// A transition as a native event. Its id makes a repetition harmless.
pub(super) fn event(tenant: &str, group: &str, change: &Transition) -> Value {
    let (state, labels) = (
        change.phase.as_str(),
        change.alert.as_ref().map(|alert| &alert.labels),
    );
    let identity = json!([group, change.rule_key, state, change.at_ms, labels]).to_string();
    let mut event = json!({
        "id": format!("{:032x}", xxh3_128(identity.as_bytes())),
        "event_type": "log",
        "event_name": EVENT_NAME,
        "timestamp": rfc3339(change.at_ms),
        "service_name": "watershed",
        "log_level": "info",
        "log_message": format!("{}: {state}", change.rule),
        "attributes": { "group": group, "rule": change.rule, "state": state },
    });
    if !change.reason.is_empty() {
        event["attributes"]["reason"] = change.reason.clone().into();
    }
    let Some(alert) = &change.alert else {
        return event;
    };
    let identity = json!([group, change.rule_key, alert.active_ms, alert.labels]).to_string();
    event["attributes"]["alert"] = format!("{:016x}", xxh3_64(identity.as_bytes())).into();
    let ids = PERSON_LABELS.map(|(label, column)| Some((column, alert.labels.get(label)?)));
    // The deletion of a person ends their alerts, and the end must not store the person again.
    if ids.iter().any(Option::is_some) && matches!(change.phase, Phase::Inactive | Phase::Resolved)
    {
        return event;
    }
    let link = alert.link(tenant, change.at_ms);
    event["labels"] = json!(alert.labels);
    event["data"] =
        json!({ "value": alert.value(), "annotations": alert.annotations, "link": link });
    for (column, id) in ids.into_iter().flatten() {
        event[column] = id.clone().into();
    }
    event
}
