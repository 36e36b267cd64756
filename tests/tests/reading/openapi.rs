//! The OpenAPI document, against a validator and against a node's responses.

use std::ffi::OsStr;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use watershed_tests::pyiceberg;

use crate::reading::keyed::{ADMIN, Node};

/// Events of the past minutes, for which every operation has something to return.
fn events(round: u64) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let start_ms = now.expect("a time").as_secs() * 1000 - 600_000;
    let visit = |n: u64| {
        let at_ms = start_ms + 1000 * n;
        let (trace, actor) = (format!("{round:016x}{n:016x}"), format!("u{round}-{n}"));
        let trace = if n == 0 {
            "0af7651916cd43dd8448eb211c80319c"
        } else {
            &trace
        };
        let (root, child) = (format!("a{round}{n:014x}"), format!("b{round}{n:014x}"));
        let has_failed = n.is_multiple_of(3);
        let last = if has_failed {
            json!({ "event_type": "log", "event_name": "log", "log_level": "error", "service_name": "cart",
                "log_message": format!("order {n} failed"), "error_type": "Timeout", "error_message": "no reply" })
        } else {
            json!({ "event_type": "track", "event_name": "Purchase" })
        };
        let mut events = [
            json!({ "event_type": "track", "event_name": "Signup", "properties": { "plan": "pro" } }),
            json!({ "event_type": "trace", "event_name": "POST /pay", "service_name": "web", "span_id": root,
                "duration_ms": 50, "data": { "kind": 2, "events": [{ "name": "retry" }], "links": [{}] } }),
            json!({ "event_type": "trace", "event_name": "charge", "service_name": "cart", "span_id": child,
                "parent_id": root, "duration_ms": 20, "db_system": "postgresql", "data": { "kind": 2 },
                "outcome": if has_failed { "error" } else { "success" } }),
            json!({ "event_type": "metric", "event_name": "load", "metric_name": "load", "metric_value": n }),
            last,
        ];
        for (event, place) in events.iter_mut().zip(0..) {
            (event["timestamp"], event["trace_id"]) = (json!(at_ms + place), json!(trace));
            (event["actor_id"], event["session_id"]) = (json!(actor), json!("s-42"));
        }
        events
    };
    (0..20).flat_map(visit).collect()
}

/// Returns the number of requests. The script fails unless each operation has succeeded.
async fn check(mode: &str) -> u64 {
    let node = Node::start(&[]).await;
    node.send("/v1/native", &events(0));
    node.erase("no such actor").await;
    node.send("/v1/native", &events(1));
    let arguments = [node.server.http.as_str(), ADMIN, &node.key, mode];
    let requests = pyiceberg::run("check_openapi.py", arguments.map(OsStr::new));
    assert!(!node.server.log().contains("panicked"));
    requests.as_u64().expect("a number")
}

#[tokio::test]
async fn document_is_valid_and_describes_each_response() {
    assert!(check("short").await > 200);
}

mod long {
    use super::*;

    #[tokio::test]
    async fn many_random_requests_get_only_described_responses() {
        assert!(check("long").await > 3_000);
    }
}
