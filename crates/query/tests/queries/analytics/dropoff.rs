//! Drop-off finds planted causes, and nothing that happened too early, too late or to others.

use serde_json::{Value, json};
use watershed_reports::Analytics as _;

use super::world::{DAY0_US, LIMITS, request, tenant, world};

/// A checkout. The first 12 actors fail in a service that only a trace connects with their session.
fn checkout(n: i64) -> Vec<Value> {
    let (actor, session, trace) = (format!("u{n}"), format!("s{n}"), format!("t{n:02}"));
    let (at, fails) = (n * 10, n < 12);
    let span = |after: i64, trace: &str, error: &str| {
        json!({ "timestamp": at + after, "event_type": "trace", "event_name": "charge", "trace_id": trace,
                "service_name": "payments", "error_type": error })
    };
    let mut events = vec![
        json!({ "timestamp": at - 500, "event_name": "identify", "actor_id": actor, "session_id": session,
                "traits": { "plan": if n < 6 { "trial" } else { "free" }, "email": actor } }),
        json!({ "timestamp": at, "event_name": "Checkout", "actor_id": actor,
                "properties": { "method": if n < 8 { "invoice" } else { "card" } } }),
        json!({ "timestamp": at + 1, "event_type": "trace", "event_name": "POST /pay", "session_id": session, "trace_id": trace,
                "service_name": "web", "service_version": if n < 3 { "2" } else { "1" },
                "data": { "kind": 2 }, "duration_ms": if n < 10 { 1_000.5 } else { 999.5 } }),
    ];
    if fails {
        events.push(span(2, &trace, "Timeout"));
        events.push(span(3, &trace, "Timeout"));
        events.push(span(2, "unrelated", "OfOthers"));
        events.push(span(-60, &trace, "Earlier"));
        events.push(span(1_801, &trace, "Later"));
    } else {
        events.push(json!({ "timestamp": at + 5, "event_name": "Paid", "actor_id": actor }));
        events.push(json!({ "timestamp": at + 6, "event_name": "identify", "actor_id": actor, "traits": { "plan": "paid" } }));
        events.push(span(7, &trace, "Timeout"));
    }
    events
}

#[tokio::test(flavor = "multi_thread")]
async fn dropoff_ranks_the_planted_causes() {
    let world = world(LIMITS).await;
    world.push_columns("shop", &Vec::from_iter((0..30).flat_map(checkout)));
    let foreign = json!({ "timestamp": 2, "event_name": "x", "actor_id": "u0", "trace_id": "t00", "error_type": "Foreign" });
    world.push_columns("other", &[foreign]);
    let steps = json!([{ "event": "Checkout" }, { "event": "Paid" }, { "event": "Review" }]);
    let asked = request(json!({ "funnel": { "steps": steps, "within": "1h" }, "step": 2 }));
    for part in [0.0, 0.5, 1.0] {
        world.archive(part).await;
        let answer = world
            .engine
            .dropoff(&tenant("shop"), &asked, DAY0_US)
            .await
            .unwrap();
        assert_eq!(
            (answer.left, answer.continued, answer.too_few),
            (12, 18, false)
        );
        let features = answer.features.iter().map(|one| {
            format!(
                "{} {} {}/{} {} {}",
                one.kind,
                one.label,
                one.left,
                one.continued,
                one.significant,
                one.trace_id()
            )
        });
        let expected = [
            "error payments: Timeout 12/0 true t00",
            "slow web: POST /pay 10/0 true t00",
            "property properties.method = invoice 8/0 true ",
            "trait person.plan = trial 6/0 true ",
            "release web@2 3/0 false t00",
        ];
        assert_eq!(Vec::from_iter(features), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dropoff_follows_a_job_that_links_to_its_producers() {
    let world = world(LIMITS).await;
    let mut events = Vec::new();
    for n in 0..4 {
        let (actor, trace) = (format!("u{n}"), format!("t{n}"));
        events.push(json!({ "timestamp": 10, "event_name": "Checkout", "actor_id": actor, "trace_id": trace }));
    }
    events.push(json!({ "timestamp": 50, "event_name": "Paid", "actor_id": "u3" }));
    for (trace, links) in [
        ("batch", json!([{ "trace_id": "t0" }, { "trace_id": "t1" }])),
        ("of others", json!([{ "trace_id": "t9" }])),
    ] {
        let span = |more: Value| {
            let mut span = json!({ "timestamp": 20, "event_type": "trace", "event_name": "mail", "trace_id": trace, "service_name": "worker" });
            (span.as_object_mut().unwrap()).extend(more.as_object().unwrap().clone());
            span
        };
        events.push(span(json!({ "data": { "kind": 5, "links": links } })));
        events.push(span(json!({ "parent_id": "p", "error_type": trace })));
    }
    world.push_columns("shop", &events);
    let steps = json!([{ "event": "Checkout" }, { "event": "Paid" }]);
    let asked = request(json!({ "funnel": { "steps": steps, "within": "1h" }, "step": 2 }));
    let shop = tenant("shop");
    let answer = world.engine.dropoff(&shop, &asked, DAY0_US).await.unwrap();
    let features = answer.features.iter();
    let features = features.map(|one| (one.label.as_str(), one.left, one.trace_id()));
    assert_eq!(Vec::from_iter(features), [("worker: batch", 2, "batch")]);
}
