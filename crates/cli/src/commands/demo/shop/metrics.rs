//! The metrics of two of the shop's processes.

use serde_json::{Value, json};

use super::visit::rfc3339;
use super::{ENVIRONMENT, INCIDENT_AGO_MS, MINUTE_MS};

/// A point each minute. During the incident, `payments` uses all its connections.
pub(super) fn last_hour(now_ms: u64, random: &mut fastrand::Rng) -> Vec<Value> {
    let mut points = Vec::new();
    for service in ["storefront", "payments"] {
        let mut cpu_s = 0;
        for ago_ms in (0..60).rev().map(|minutes| minutes * MINUTE_MS) {
            let is_stuck = service == "payments" && INCIDENT_AGO_MS.contains(&ago_ms);
            let connections = if is_stuck { 20 } else { random.u32(2..7) };
            cpu_s += random.u32(9..15);
            for (name, kind, value) in [
                ("process_cpu_seconds_total", "counter", cpu_s),
                (
                    "process_resident_memory_bytes",
                    "gauge",
                    (180 + 4 * connections) << 20,
                ),
                ("http_client_open_connections", "gauge", connections),
            ] {
                points.push(json!({
                    "event_type": "metric", "event_name": name, "timestamp": rfc3339((now_ms - ago_ms) * 1000),
                    "metric_name": name, "metric_type": kind, "metric_value": value,
                    "service_name": service, "service_instance": format!("{service}-0"), "resource_ns": ENVIRONMENT,
                }));
            }
        }
    }
    points
}
