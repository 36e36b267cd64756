//! Each kind of rule fires and resolves. The events repeat every three seconds and are written ahead
//! of time, so each cycle has the same transitions, however slow the machine is.

use serde_json::{Value, json};
use watershed_tests::{texts, until};

use crate::alerts::node::{Node, Transition, group, now_ms, parsed, send, time, transitions, with};

const CYCLE_MS: i64 = 3_000;
const CYCLES: i64 = 40;

/// The transitions of one cycle: second, rule, state, labels and value.
const EXPECTED: &str = "\
1 Above firing service=cart 3
1 Absent resolved 0
1 Any firing 4
1 Below resolved 0
1 New firing change=new 1
1 Panel firing service_name=cart 3
1 Persons firing 2
1 Returned firing change=returned 1
1 Silent resolved service=mailer 0
1 Unpaid firing order=2 25
2 Above resolved service=cart 3
2 Absent firing 0
2 Any resolved 4
2 Below firing 0
2 New resolved change=new 1
2 Panel resolved service_name=cart 3
2 Persons resolved 2
2 Returned resolved change=returned 1
2 Silent firing service=mailer 0
2 Unpaid resolved order=2 25";

fn rules() -> Vec<Value> {
    let unpaid = "SELECT resource_id AS \"order\", duration_ms AS value FROM events
        WHERE event_type = 'trace' AND event_name = 'payment'
          AND resource_id NOT IN (SELECT db_row_id FROM events WHERE db_table = 'orders')";
    let panel =
        json!({ "query": { "search": "level:error", "by": "service_name" }, "display": "bars" });
    let persons = json!({ "query": { "count": { "event": "Signup", "aggregate": "unique" } } });
    let rules = [
        json!({ "alert": "Above", "search": "level:error", "by": "service", "above": 1 }),
        json!({ "alert": "Any", "search": "level:error" }),
        json!({ "alert": "Never", "search": "level:error", "above": 4 }),
        json!({ "alert": "Below", "search": "level:error", "below": 4 }),
        json!({ "alert": "Absent", "search": "heartbeat", "absent": true }),
        json!({ "alert": "Silent", "search": "heartbeat", "absent": true, "by": "service" }),
        json!({ "alert": "Unpaid", "sql": unpaid }),
        json!({ "alert": "New", "errors": "new" }),
        json!({ "alert": "Returned", "errors": "returned" }),
        json!({ "alert": "Panel", "panel": panel, "above": 2 }),
        json!({ "alert": "Persons", "panel": persons, "above": 1 }),
        // It would keep itself firing if it saw the transitions.
        json!({ "alert": "Echo", "search": "service:watershed" }),
    ];
    Vec::from(rules.map(|rule| with(rule, json!({ "window": "1s" }))))
}

fn exception(kind: &str) -> Value {
    json!({ "event_type": "log", "event_name": "exception", "error_type": kind, "error_message": "it broke" })
}

/// The events at the end of the cycle's first second, which is still in that second's window.
fn burst(start_ms: i64, cycle: i64) -> Vec<Value> {
    let log = |service, level, message| json!({ "event_type": "log", "event_name": "log", "service_name": service, "log_level": level, "log_message": message });
    let payment = |order| json!({ "event_type": "trace", "event_name": "payment", "resource_id": order, "duration_ms": 25 });
    let signup = |user| json!({ "event_type": "track", "event_name": "Signup", "actor_id": user });
    let mut events =
        Vec::from(["cart", "cart", "cart", "web"].map(|name| log(name, "error", "failed")));
    events.extend([
        log("mailer", "info", "heartbeat"),
        payment("1"),
        payment("2"),
    ]);
    events.push(json!({ "event_type": "cdc", "event_name": "orders.insert", "db_table": "orders", "db_row_id": "1" }));
    events.extend(["ann", "ann", "bob"].map(signup));
    let unique = format!("{}Error", "X".repeat(usize::try_from(cycle + 3).unwrap()));
    events.extend([&unique, "KnownError", "FixedError"].map(exception));
    let at = time(start_ms + cycle * CYCLE_MS + 1000);
    let stamp = |(event, number)| {
        with(
            event,
            json!({ "timestamp": at, "id": format!("{cycle}-{number}") }),
        )
    };
    // The tenant goes on, so its errors have ended and not its data.
    let later = time(start_ms + cycle * CYCLE_MS + 2000);
    let later = json!({ "event_type": "track", "event_name": "Later", "timestamp": later, "id": cycle.to_string() });
    events
        .into_iter()
        .zip(0..)
        .map(stamp)
        .chain([later])
        .collect()
}

