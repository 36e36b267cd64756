//! A sample is chosen among the tenant's rows, so other tenants change neither its share nor its values.

use serde_json::{Value, json};

use crate::tenants::events::{SECRET, TENANT, trace_id};
use crate::tenants::requests::Request;
use crate::tenants::responses;
use crate::tenants::world::World;

/// Traces in which `web` calls `api` with an attribute, and both write a line. Every other one is slow.
fn spans(traces: usize, text: &str) -> Value {
    let span = |n: usize| {
        let (trace, depth) = (n / 2, n % 2);
        let id = |depth: usize| format!("{:015x}{depth}", trace + 1);
        json!({
            "event_type": "trace", "event_name": "GET /", "trace_id": trace_id(trace),
            "timestamp": format!("2025-03-01T00:{:02}:{:02}Z", trace / 60, trace % 60),
            "span_id": id(depth), "parent_id": (depth > 0).then(|| id(0)), "data": { "kind": 2 },
            "service_name": format!("{text} {}", ["web", "api"][depth]), "duration_ms": 1 + 2_000 * (trace % 2),
            "log_message": format!("{text} paid"), "attributes": { "replica": format!("{text}{}", trace % 2) },
        })
    };
    (0..2 * traces).map(span).collect()
}

/// The tenant alone, and between two others.
async fn worlds(own: &Value, theirs: &Value) -> [World; 2] {
    let start = || World::one_node(&[("WATERSHED_LAKE_SLICE_ROWS", "256")]);
    let worlds = [start().await, start().await];
    for world in &worlds {
        world.send(TENANT, own).await;
    }
    for tenant in ["a", "z"] {
        worlds[1].send(tenant, theirs).await;
    }
    tokio::join!(worlds[0].archive(), worlds[1].archive());
    worlds
}

#[tokio::test(flavor = "multi_thread")]
async fn other_tenants_change_no_sample() {
    let worlds = worlds(&spans(2_500, "own"), &spans(1_000, SECRET)).await;
    for (path, sampled) in [
        ("services/map?", r#""share":0.2"#),
        ("logs/patterns?sample=true&", r#""share":1"#),
        (
            "outliers?sample=true&selection=duration_ms:2001&",
            r#""is_estimate":true"#,
        ),
    ] {
        let request = Request::Get(format!("/v1/{path}from=2025-03-01&to=2025-03-02"));
        let alone = responses::of(&worlds[0], 0, &request).await;
        assert!(alone.contains(sampled) && alone.contains("own"), "{alone}");
        assert_eq!(responses::of(&worlds[1], 0, &request).await, alone);
    }
}
