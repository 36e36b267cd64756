//! Samples represent the events of their tenant, and find causes that last a minute.

use serde_json::{Value, json};

use super::shop::{FLUSHING, Shop, VISITS_PER_HOUR, Visit, time};

const HOURS: i64 = 12;
const VISITS: i64 = HOURS * VISITS_PER_HOUR;
const IN_THE_MINUTE: i64 = 400;
const MAP: &str = "/v1/services/map?$day";
const PATTERNS: &str = "/v1/logs/patterns?$day&sample=true";
const SLOW: &str = "/v1/outliers?$day&q=is_request:true&selection=duration_ms:4000&sample=true";
const STALLED: &str = "/v1/outliers?$day&q=is_request:true&selection=duration_ms:20000&sample=true";

/// It grows with the time, but is the same in each run, and so are the samples.
fn id_time(visit: &Visit) -> i64 {
    1_800_000_000 - visit.number * 3_600 / VISITS_PER_HOUR
}

/// Every eleventh visit waits for a replica, and those of the minute for another. Every fifth sends a message.
fn events(visit: &Visit) -> Vec<Value> {
    let (n, mut all) = (visit.number, visit.events());
    let cause = [
        (n >= VISITS, 20_000, "stalled"),
        (n % 11 == 0, 4_000, "slow"),
    ];
    if let Some((_, duration_ms, replica)) = cause.into_iter().find(|one| one.0) {
        all[..2]
            .iter_mut()
            .for_each(|span| span["duration_ms"] = json!(duration_ms));
        all[2]["attributes"]["replica"] = json!(replica);
        all[2]["actor_id"] = json!("erased");
    }
    all.extend([all[3].clone(), all[3].clone()]);
    if n % 5 == 0 && (VISITS_PER_HOUR..VISITS).contains(&n) {
        let (service, wait_s) = if n % 2 == 0 {
            ("soon", 60)
        } else {
            ("late", 3_600)
        };
        let links = json!([{ "trace_id": visit.trace, "span_id": visit.span_id(1) }]);
        let kept = [8, 16, 0][usize::try_from(n % 3).expect("an index")];
        let id = String::from_iter(
            visit.trace[..kept]
                .chars()
                .chain(visit.trace[kept..].chars().rev()),
        );
        let job = json!({
            "timestamp": time(visit.at_s + wait_s), "trace_id": id, "span_id": visit.span_id(3), "duration_ms": 1,
            "service_name": service, "msg_operation": "process", "data": { "kind": 5, "links": links },
        });
        all.push(visit.event("trace", "job", job));
    }
    let has_failed = n >= VISITS + IN_THE_MINUTE - 60;
    all[4]["properties"] = json!({ "plan": if n % 4 == 1 { "free" } else { "paid" } });
    if has_failed {
        all.push(visit.event(
            "log",
            "log",
            json!({ "log_level": "error", "log_message": "lost", "error_type": "CartLost" }),
        ));
    } else if n % 2 == 0 {
        all.push(visit.event(
            "track",
            "Bought",
            json!({ "actor_id": all[4]["actor_id"], "timestamp": time(visit.at_s + 5) }),
        ));
    }
    all
}

#[track_caller]
fn assert_near(found: &Value, expected: i64, tolerance: f64) {
    let ratio = found.as_f64().expect("a number") / expected as f64;
    assert!(
        (ratio - 1.0).abs() <= tolerance,
        "{found} instead of {expected}"
    );
}

fn entry<'a>(list: &'a Value, key: &str, part: &str) -> &'a Value {
    let mut all = list.as_array().expect("a list").iter();
    all.find(|one| one[key].to_string().contains(part))
        .unwrap_or_else(|| panic!("no {part} in {list}"))
}