fn line(change: &Transition, cycle_ms: i64) -> String {
    let is_shown =
        |(name, _): &(&String, _)| !["alertname", "fingerprint"].contains(&name.as_str());
    let labels = change.labels.iter().filter(is_shown);
    let labels = String::from_iter(labels.map(|(name, value)| format!(" {name}={value}")));
    let (second, value) = (
        (change.at_ms - cycle_ms) / 1000,
        change.data()["value"].as_f64(),
    );
    let value = value.map_or_else(|| change.reason.clone(), |value| value.to_string());
    format!("{second} {} {}{labels} {value}", change.rule, change.state)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_fires_and_resolves() {
    let node = Node::start("").await;
    let old = |kind| {
        with(
            exception(kind),
            json!({ "timestamp": time(now_ms() - 86_400_000), "workflow_id": "import:past" }),
        )
    };
    send(&node.client, &["KnownError", "FixedError"].map(old)).await;
    let sql = "SELECT error_fingerprint FROM events WHERE error_type = 'FixedError'";
    let path = format!("/v1/errors/{}/status", texts(&node.client, sql).await[0]);
    parsed(&node.post(&path, r#"{"status": "resolved"}"#));
    let start_ms = (now_ms() / 1000 - 2) * 1000;
    let events = (0..CYCLES).flat_map(|cycle| burst(start_ms, cycle));
    send(&node.client, &Vec::from_iter(events)).await;
    node.apply(&group("kinds", &rules())).await;

    // The events that were late count at their arrival, which must have left the window.
    let cycle_ms = start_ms + ((now_ms() + 1000 - start_ms) / CYCLE_MS + 1) * CYCLE_MS;
    let mut cycle = Vec::new();
    until("a whole cycle", async || {
        cycle = transitions(&node.client).await;
        cycle.retain(|one| one.at_ms > cycle_ms && one.at_ms <= cycle_ms + CYCLE_MS);
        cycle.len() >= EXPECTED.lines().count()
    })
    .await;
    node.client.alerts().delete("kinds").await.unwrap();
    let lines = Vec::from_iter(cycle.iter().map(|change| line(change, cycle_ms)));
    assert_eq!(lines, Vec::from_iter(EXPECTED.lines()));

    for (rule, count) in [("Above", 3), ("Any", 4), ("Panel", 3), ("Persons", 3)] {
        let data = cycle.iter().find(|one| one.rule == rule).unwrap().data();
        let link = data["link"].as_str().unwrap();
        assert_eq!(node.events_of(link), count, "{link}");
    }

    let new = cycle.iter().find(|one| one.rule == "New").unwrap();
    let (link, fingerprint) = (&new.data()["link"], &new.labels["fingerprint"]);
    let (_, page) = link.as_str().unwrap().split_once("errors?").unwrap();
    assert!(page.contains(&format!("&id={fingerprint}&")), "{link}");

    // A test over the past finds the same alerts.
    let path = format!(
        "/v1/rules/test?from={}&to={}",
        time(cycle_ms),
        time(cycle_ms + 2000)
    );
    let tested = parsed(&node.post(&path, &group("kinds", &rules())));
    let summary = &tested["rules"][7]["alerts"][0]["annotations"]["summary"];
    assert!(summary.as_str().unwrap().ends_with("XError: it broke"));
    for rule in tested["rules"].as_array().unwrap() {
        let fired = rule["alerts"].as_array().unwrap().iter();
        let fired = fired.filter(|alert| alert["fired_at_ms"] != cycle_ms);
        let fired =
            fired.map(|alert| json!([alert["fired_at_ms"], alert["labels"], alert["value"]]));
        let live = cycle
            .iter()
            .filter(|one| rule["name"] == one.rule && one.state == "firing");
        let live = live.map(|one| json!([one.at_ms, one.labels, one.data()["value"]]));
        assert_eq!(Value::from_iter(fired), Value::from_iter(live), "{rule}");
    }
}
