//! The events of the tenant, and those of others with values that its conditions fail on.

use serde_json::{Value, json};

pub(crate) const TENANT: &str = "mine";
/// They sort before and after the tenant, and are enough to be in each shard. `apart` has its own table.
pub(crate) const OTHERS: [&str; 9] = ["a", "apart", "b", "c", "min", "mine2", "x", "y", "z"];
/// A part of the other tenants' values, and of no request.
pub(crate) const SECRET: &str = "SECRET";
const OWN_EVENTS: usize = 150;
/// The first stage has events in this many hours.
pub(crate) const HOURS: usize = 3;
const NAMES: [&str; 3] = ["View", "Signup", "Purchase"];

#[derive(Clone, Copy)]
pub(crate) enum Stage {
    First,
    Second,
}

impl Stage {
    /// The id of the tenant's last event.
    pub(crate) fn last_id(self) -> String {
        format!("last-{}", self as u8)
    }

    fn time(self, hour: usize, second: usize) -> String {
        let (day, minute, second) = (1 + self as u8, second / 60, second % 60);
        format!("2025-03-0{day}T{hour:02}:{minute:02}:{second:02}Z")
    }
}

pub(crate) fn trace_id(number: usize) -> String {
    format!("{:032x}", number + 1)
}

/// `outcome_reason` is a number except in two events; `http_path` is absent, `service_name` constant.
pub(crate) fn own(stage: Stage) -> Value {
    let per_hour = OWN_EVENTS / HOURS;
    let event = |n: usize| {
        json!({
            "id": format!("e{}-{n:03}", stage as u8), "event_name": NAMES[n % 3],
            "event_type": match n % 10 { 4 => "metric", 9 => "trace", _ => "track" },
            "metric_name": NAMES[n % 3], "metric_value": n, "labels": { "kind": NAMES[n % 2] },
            "timestamp": stage.time(n / per_hour, 600 + 20 * (n % per_hour)),
            "trace_id": trace_id(n % 20), "session_id": format!("s{}", n % 10),
            "actor_id": format!("u{}", n % 7), "actor_name": (n % 5).to_string(),
            "service_name": "shop", "service_version": (!n.is_multiple_of(11)).then(|| (n % 2).to_string()),
            "outcome_reason": if matches!(n, 17 | 70) { "mistake" } else { "1" },
            "http_status": n % 50, "properties": { "total": n % 9 },
            "error_type": "Failure", "error_message": NAMES[n % 2], "log_message": format!("paid {n}"),
        })
    };
    let last = json!({
        "id": stage.last_id(), "event_type": "track", "event_name": "View", "timestamp": stage.time(9, 0),
        "anonymous_id": "device",
    });
    (0..OWN_EVENTS).map(event).chain([last]).collect()
}

/// The same ids, traces, sessions and hours, with wider ranges and with actors of their own.
pub(crate) fn others(stage: Stage) -> Value {
    let event = |n: usize| {
        let name = if n.is_multiple_of(2) {
            NAMES[n % 3]
        } else {
            SECRET
        };
        json!({
            "id": format!("e{}-{:03}", stage as u8, 140 + n), "event_name": name,
            "event_type": match n % 40 { 39 => "trace", 0..6 => "metric", _ => "track" },
            "metric_name": name, "metric_value": 7000 + n, "labels": { "kind": name, SECRET: "1" },
            "timestamp": stage.time([0, 1, 2, 5, 12][n % 5], 3599 * n / 199),
            "trace_id": trace_id(n % 30), "session_id": format!("s{}", n % 15),
            "actor_id": format!("u{}", n % 14), "actor_name": format!("{SECRET}({n}"),
            "service_name": SECRET, "service_version": SECRET, "outcome_reason": SECRET,
            "anonymous_id": "device", "http_status": 7000 + n % 77, "http_path": format!("/{SECRET}"),
            "properties": { "total": SECRET, SECRET: 1 },
            "error_type": "Failure", "error_message": name, "log_message": format!("paid {n} {name}"),
        })
    };
    (0..200).map(event).collect()
}