fn check_samples(shop: &Shop) {
    let (visits, jobs) = (VISITS + IN_THE_MINUTE, (VISITS - VISITS_PER_HOUR) / 10);
    let (map, patterns, largest) = (
        shop.json(MAP),
        shop.json(PATTERNS),
        shop.json("/v1/usage/largest"),
    );
    assert!(!patterns.to_string().contains("theirs"), "{patterns}");
    for response in [&map, &largest] {
        assert!(
            response["share"].as_f64().expect("a share") < 0.5,
            "{response}"
        );
        assert!(!response.to_string().contains("theirs"), "{response}");
    }
    for (to, calls, tolerance) in [
        ("api", visits, 0.15),
        ("postgresql", visits, 0.0),
        ("soon", jobs, 0.25),
        ("late", jobs, 0.25),
    ] {
        assert_near(&entry(&map["edges"], "to", to)["calls"], calls, tolerance);
    }
    let loaded = entry(&patterns["patterns"], "template", "loaded");
    assert_eq!(loaded["count"], 3 * visits);
    assert_near(&loaded["trend"][17], 3 * VISITS_PER_HOUR * 24 / 30, 0.05);
    assert_ne!(loaded["example"], loaded["template"]);
    assert_eq!(
        entry(&patterns["patterns"], "template", "lost")["count"],
        60
    );
    assert_eq!(
        shop.json("/v1/logs/patterns?$day")["patterns"][0]["count"],
        3 * visits
    );
    assert_near(
        &entry(&largest["attributes"], "name", "replica")["events"],
        visits,
        0.4,
    );

    for (request, cause, traces) in [
        (SLOW, "slow", VISITS / 11 + 1),
        (STALLED, "stalled", IN_THE_MINUTE),
    ] {
        let found = shop.json(request);
        assert_eq!(
            found["different"][0]["values"][0]["value"], cause,
            "{found}"
        );
        assert_eq!(
            (&found["selected"], &found["is_estimate"]),
            (&json!(2 * traces), &json!(true))
        );
        assert_near(&found["total"], 2 * (visits + jobs), 0.4);
        assert!(!found.to_string().contains("theirs"), "{found}");
    }
    assert_eq!(
        shop.json(&SLOW.replace("&sample=true", ""))["total"],
        2 * (visits + jobs)
    );
}

fn check_dropoff(shop: &Shop) {
    let funnel = json!({ "steps": [{ "event": "Viewed" }, { "event": "Bought" }], "within": "1h", "from": "$from" });
    let body = json!({ "funnel": funnel, "step": 2, "sample": true });
    let found = shop.json(&format!("/v1/analytics/dropoff {body}"));
    assert_eq!(found["share"], 1.0);
    let first = [0, 1].map(|at| {
        (
            found["features"][at]["label"].clone(),
            found["features"][at]["left"].clone(),
        )
    });
    let expected = [
        ("properties.plan = free", (VISITS + IN_THE_MINUTE) / 4),
        ("browser: CartLost", 60),
    ];
    assert_eq!(
        first,
        expected.map(|(label, left)| (json!(label), json!(left)))
    );
}

#[tokio::test]
async fn samples_represent_both_tiers_and_only_the_events_that_the_tenant_has() {
    let mut shop = Shop::new(1_024, &[FLUSHING]);
    let mut visits = shop.visits(0..HOURS + 2);
    visits.retain(|visit| visit.number < VISITS + IN_THE_MINUTE);
    let minute_s = visits[1_000].at_s;
    for visit in &mut visits {
        if visit.number >= VISITS {
            visit.at_s = minute_s + visit.number % 60;
        }
        // Ids begin with a time, with zeros or with neither.
        match visit.number % 3 {
            0 => visit
                .trace
                .replace_range(..8, &format!("{:08x}", id_time(visit))),
            1 => visit.trace.replace_range(..16, &"0".repeat(16)),
            _ => {}
        }
    }
    // Another tenant has the same traces in the same files.
    let theirs = visits.iter().step_by(11).flat_map(events).map(|mut event| {
        event["attributes"] = json!({ "theirs": 1 });
        (event["service_name"], event["log_message"]) = (json!("theirs"), json!("theirs"));
        event
    });
    shop.store("another", &Vec::from_iter(theirs));
    // The roots of a quarter of the day arrive late, so these traces are in both tiers.
    let late_from = time(visits[900].at_s);
    let (late, early): (Vec<_>, Vec<_>) = (visits.iter().flat_map(events)).partition(|event| {
        event["service_name"] == "web" && event["timestamp"].as_str() > Some(late_from.as_str())
    });
    shop.store_settled(early).await;
    shop = shop.restart(&["flush_interval=1h"]);
    shop.store("default", &late);
    check_samples(&shop);
    check_dropoff(&shop);

    shop.run(&["lake", "delete", "--tenant=default", "--actor=erased"]);
    assert!(!shop.ask(STALLED).contains("stalled"));
    assert_near(
        &entry(&shop.json(MAP)["edges"], "to", "postgresql")["calls"],
        VISITS * 10 / 11,
        0.15,
    );
}

