//! Views that are answered from prepared states.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use watershed_tests::answered;

use crate::tenants::events::{SECRET, TENANT, trace_id};
use crate::tenants::world::{ADMIN, World};

const PREPARING: [(&str, &str); 4] = [
    ("WATERSHED_LAKE_PARTITION_MAX", "hour"),
    ("WATERSHED_LAKE_COMPACTION", "false"),
    ("WATERSHED_LAKE_PREPARED_EVENTS", "10"),
    ("WATERSHED_LAKE_STATE_INTERVAL", "1s"),
];
const ERASED: &str = "erased";

fn time(at_s: i64) -> String {
    format!("{:?}", DateTime::from_timestamp(at_s, 0).expect("a time"))
}

/// Failed requests of two services. Their operation, message and user have this name.
fn spans(name: &str, at_s: i64) -> Value {
    let span = |n: usize| {
        json!({
            "event_type": "trace", "event_name": name, "timestamp": time(at_s), "trace_id": trace_id(n),
            "service_name": if n < 7 { "shop" } else { name }, "duration_ms": n, "actor_id": name,
            "error_type": "Failure", "error_message": name,
        })
    };
    (0..20).map(span).collect()
}

async fn prepare(world: &World) {
    let key = world.dir.path().join("key");
    std::fs::write(&key, ADMIN).expect("writes");
    let key = format!("--key-file={}", key.display());
    let (_, output) = world.nodes[0].cli(&["lake", "maintain", &key]);
    assert!(output.status.success(), "{output:?}");
    let settled_s = Utc::now().timestamp_micros() as f64 / 1e6;
    // This work pauses most of the time, so it may take as long as the test.
    let mut pace = tokio::time::interval(Duration::from_millis(500));
    while world.nodes[0].metric("watershed_views_prepared_timestamp_seconds") <= settled_s {
        pace.tick().await;
    }
}

async fn views(world: &World, end_s: i64) -> String {
    let (node, mut all) = (&world.nodes[0], String::new());
    let decoded = node.metric("watershed_query_rows_decoded_total");
    let day = format!("from={}&to={}", time(end_s - 86_400), time(end_s));
    for path in [
        format!("/v1/services?{day}"),
        format!("/v1/services?{day}&service=shop"),
        format!("/v1/errors?{day}&persons=true"),
        "/jaeger/api/services".to_owned(),
        "/jaeger/api/services/shop/operations".to_owned(),
    ] {
        let request = world.http.get(format!("{}{path}", node.http));
        let response = request.bearer_auth(&world.key).send().await;
        let body = response.expect("a response").text().await.expect("a body");
        assert!(body.contains("kept"), "{path}: {body}");
        assert!(
            node.metric("watershed_query_rows_decoded_total") <= decoded,
            "{path} is not prepared"
        );
        all += &body;
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn prepared_views_have_neither_other_tenants_nor_erased_events() {
    let end_s = Utc::now().timestamp() / 3_600 * 3_600;
    let start = async |others: &[(&str, &str)]| {
        let world = World::one_node(&PREPARING).await;
        // A small file is settled only by a merge.
        for at_s in [end_s - 7_000, end_s - 6_000] {
            for (tenant, name) in others.iter().chain(&[(TENANT, "kept")]) {
                world.send(tenant, &spans(name, at_s)).await;
            }
            world.archive().await;
        }
        prepare(&world).await;
        world
    };
    let (alone, shared) = tokio::join!(start(&[]), start(&[("a", SECRET), (TENANT, ERASED)]));
    let before = views(&shared, end_s).await;
    assert!(
        before.contains(ERASED) && !before.contains(SECRET),
        "{before}"
    );
    let admin = shared.admin(TENANT);
    answered(async || admin.delete_rows(Some(ERASED)).await).await;
    prepare(&shared).await;
    assert_eq!(views(&shared, end_s).await, views(&alone, end_s).await);
}
