//! Sessions and paths against plain loops over random events.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use watershed_reports::Analytics as _;

use super::sets::random::Random;
use super::world::{
    DAY0_US, Event, HOUR_US, LIMITS, MINUTE_US, SHARDS, World, event, request, tenant, world,
};

/// Times are multiples of ten minutes, so that ties and pauses of exactly the gap are common.
fn events() -> Vec<Event> {
    let mut random = Random::new(35);
    let one = |_| Event {
        shard: u16::try_from(random.below(SHARDS.into())).expect("small"),
        ..event(
            DAY0_US + random.below(18).cast_signed() * 10 * MINUTE_US,
            random.pick(&["a", "a", "b", "c", "identify"]),
            &format!("actor-{}", random.below(60)),
        )
    };
    (0..400).map(one).collect()
}

fn sessions(events: &[Event], gap_minutes: i64) -> Vec<Vec<&Event>> {
    let mut ordered = Vec::from_iter(events.iter().filter(|event| event.name != "identify"));
    ordered.sort_by_key(|event| (&event.actor, event.at_us, event.shard));
    let mut sessions: Vec<Vec<&Event>> = Vec::new();
    for event in ordered {
        let goes_on = |last: &&Event| {
            last.actor == event.actor && event.at_us <= last.at_us + gap_minutes * MINUTE_US
        };
        match sessions.last_mut() {
            Some(session) if session.last().is_some_and(goes_on) => session.push(event),
            _ => sessions.push(vec![event]),
        }
    }
    sessions
}

async fn check_sessions(world: &World, events: &[Event], gap_minutes: i64) {
    let asked = json!({ "gap": format!("{gap_minutes}m"), "by": "event_name", "every": "hour" });
    let answer = world
        .engine
        .sessions(&tenant("shop"), &request(asked), DAY0_US)
        .await;
    let points = answer.expect("an answer").points;
    assert_eq!(points.len(), 9);
    let keys = ["a", "b", "c"]
        .into_iter()
        .flat_map(|name| (0..3).map(move |hour| (name, hour)));
    for (point, (name, hour)) in points.iter().zip(keys) {
        let mut found = sessions(events, gap_minutes);
        found.retain(|all| all[0].name == name && (all[0].at_us - DAY0_US) / HOUR_US == hour);
        let actors = BTreeSet::from_iter(found.iter().map(|all| &all[0].actor));
        let bounces = found.iter().filter(|all| all.len() == 1).count();
        assert_eq!(
            [point.sessions, point.actors, point.bounces],
            [found.len(), actors.len(), bounces].map(|count| count as u64)
        );
        let mut lengths = Vec::from_iter(
            found
                .iter()
                .map(|all| all[all.len() - 1].at_us - all[0].at_us),
        );
        lengths.sort_unstable();
        let median_us = (lengths[(found.len() - 1) / 2] + lengths[found.len() / 2]) / 2;
        assert_eq!(point.median_duration_ms, Some(median_us as f64 / 1_000.0));
        let each = found.concat().len() as f64 / found.len() as f64;
        assert_eq!(point.events_per_session, Some(each));
    }
}

async fn check_paths(world: &World, events: &[Event], direction: &str) {
    let mut counts = BTreeMap::<Vec<String>, u64>::new();
    for session in sessions(events, 30) {
        let names = Vec::from_iter(session.iter().map(|event| event.name.clone()));
        if let Some(at) = names.iter().position(|name| name == "b") {
            let near = if direction == "after" {
                at..=at + 2
            } else {
                at.saturating_sub(2)..=at
            };
            *counts
                .entry(near.filter_map(|at| names.get(at).cloned()).collect())
                .or_default() += 1;
        }
    }
    let total: u64 = counts.values().sum();
    let mut expected = Vec::from_iter(counts);
    expected.sort_by_key(|(_, count)| Reverse(*count));
    let asked =
        json!({ "event": { "event": "b" }, "direction": direction, "depth": 2, "limit": 4 });
    let answer = world
        .engine
        .paths(&tenant("shop"), &request(asked), DAY0_US)
        .await;
    let answer = answer.expect("an answer");
    let paths = Vec::from_iter(
        answer
            .paths
            .into_iter()
            .map(|path| (path.labels, path.sessions)),
    );
    assert_eq!((&paths[..], answer.sessions), (&expected[..4], total));
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_and_paths_are_those_of_the_oracle() {
    let (world, events) = (world(LIMITS).await, events());
    world.push("shop", &events);
    world.push("other", &events[..100]);
    for part in [0.0, 0.5, 1.0] {
        world.archive(part).await;
        for gap_minutes in [10, 30] {
            check_sessions(&world, &events, gap_minutes).await;
        }
        for direction in ["after", "before"] {
            check_paths(&world, &events, direction).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn paths_by_page_name_each_screen() {
    let world = world(LIMITS).await;
    let events = [
        ("page", "screen_view", json!({ "page_title": "Home" })),
        ("page", "Shop.screen_view", json!({ "page_title": "Cart" })),
        ("track", "Buy", json!({ "page_title": "Cart" })),
        (
            "page",
            "page_view",
            json!({ "page_title": "Plans", "http_path": "/blog/roadmap-2026" }),
        ),
        ("page", "screen_view", json!({})),
    ];
    let events = (0..).zip(events).map(|(second, (kind, name, mut event))| {
        event["timestamp"] = json!(second);
        event["event_type"] = json!(kind);
        event["event_name"] = json!(name);
        event["actor_id"] = json!("u");
        event
    });
    world.push_columns("shop", &Vec::from_iter(events));
    let asked = request(json!({ "event": { "event": "*" }, "label": "page", "depth": 4 }));
    let answer = world.engine.paths(&tenant("shop"), &asked, DAY0_US).await;
    assert_eq!(
        answer.expect("an answer").paths[0].labels,
        ["Home", "Cart", "Buy", "/blog/roadmap-2026", "screen_view"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_beyond_the_memory_limit_are_refused() {
    let world = world(watershed_query::Limits {
        memory_bytes: 1 << 20,
        ..LIMITS
    })
    .await;
    let events = (0..20_000).map(|n| event(DAY0_US, "a", &format!("actor-{n}")));
    world.push("shop", &Vec::from_iter(events));
    let asked = request(json!({ "actor": "actor_id" }));
    let refused = world
        .engine
        .sessions(&tenant("shop"), &asked, DAY0_US)
        .await;
    let message = refused.unwrap_err().to_string();
    assert!(message.contains("memory"), "{message}");
}
