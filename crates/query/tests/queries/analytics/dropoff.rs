//! Drop-off finds planted causes, and nothing that happened too early, too late or to others.

use serde_json::{Value, json};
use watershed_reports::Analytics as _;
use watershed_schema::proto::DropoffResponse;

use super::world::{DAY_US, DAY0_US, HOUR_US, LIMITS, World, request, tenant, world};

const LATER_US: i64 = DAY0_US + 2 * DAY_US;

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
            .dropoff(&tenant("shop"), &asked, LATER_US)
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
    let answer = world.engine.dropoff(&shop, &asked, LATER_US).await.unwrap();
    let features = answer.features.iter();
    let features = features.map(|one| (one.label.as_str(), one.left, one.trace_id()));
    assert_eq!(Vec::from_iter(features), [("worker: batch", 2, "batch")]);
}

async fn why(world: &World, events: impl Iterator<Item = Value>, now_us: i64) -> DropoffResponse {
    world.push_columns("shop", &Vec::from_iter(events));
    let steps = json!([{ "event": "Checkout" }, { "event": "Paid" }]);
    let asked = request(json!({ "funnel": { "steps": steps, "within": "1d" }, "step": 2 }));
    let answer = world.engine.dropoff(&tenant("shop"), &asked, now_us).await;
    answer.expect("an answer")
}

fn significant(answer: &DropoffResponse) -> Vec<String> {
    let features = answer.features.iter().filter(|one| one.significant);
    Vec::from_iter(features.map(|one| format!("{} {}/{}", one.label, one.left, one.continued)))
}

/// A checkout at `at`, which is paid after 20 s or never.
fn visit(n: i64, at: i64, pays: bool) -> Vec<Value> {
    let step = |after: i64, name| json!({ "timestamp": at + after, "event_name": name, "actor_id": format!("u{n}") });
    Vec::from_iter(
        [step(0, "Checkout")]
            .into_iter()
            .chain(pays.then(|| step(20, "Paid"))),
    )
}

fn call(n: i64, at: i64, service: &str, error: Option<&str>) -> Value {
    let mut span = json!({ "timestamp": at, "event_type": "trace", "event_name": "GET", "actor_id": format!("u{n}"),
                           "service_name": service, "service_version": "1" });
    if let Some(error) = error {
        span["error_type"] = json!(error);
    }
    span
}

/// Buyers close the page after one poll. The others stay for ten, and open the help. Every tenth poll fails.
#[tokio::test(flavor = "multi_thread")]
async fn those_who_stay_longer_meet_more_of_what_is_harmless() {
    let events = (0..120).flat_map(|n| {
        let (at, pays) = (n * 60, n >= 40);
        let polls = (0..if pays { 1 } else { 10 }).map(move |poll| {
            let error = ((n + poll) % 10 == 0).then_some("PollError");
            call(n, at + 10 + poll * 60, "inbox", error)
        });
        let help = (!pays).then(|| call(n, at + 300, "help", None));
        let late = (n < 15).then(|| call(n, at + 180, "bank", Some("Timeout")));
        visit(n, at, pays)
            .into_iter()
            .chain(polls)
            .chain(help)
            .chain(late)
    });
    let answer = why(&world(LIMITS).await, events, LATER_US).await;
    assert_eq!(significant(&answer), ["bank: Timeout 15/0"]);
    assert_eq!((answer.traced, answer.unknowns), (120, Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn last_hour_is_examined_although_all_have_time() {
    let events = (0..60).flat_map(|n| {
        let error = (n >= 45).then_some("Declined");
        let mut all = visit(n, n * 60, error.is_none() && n % 5 > 0);
        all.push(call(n, n * 60 + 1, "payments", error));
        all
    });
    let answer = why(&world(LIMITS).await, events, DAY0_US + HOUR_US).await;
    assert_eq!((answer.left, answer.undecided), (24, 24));
    assert_eq!(significant(&answer), ["payments: Declined 15/0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_without_a_person_are_unknown() {
    let world = world(LIMITS).await;
    let empty = why(&world, std::iter::empty(), LATER_US).await;
    assert!(empty.unknowns[0].starts_with("No actor reached"));
    let events = (0..30).flat_map(|n| {
        let failure = json!({ "timestamp": n + 1, "event_type": "trace", "event_name": "GET", "trace_id": "t", "error_type": "E" });
        visit(n, n, n % 2 == 0).into_iter().chain([failure])
    });
    let answer = why(&world, events, LATER_US).await;
    assert_eq!((answer.features.len(), answer.traced), (0, 0));
    assert!(answer.unknowns.concat().starts_with("No request names"));
    let some = why(&world, [call(1, 2, "web", None)].into_iter(), LATER_US).await;
    assert!(some.unknowns.concat().contains("only 1 of the 30"));
}

#[tokio::test(flavor = "multi_thread")]
async fn span_belongs_to_an_actor_through_the_trace_of_a_page() {
    let events = (0..30).flat_map(|n| {
        let (mut all, trace) = (visit(n, n, n % 2 == 0), format!("t{n}"));
        all[0]["trace_id"] = json!(trace);
        let span = json!({ "timestamp": n + 1, "event_type": "trace", "event_name": "GET", "trace_id": trace });
        all.into_iter().chain((n < 20).then_some(span))
    });
    let answer = why(&world(LIMITS).await, events, LATER_US).await;
    assert_eq!((answer.features.len(), answer.traced), (0, 20));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_release_of_a_service_is_no_feature() {
    let events = (0..60).flat_map(|n| {
        let mut all = visit(n, n, n >= 20);
        all.extend((n < 20).then(|| call(n, n + 1, "help", None)));
        all.push(call(n, n + 1, "web", None));
        all.last_mut().unwrap()["service_version"] = json!(if n < 15 { "2" } else { "1" });
        all
    });
    let answer = why(&world(LIMITS).await, events, LATER_US).await;
    let labels = Vec::from_iter(answer.features.iter().map(|one| one.label.as_str()));
    assert_eq!((labels, answer.traced), (vec!["web@2"], 60));
}

/// Those who left make ten times as many calls, each of which fails as often.
#[tokio::test(flavor = "multi_thread")]
async fn failures_may_have_many_names_and_exceed_the_kept_rows() {
    let events = || {
        (0..120).flat_map(|n| {
            let polls = (0..if n >= 40 { 1 } else { 10 }).map(move |poll| {
                call(
                    n,
                    n + 2 + poll,
                    "inbox",
                    ((n + poll) % 10 == 0).then_some("PollError"),
                )
            });
            let foreign = (0..40).map(move |at| {
                let mut span = call(1_000, n + 1, "other", Some("Foreign"));
                span["event_name"] = json!(format!("{n} {at:0100}"));
                span
            });
            let late = (n < 15).then(|| call(n, n + 1, "bank", Some("Timeout")));
            (visit(n, n, n >= 40).into_iter().chain(polls))
                .chain(foreign)
                .chain(late)
        })
    };
    let mut limits = LIMITS;
    for memory_bytes in [limits.memory_bytes, 4 << 20] {
        limits.memory_bytes = memory_bytes;
        let answer = why(&world(limits).await, events(), LATER_US).await;
        assert_eq!(significant(&answer), ["bank: Timeout 15/0"]);
    }
}
