//! The rows that alerts become: an event for each transition, and the points of `ALERTS`.
//!
//! **Invariant:** the end of an alert stores nothing that a deletion may have removed.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use watershed_alerts::{Alert, EVENT_NAME, Erased, Phase, RuleState, SERIES_NAME, Transition};
use watershed_documents::rfc3339;
use watershed_panels::Labels;
use watershed_promql::{NAME, STALE_BITS};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::alerts::{encoded_labels, put_point};

/// Labels that name a person, and the columns by which a deletion finds their transitions.
const PERSON_LABELS: [(&str, &str); 3] = [
    ("person_id", "actor_id"),
    ("actor_id", "actor_id"),
    ("anonymous_id", "anonymous_id"),
];

fn is_of_person(alert: &Alert) -> bool {
    (PERSON_LABELS.iter()).any(|(label, _)| alert.labels.contains_key(*label))
}

fn alert_id(group: &str, rule_key: &str, alert: &Alert) -> String {
    let identity = json!([group, rule_key, alert.active_ms, alert.labels]).to_string();
    format!("{:016x}", xxh3_64(identity.as_bytes()))
}

/// The id of a transition's event, which makes a repetition harmless.
pub(super) fn event_id(group: &str, change: &Transition) -> u128 {
    let labels = change.alert.as_ref().map(|alert| &alert.labels);
    let identity = json!([
        group,
        change.rule_key,
        change.phase.as_str(),
        change.at_ms,
        labels
    ]);
    xxh3_128(identity.to_string().as_bytes())
}

/// A transition as a native event.
pub(super) fn event(tenant: &str, group: &str, change: &Transition) -> Value {
    let state = change.phase.as_str();
    let mut event = json!({
        "id": format!("{:032x}", event_id(group, change)),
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
    event["attributes"]["alert"] = alert_id(group, &change.rule_key, alert).into();
    // It may be stored after a deletion that the state does not know of yet.
    let has_no_match = change.is_end() || change.phase == Phase::NoData;
    if has_no_match && (is_of_person(alert) || alert.erased != Erased::No) {
        return event;
    }
    let mut alert = alert.clone();
    // No deletion would find the message of an exception here.
    alert.drop_quotes();
    let link = alert.link(tenant, change.at_ms);
    event["labels"] = json!(alert.labels);
    event["data"] =
        json!({ "value": alert.value(), "annotations": alert.annotations, "link": link });
    for (label, column) in PERSON_LABELS {
        if let Some(id) = alert.labels.get(label) {
            event[column] = id.clone().into();
        }
    }
    event
}

/// The encoded labels of a rule's series in `ALERTS`.
pub(super) fn series(group: &str, state: &RuleState) -> BTreeSet<Vec<u8>> {
    let series = |alert: &Alert| {
        let own = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        // A deletion does not find points by their labels.
        let mut labels = match is_of_person(alert) {
            true => Labels::from([own("alert", &alert_id(group, &state.key, alert))]),
            false => alert.labels.clone(),
        };
        labels.extend([
            own(NAME, SERIES_NAME),
            own("alertname", &state.name),
            own("alertstate", alert.phase().as_str()),
        ]);
        encoded_labels(&labels)
    };
    let is_kept = |alert: &&Alert| alert.erased == Erased::No;
    state.alerts.iter().filter(is_kept).map(series).collect()
}

/// Adds a point for each current series to a request, and a marker for each that has ended.
pub(super) fn put_series(
    request: &mut Vec<u8>,
    before: &BTreeSet<Vec<u8>>,
    current: &BTreeSet<Vec<u8>>,
    at_ms: i64,
) {
    for labels in before.union(current) {
        let bits = current.get(labels).map_or(STALE_BITS, |_| 1_f64.to_bits());
        put_point(request, labels, bits, at_ms);
    }
}
