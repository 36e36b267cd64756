//! Actors that still have time, and those that are followed past the end of the range.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use watershed_query::analysis::range::text;
use watershed_reports::Analytics as _;
use watershed_schema::proto;

use super::sets::funnel::{expected, random_events, random_request};
use super::sets::random::Random;
use super::world::{
    DAY_US, DAY0_US, Event, LIMITS, MINUTE_US, World, event, request, tenant, world,
};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The steps that one actor has reached, by the oracle.
fn reached(events: &[Event], asked: &proto::FunnelRequest) -> usize {
    let (actors, _) = expected(events, asked)
        .into_values()
        .next()
        .expect("a group");
    actors.iter().filter(|count| **count > 0).count()
}

/// An actor has time if events just after `end_us` can complete the funnel without a new first step.
fn has_time(events: &[Event], asked: &proto::FunnelRequest, end_us: i64) -> bool {
    (1..NAMES.len()).any(|next| {
        let future = (end_us + 1..).zip(&NAMES[next..]);
        let future = future.map(|(at_us, name)| Event {
            at_us,
            name: (*name).to_owned(),
            ..events[0].clone()
        });
        let all = Vec::from_iter(events.iter().cloned().chain(future));
        reached(&all, asked) == NAMES.len()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn random_funnels_have_the_undecided_and_the_followed_of_the_oracle() {
    let (world, mut all_undecided) = (world(LIMITS).await, 0);
    let (to_us, now_us) = (DAY0_US + 65 * MINUTE_US, DAY0_US + 125 * MINUTE_US);
    for seed in 0..60 {
        let (mut random, owner) = (Random::new(seed), format!("t{seed}"));
        let events = random_events(&mut random);
        world.push(&owner, &events);
        let asked = proto::FunnelRequest {
            steps: request(json!(NAMES.map(|name| json!({ "event": name })))),
            by: String::new(),
            to: text(to_us),
            follow: seed % 2 == 0,
            ..random_request(&mut random)
        };
        let end_us = if asked.follow { now_us } else { to_us };
        let mut actors = BTreeMap::<_, Vec<_>>::new();
        for mut event in events.into_iter().filter(|event| event.at_us <= end_us) {
            if event.at_us > to_us && event.name == "a" {
                event.name = "d".to_owned();
            }
            if let Some(actor) = event.actor.clone().or(event.anonymous.clone()) {
                actors.entry(actor).or_default().push(event);
            }
        }
        let mut wanted = [(0, 0); NAMES.len()];
        for events in actors.values() {
            let steps = reached(events, &asked);
            wanted[..steps].iter_mut().for_each(|step| step.0 += 1);
            if steps < NAMES.len() && has_time(events, &asked, end_us) {
                wanted[steps].1 += 1;
                all_undecided += 1;
            }
        }
        let answer = world.engine.funnel(&tenant(&owner), &asked, now_us).await;
        let steps = answer.unwrap().groups.remove(0).steps;
        let found = Vec::from_iter(steps.iter().map(|step| (step.actors, step.undecided)));
        assert_eq!(found, wanted, "{asked:?} {actors:#?}");
    }
    assert!(all_undecided > 20, "{all_undecided}");
}

/// Four people start a trial on each of 30 days, and all pay ten days later. The last 40 have a new version.
async fn trials() -> World {
    let world = world(LIMITS).await;
    let events = (0..120).flat_map(|n| {
        let at_us = DAY0_US + n * DAY_US / 4;
        let version = if n < 80 { "old" } else { "new" };
        let trial = Event {
            properties: Some(json!({ "version": version }).to_string()),
            ..event(at_us, "Trial", &format!("u{n}"))
        };
        [trial, event(at_us + 10 * DAY_US, "Paid", &format!("u{n}"))]
    });
    world.push("shop", &Vec::from_iter(events));
    world
}

fn trial_funnel(follow: bool) -> Value {
    json!({
        "steps": [{ "event": "Trial" }, { "event": "Paid" }], "within": "14d",
        "from": text(DAY0_US), "to": text(DAY0_US + 30 * DAY_US - 1), "follow": follow,
    })
}

const LATER_US: i64 = DAY0_US + 100 * DAY_US;

#[tokio::test(flavor = "multi_thread")]
async fn slow_conversions_are_not_blamed_on_the_newest_version() {
    let (world, shop) = (trials().await, tenant("shop"));
    for (follow, paid, undecided) in [(false, 0, 40), (true, 40, 0)] {
        let mut split = trial_funnel(follow);
        (split["by"], split["baseline"]) = (json!("properties.version"), json!("old"));
        let answer = world.engine.funnel(&shop, &request(split), LATER_US).await;
        let new = answer.unwrap().groups.remove(0).steps.remove(1);
        assert_eq!((new.actors, new.undecided), (paid, undecided));
        assert_eq!(
            (new.difference.unwrap().value, new.significant),
            (0.0, false)
        );

        let asked = request(json!({ "funnel": trial_funnel(follow), "step": 2 }));
        let why = world.engine.dropoff(&shop, &asked, LATER_US).await.unwrap();
        assert_eq!((why.left, why.undecided), (undecided, undecided));
        assert_eq!((why.features, why.too_few), (Vec::new(), true));
        assert_eq!(why.unknowns.concat().contains("option follow"), !follow);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cohorts_are_followed_past_the_range() {
    let (world, shop) = (trials().await, tenant("shop"));
    for first in ["ever", "in_range"] {
        for (follow, expected) in [(false, (0, true)), (true, (4, false))] {
            let asked = request(json!({
                "anchor": { "event": "Trial" }, "activity": { "event": "*" }, "granularity": "day", "periods": 11,
                "from": "2026-03-05", "to": "2026-03-06", "first": first, "follow": follow,
            }));
            let answer = world.engine.cohort(&shop, &asked, LATER_US).await;
            let cohorts = answer.unwrap().cohorts.into_iter();
            let found = cohorts.map(|one| (one.entries[10].actors, one.entries[10].incomplete));
            assert_eq!(Vec::from_iter(found), [expected; 2]);
        }
    }
}

/// Half of the actors come from a campaign. All reload the page without it, and every other one buys.
#[tokio::test(flavor = "multi_thread")]
async fn repeated_step_is_compared_by_its_first_time() {
    let (world, shop) = (world(LIMITS).await, tenant("shop"));
    let events = (0..80).flat_map(|n| {
        let (actor, at_us) = (format!("u{n}"), DAY0_US + n * MINUTE_US);
        let view = |after_us, source: &str| Event {
            properties: Some(json!({ "source": source }).to_string()),
            ..event(at_us + after_us, "View", &actor)
        };
        let source = if n % 4 < 2 { "ad" } else { "own" };
        let all = [
            view(0, source),
            view(1, "own"),
            event(at_us + 2, "Buy", &actor),
        ];
        all.into_iter().take(if n % 2 == 0 { 3 } else { 2 })
    });
    world.push("shop", &Vec::from_iter(events));
    let mut funnel = json!({ "steps": [{ "event": "View" }, { "event": "Buy" }], "within": "1h" });
    let asked = request(json!({ "funnel": funnel, "step": 2 }));
    let why = world.engine.dropoff(&shop, &asked, LATER_US).await.unwrap();
    assert_eq!((why.left, why.features), (40, Vec::new()));
    funnel["by"] = json!("properties.source");
    let answer = world.engine.funnel(&shop, &request(funnel), LATER_US).await;
    let own = answer.unwrap().groups.remove(1).steps.remove(1);
    assert_eq!((own.actors, own.difference.unwrap().value), (40, 0.0));
}