#[tokio::test]
async fn dropoff_finds_a_minute_of_usual_traffic() {
    let shop = Shop::new(256, &[FLUSHING]);
    let (mut all, mut theirs) = (Vec::new(), Vec::new());
    for mut visit in shop.visits(0..22) {
        // Every other minute has ten visits.
        visit.at_s -= visit.at_s % 120;
        let (n, mut events) = (visit.number, visit.events());
        let failure = |name| {
            visit.event(
                "log",
                "log",
                json!({ "error_type": name, "actor_id": events[4]["actor_id"] }),
            )
        };
        if (1_000..1_010).contains(&n) {
            all.push(failure("CartLost"));
            theirs.push(failure("Another"));
        } else if n % 100 != 50 {
            let bought = json!({ "actor_id": events[4]["actor_id"], "timestamp": time(visit.at_s + 5), "trace_id": null });
            all.push(visit.event("track", "Bought", bought));
        }
        all.append(&mut events);
    }
    shop.store("another", &theirs);
    shop.store_settled(all).await;
    let funnel = json!({ "steps": [{ "event": "Viewed" }, { "event": "Bought" }], "within": "1h", "from": "$from" });
    let cause = || {
        let body = json!({ "funnel": funnel, "step": 2 });
        let found = shop.json(&format!("/v1/analytics/dropoff {body}"));
        assert_eq!(
            found["features"][0]["label"], "browser: CartLost",
            "{found}"
        );
        found["features"][0]["left"].clone()
    };
    assert_eq!(cause(), 10);
    shop.run(&["lake", "delete", "--tenant=default", "--actor=user1000x"]);
    assert_eq!(cause(), 9);
}

#[tokio::test]
async fn outliers_of_the_whole_day_are_estimated_only_on_request() {
    let shop = Shop::new(256, &[FLUSHING]);
    let visits = shop.visits(0..22);
    let spans = visits.iter().flat_map(|visit| {
        let mut spans = visit.events()[..3].to_vec();
        if visit.number % 2 == 0 {
            (spans[0]["duration_ms"], spans[0]["host_name"]) = (json!(4_000), json!("slow"));
        }
        spans
    });
    shop.store_settled(spans.collect()).await;
    let slow = "/v1/outliers?$day&q=duration_ms:*&selection=duration_ms:4000";
    let estimated = shop.json(&format!("{slow}&sample=true"));
    assert_eq!(estimated["selected"], 3_300);
    assert_near(&estimated["total"], 19_800, 0.2);
    assert!(
        estimated["different"].to_string().contains("slow"),
        "{estimated}"
    );
    assert_eq!(estimated["is_estimate"], true);
    let exact = shop.json(slow);
    assert_eq!(exact["total"], 19_800);
    assert_eq!(exact["is_estimate"], false);
}

#[tokio::test]
async fn new_patterns_are_exact_beside_a_storm() {
    let shop = Shop::new(256, &[FLUSHING]);
    let (visits, mut all) = (shop.visits(0..8), Vec::new());
    let name = |at: usize| {
        "ant bee cat dog eel fox gnu hen ibis jay kiwi lark mole newt owl pig quail rat seal toad"
            .split(' ')
            .nth(at)
            .unwrap()
    };
    for (at, visit) in visits.iter().enumerate() {
        let mut add = |count: usize, level: &str, text: String| {
            let line = json!({ "log_level": level, "log_message": text, "trace_id": null });
            all.extend(vec![visit.event("log", "log", line); count]);
        };
        let (is_recent, own) = (at < visits.len() / 2, name(at % 1_200 / 60));
        add(2, "info", format!("served request {at}"));
        add(
            6 * usize::from(is_recent),
            "error",
            format!("connection {at} was refused"),
        );
        match at % 60 {
            7 => add(40, "info", format!("{own} job copied {own}s")),
            19 if is_recent => add(20, "warn", format!("{own}s lag behind their {own} by far")),
            31 if is_recent => add(3, "fatal", format!("{own}'s {own}house burns")),
            _ => {}
        }
    }
    shop.store_settled(all).await;
    let from = time(visits[visits.len() / 2 - 1].at_s);
    let found = shop.json(&format!("/v1/logs/patterns?from={from}&to=$to&sample=true"));
    let patterns = found["patterns"].as_array().unwrap();
    let new = Vec::from_iter(patterns.iter().filter(|one| one["is_new"] == true));
    assert_eq!((patterns.len(), new.len()), (62, 41), "{found}");
    assert!(new.iter().all(|one| one["level"] != "info"));
}
