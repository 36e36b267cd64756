//! Persons, local days, first events, any event and intervals, on small examples.

use serde_json::{Value, json};
use watershed_reports::Analytics as _;

use super::world::{DAY_US, DAY0_US, HOUR_US, LIMITS, World, event, request, tenant, world};

const NOW_US: i64 = DAY0_US + 400 * DAY_US;

async fn track(world: &World, asked: Value) -> watershed_schema::proto::TrackResponse {
    let answer = world
        .engine
        .track(&tenant("shop"), &request(asked), NOW_US)
        .await;
    answer.expect("an answer")
}

/// A visitor who signs in and buys, one who only looks, and a span of the first.
async fn shop() -> World {
    let world = world(LIMITS).await;
    world.push_columns("shop", &[
        json!({ "timestamp": 0, "event_type": "page", "event_name": "page_view", "anonymous_id": "a1" }),
        json!({ "timestamp": 1, "event_name": "identify", "anonymous_id": "a1", "actor_id": "u1", "traits": { "plan": "pro" } }),
        json!({ "timestamp": 2, "event_name": "Buy", "actor_id": "u1", "properties": { "netTotal": "19.5" } }),
        json!({ "timestamp": 3, "event_type": "trace", "event_name": "GET", "actor_id": "u1", "properties": { "netTotal": "n/a" } }),
        json!({ "timestamp": 4, "event_type": "page", "event_name": "page_view", "anonymous_id": "a2", "labels": { "state": "new" } }),
    ]);
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn funnels_follow_persons_and_take_any_event() {
    let world = shop().await;
    let (view, buy, any) = (
        json!({ "event": "page_view" }),
        json!({ "event": "Buy" }),
        json!({ "event": "*" }),
    );
    let pro = json!({ "event": "page_view", "filters": ["person.plan = 'pro'"] });
    for part in [0.0, 1.0] {
        world.archive(part).await;
        for (mut asked, expected) in [
            (json!({ "steps": [view, buy] }), vec![2, 1]),
            (
                json!({ "steps": [view, buy], "actor": "unlinked" }),
                vec![2, 0],
            ),
            (
                json!({ "steps": [view, buy], "mode": "strict_order" }),
                vec![2, 1],
            ),
            (
                json!({ "steps": [view, { "event": "identify" }, buy], "mode": "strict_order" }),
                vec![2, 1, 1],
            ),
            (json!({ "steps": [any, any, any] }), vec![2, 1, 0]),
            (json!({ "steps": [pro, buy] }), vec![1, 1]),
        ] {
            asked["within"] = json!("1h");
            let answer = world
                .engine
                .funnel(&tenant("shop"), &request(asked.clone()), NOW_US)
                .await;
            let steps = answer.unwrap().groups.remove(0).steps;
            assert_eq!(
                Vec::from_iter(steps.iter().map(|step| step.actors)),
                expected,
                "{asked}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn funnel_groups_are_compared_with_the_baseline() {
    let world = shop().await;
    let funnel = |baseline: &str| {
        let steps = json!([{ "event": "page_view" }, { "event": "Buy" }]);
        let asked =
            json!({ "steps": steps, "within": "1h", "by": "anonymous_id", "baseline": baseline });
        world
            .engine
            .funnel(&tenant("shop"), &request(asked), NOW_US)
    };
    for (baseline, expected) in [("", [None, Some(-1.0)]), ("a2", [Some(1.0), None])] {
        let groups = funnel(baseline).await.unwrap().groups;
        let differences =
            [0, 1].map(|group| groups[group].steps[1].difference.map(|one| one.value));
        assert_eq!(differences, expected);
    }
    assert!(
        funnel("a3")
            .await
            .unwrap_err()
            .to_string()
            .contains("baseline")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn track_counts_persons_and_reports_skipped_values() {
    let world = shop().await;
    for (asked, value, skipped) in [
        (json!({ "aggregate": "unique" }), 2.0, 0),
        (json!({ "event": "*" }), 3.0, 0),
        (
            json!({ "aggregate": "unique", "actor": "unlinked" }),
            3.0,
            0,
        ),
        (
            json!({ "aggregate": "sum", "field": "properties.netTotal" }),
            19.5,
            1,
        ),
        (json!({ "filters": ["properties.netTotal > 10"] }), 1.0, 0),
        (json!({ "by": "person.plan" }), 4.0, 0),
        (json!({ "by": "labels.state" }), 1.0, 0),
    ] {
        let answer = track(&world, asked.clone()).await;
        assert_eq!(
            (answer.points[0].value, answer.skipped),
            (Some(value), skipped),
            "{asked}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn local_days_have_23_to_25_hours() {
    let world = world(LIMITS).await;
    let starts = [3 * DAY_US, 240 * DAY_US];
    let hours = starts
        .into_iter()
        .flat_map(|start| (0..120).map(move |hour| start + hour * HOUR_US));
    world.push(
        "shop",
        &Vec::from_iter(hours.map(|at| event(DAY0_US + at, "a", "A"))),
    );
    for part in [0.0, 0.5] {
        world.archive(part).await;
        for (from, to, second, hours) in [
            ("2026-03-07", "2026-03-09", "2026-03-08T08:00:00Z", 23.0),
            ("2026-10-31", "2026-11-02", "2026-11-01T07:00:00Z", 25.0),
        ] {
            let asked = json!({ "every": "day", "timezone": "America/Los_Angeles", "from": from, "to": to });
            let points = track(&world, asked).await.points;
            assert_eq!(
                Vec::from_iter(points.iter().map(|point| point.value())),
                [24.0, hours, 24.0]
            );
            assert_eq!(points[1].bucket(), second);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cohorts_begin_with_the_first_event_ever() {
    let world = world(LIMITS).await;
    let login = |hours: i64, actor: &str, plan: &str| json!({ "timestamp": hours * 3_600, "event_name": "Login", "actor_id": actor, "properties": { "plan": plan } });
    world.push_columns(
        "shop",
        &[
            login(-900, "old", "free"),
            login(12, "old", "pro"),
            login(26, "new", "pro"),
            login(12, "new", "free"),
        ],
    );
    for part in [0.0, 1.0] {
        world.archive(part).await;
        for (first, timezone, expected) in [
            ("", "", "free 2026-03-04T00:00:00Z 1 1"),
            ("", "America/New_York", "free 2026-03-04T05:00:00Z 1 0"),
            (
                "in_range",
                "",
                "free 2026-03-04T00:00:00Z 1 1, pro 2026-03-04T00:00:00Z 1 0",
            ),
        ] {
            let asked = json!({
                "anchor": { "event": "Login" }, "activity": { "event": "*" }, "granularity": "day", "periods": 2,
                "from": "2026-03-01", "first": first, "timezone": timezone, "by": "properties.plan",
            });
            let answer = world
                .engine
                .cohort(&tenant("shop"), &request(asked), NOW_US)
                .await;
            let cohorts = answer.unwrap().cohorts.into_iter().map(|one| {
                format!(
                    "{} {} {} {}",
                    one.group(),
                    one.start,
                    one.actors,
                    one.entries[1].actors
                )
            });
            assert_eq!(Vec::from_iter(cohorts).join(", "), expected);
        }
    }
}
