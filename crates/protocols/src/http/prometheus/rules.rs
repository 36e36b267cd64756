//! Rules and alerts in the JSON of Prometheus.

use serde_json::{Value, json};
use watershed_documents::rfc3339;
use watershed_schema::proto::{Alert, ListRulesResponse, RuleGroup, RuleStatus};

fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

fn evaluated(ms: i64) -> String {
    if ms == 0 {
        "0001-01-01T00:00:00Z".to_owned()
    } else {
        rfc3339(ms)
    }
}

fn alert(alert: &Alert) -> Value {
    json!({
        "labels": alert.labels,
        "annotations": alert.annotations,
        "state": if alert.fired_at_ms.is_some() { "firing" } else { "pending" },
        "activeAt": rfc3339(alert.active_at_ms),
        "value": watershed_promql::format_float(alert.value),
    })
}

fn rule(rule: &RuleStatus) -> Value {
    let mut json = json!({
        "type": "recording",
        "name": rule.name,
        "query": rule.query,
        "labels": rule.labels,
        "health": rule.health,
        "evaluationTime": seconds(rule.evaluation_ms),
        "lastEvaluation": evaluated(rule.evaluated_at_ms),
    });
    if !rule.error.is_empty() {
        json["lastError"] = rule.error.clone().into();
    }
    if rule.kind != "record" {
        json["type"] = "alerting".into();
        json["state"] = rule.state.clone().into();
        json["duration"] = seconds(rule.for_ms).into();
        json["keepFiringFor"] = seconds(rule.keep_firing_for_ms).into();
        json["annotations"] = json!(rule.annotations);
        json["alerts"] = rule.alerts.iter().map(alert).collect();
    }
    json
}

/// `kind` is the parameter `type`: `alert` or `record`.
pub(super) fn groups(listed: &ListRulesResponse, kind: Option<&str>) -> Value {
    let group = |group: &RuleGroup| {
        let is_wanted = |rule: &&RuleStatus| {
            kind.is_none_or(|kind| (kind == "record") == (rule.kind == "record"))
        };
        json!({
            "name": group.name,
            "file": "watershed",
            "interval": seconds(group.interval_ms),
            "limit": group.limit,
            "evaluationTime": seconds(group.rules.iter().map(|rule| rule.evaluation_ms).sum()),
            "lastEvaluation": evaluated(group.rules.iter().map(|rule| rule.evaluated_at_ms).max().unwrap_or(0)),
            "rules": Value::from_iter(group.rules.iter().filter(is_wanted).map(rule)),
        })
    };
    json!({ "groups": Value::from_iter(listed.groups.iter().map(group)) })
}

pub(super) fn alerts(listed: &ListRulesResponse) -> Value {
    let rules = listed.groups.iter().flat_map(|group| &group.rules);
    json!({ "alerts": Value::from_iter(rules.flat_map(|rule| &rule.alerts).map(alert)) })
}
