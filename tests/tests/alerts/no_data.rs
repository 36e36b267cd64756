//! An alert whose data stops is not resolved, and one whose service recovers is.

use std::ops::Range;

use serde_json::{Value, json};
use watershed_schema::proto::TestRulesRequest;
use watershed_test_support::assert_contains;
use watershed_tests::until;

use crate::alerts::node::{
    Node, Transition, group, labels, now_ms, send, states, time, transitions, with,
};
use crate::alerts::programs::Receiver;

const END_S: i64 = 26;
/// Service, version, whether its requests fail, and the seconds in which it has one each.
const REQUESTS: [(&str, &str, bool, Range<i64>); 10] = [
    ("dies", "1", false, 0..4),
    ("dies", "1", true, 4..8),
    ("dies", "1", false, 20..END_S),
    ("off", "1", false, 0..4),
    ("off", "1", true, 4..8),
    ("recovers", "1", false, 0..4),
    ("recovers", "1", true, 4..8),
    ("recovers", "1", false, 8..END_S),
    ("deployed", "1", true, 0..8),
    ("deployed", "2", false, 8..END_S),
];

/// The rules by service, and then two by version.
fn rules() -> Vec<Value> {
    let versions = ["service_name", "service_version"];
    let sql = "SELECT service_name, count(*) AS value FROM events WHERE is_error GROUP BY 1";
    let rules = [
        json!({ "alert": "Rate", "measure": "error_rate", "above": "5%" }),
        json!({ "alert": "Slow", "measure": "latency_p95", "above": "1s" }),
        json!({ "alert": "Failed", "measure": "failed_requests", "above": 1 }),
        json!({ "alert": "Errors", "search": "is_error:true", "above": 1, "notify": ["hook", "chat"] }),
        json!({ "alert": "Sql", "sql": sql, "by": [] }),
        json!({ "alert": "Few", "measure": "requests", "below": 2 }),
        json!({ "alert": "Silent", "search": "is_request:true", "absent": true, "lookback": "6s" }),
        json!({ "alert": "Quiet", "search": "is_request:true", "absent": true }),
        json!({ "alert": "RateOfVersion", "measure": "error_rate", "above": "5%", "by": versions }),
        json!({ "alert": "SilentVersion", "search": "is_request:true", "absent": true, "lookback": "6s", "by": versions }),
    ];
    let defaults = json!({ "by": "service_name", "window": "3s", "notify": "hook" });
    Vec::from(rules.map(|rule| with(defaults.clone(), rule)))
}

/// The events are dated ahead, so the rules see the same however slowly this machine sends.
async fn send_requests(node: &Node, start_ms: i64) {
    let events = REQUESTS.into_iter().flat_map(|(service, version, fails, seconds)| {
        seconds.map(move |second| {
            json!({
                "event_type": "trace", "event_name": "GET /", "timestamp": time(start_ms + second * 1000 + 500),
                "trace_id": format!("{:032x}", fastrand::u128(1..)), "span_id": format!("{:016x}", fastrand::u64(1..)),
                "service_name": service, "service_version": version, "http_status": if fails { 500 } else { 200 },
                "duration_ms": if fails { 5000 } else { 5 },
            })
        })
    });
    send(&node.client, &Vec::from_iter(events)).await;
}

fn of_service<'a>(all: &'a [Transition], rule: &str, service: &str) -> Vec<&'a Transition> {
    let is_own = |one: &&Transition| one.rule == rule && one.labels["service_name"] == service;
    all.iter().filter(is_own).collect()
}

fn check_transitions(all: &[Transition], start_ms: i64) {
    let story = |rule: &str, service: &str| {
        // `Few` also fires at the first request of each service.
        let own = of_service(all, rule, service).into_iter();
        let own = own.filter(|one| rule != "Few" || one.at_ms > start_ms + 3000);
        let words = own.map(|one| match (&*one.state, one.reason.is_empty()) {
            ("resolved", false) => "ended",
            ("resolved", true) if service == "dies" && one.at_ms <= start_ms + 20_000 => "early",
            (state, _) => state,
        });
        Vec::from_iter(words).join(" ")
    };
    for rule in ["Rate", "Slow", "Failed", "Errors", "Sql", "RateOfVersion"] {
        let stories = ["dies", "off", "recovers"].map(|service| story(rule, service));
        let expected = [
            "firing no_data resolved",
            "firing no_data",
            "firing resolved",
        ];
        assert_eq!(stories, expected, "{rule}");
    }
    assert_eq!(story("Few", "dies"), "firing no_data resumed resolved");
    for rule in ["Silent", "Quiet", "SilentVersion"] {
        let stories = ["dies", "off", "recovers"].map(|service| story(rule, service));
        assert_eq!(stories, ["firing resolved", "firing", ""], "{rule}");
    }
    assert_eq!(story("Rate", "deployed"), "firing resolved");
    assert_eq!(story("Silent", "deployed"), "");
    assert_eq!(story("RateOfVersion", "deployed"), "firing ended");
    assert_eq!(story("SilentVersion", "deployed"), "firing ended");
}

async fn check_replay(node: &Node, all: &[Transition], start_ms: i64) {
    let request = TestRulesRequest {
        file: group("shop", &rules()),
        from: time(start_ms),
        to: time(start_ms + END_S * 1000),
        ..TestRulesRequest::default()
    };
    for rule in node.client.alerts().test(request).await.unwrap().rules {
        assert_eq!((&*rule.error, rule.warnings.len()), ("", 0), "{rule:?}");
        for service in ["dies", "off", "recovers", "deployed"] {
            let own = (rule.alerts.iter()).filter(|one| one.labels["service_name"] == service);
            let tested = own.flat_map(|one| [one.fired_at_ms, one.ended_at_ms]);
            let mut live = of_service(all, &rule.name, service);
            live.retain(|one| matches!(&*one.state, "firing" | "resolved"));
            assert_eq!(
                Vec::from_iter(tested.flatten()),
                Vec::from_iter(live.iter().map(|one| one.at_ms)),
                "{} of {service}",
                rule.name
            );
        }
    }
}

/// Waits for a webhook's entry for the rate of the service that stays off.
async fn announced(receiver: &Receiver, annotation: &str) -> Value {
    for index in 0.. {
        let body = receiver.nth("hook", index).await["body"].take();
        let found = body["alerts"].as_array().unwrap().iter().find(|alert| {
            (alert["labels"]["alertname"] == "Rate" && alert["labels"]["service_name"] == "off")
                && alert["annotations"][annotation].is_string()
        });
        if let Some(alert) = found {
            return alert.clone();
        }
    }
    unreachable!()
}

#[tokio::test(flavor = "multi_thread")]
async fn end_of_the_data_is_no_recovery_for_any_kind_of_rule() {
    let receiver = Receiver::start();
    let (hook, chat) = (receiver.url("hook"), receiver.url("chat"));
    let settings = format!("[alerts.destinations]\nhook.webhook = '{hook}'\nchat.slack = '{chat}'");
    let node = Node::start(&settings).await;
    node.apply(&group("shop", &rules())).await;
    let start_ms = now_ms() / 1000 * 1000 + 10_000;
    send_requests(&node, start_ms).await;
    let end_ms = start_ms + END_S * 1000;
    // A busy machine falls behind, so each step has a deadline of its own.
    for at_ms in (start_ms..=end_ms).step_by(2000) {
        until("the rules go on", async || {
            let groups = node.client.alerts().list().await.unwrap().groups;
            (groups[0].rules.iter()).all(|rule| rule.evaluated_at_ms >= at_ms)
        })
        .await;
    }
    let mut all = Vec::new();
    until("each rule has seen the return", async || {
        all = transitions(&node.client).await;
        all.retain(|one| one.at_ms <= end_ms);
        rules().iter().all(|rule| {
            let own = of_service(&all, rule["alert"].as_str().unwrap(), "dies");
            (own.last()).is_some_and(|one| one.state == "resolved" && one.at_ms > start_ms + 8000)
        })
    })
    .await;
    check_transitions(&all, start_ms);

    let silent = announced(&receiver, "no_data").await;
    assert_eq!(silent["status"], "firing");
    assert_contains(
        silent["annotations"]["no_data"].as_str().unwrap(),
        &time(start_ms + 7500),
    );
    let (listed, _) = node.server.cli(&["alerts", "list"]);
    assert_contains(&listed, "no data since");

    let off = labels(&[("service_name", "off")]);
    let other = node.client.clone().with_tenant("other").unwrap();
    assert_eq!(other.alerts().dismiss(off.clone()).await.unwrap(), 0);
    let (_, output) = node.server.cli(&["alerts", "dismiss", "service_name=off"]);
    assert_contains(
        &String::from_utf8_lossy(&output.stderr),
        "dismissed 10 alerts",
    );
    assert_eq!(announced(&receiver, "ended").await["status"], "resolved");
    // `Quiet` still matches it, for an hour.
    let dismissed_ms = node.rule("Quiet", |_| true).await.evaluated_at_ms;
    node.rule("Quiet", |rule| rule.evaluated_at_ms > dismissed_ms + 1000)
        .await;
    assert_eq!(node.client.alerts().dismiss(off).await.unwrap(), 0);
    let chats = || Value::from(receiver.received("chat")).to_string();
    until("the chat has the end", async || {
        chats().contains("[ENDED] Errors")
    })
    .await;
    assert_contains(&chats(), "*no data*");

    // The rules leave the processor to their test.
    let resting = group("shop", &rules()).replace(r#""interval":"1s""#, r#""interval":"1h""#);
    node.client.alerts().apply(&resting).await.unwrap();
    check_replay(&node, &all, start_ms).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_of_nothing_but_errors_is_resolved_and_an_alert_with_data_is_not_dismissed() {
    let node = Node::start("").await;
    let rule = |name, window| json!({ "alert": name, "search": "level:error", "by": "service", "window": window });
    node.apply(&group("jobs", &[rule("Brief", "3s"), rule("Long", "1h")]))
        .await;
    let at = time(now_ms() + 5000);
    let event = json!({ "event_type": "log", "event_name": "log", "log_level": "error", "service_name": "cron", "timestamp": at });
    send(&node.client, &[event]).await;
    let history = node.history("Brief", 2).await;
    assert_eq!((&*history[1].state, &*history[1].reason), ("resolved", ""));
    node.becomes("Long", "firing").await;
    assert_eq!(node.client.alerts().dismiss(labels(&[])).await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_with_alerts_share_their_scans_and_keep_their_own_results() {
    const RULES: i64 = 20;
    let node = Node::start("").await;
    let rule = |n| json!({ "alert": format!("R{n}"), "search": format!("service:s{n} level:error"), "window": "4s" });
    let rules = group("many", &Vec::from_iter((0..RULES).map(rule)));
    node.apply(&rules.replace("\"1s\"", "\"2s\"")).await;
    let start_ms = now_ms() + 8000;
    let line = |n: i64, level: &str, second: i64| {
        let at = time(start_ms + second * 1000);
        json!({ "event_type": "log", "event_name": "log", "log_level": level, "service_name": format!("s{n}"), "timestamp": at })
    };
    // The odd services die at their error.
    let lines = (0..RULES).flat_map(|n| {
        let others =
            (-1..if n % 2 == 0 { 10 } else { 0 }).map(move |second| line(n, "info", second));
        others.chain([line(n, "error", 0)])
    });
    send(&node.client, &Vec::from_iter(lines)).await;
    for n in 0..RULES {
        let end = if n % 2 == 0 { "resolved" } else { "no_data" };
        let history = node.history(&format!("R{n}"), 2).await;
        assert_eq!(states(&history), ["firing", end], "R{n}");
    }

    let count = || {
        let names = [
            "watershed_query_scans_total",
            r#"watershed_rule_evaluations_total{result="ok"}"#,
        ];
        names.map(|name| node.server.metric(name))
    };
    let ([scans, evaluations], mut now) = (count(), [0.0; 2]);
    until("five evaluations of each rule", async || {
        now = count();
        now[1] >= evaluations + 5.0 * RULES as f64
    })
    .await;
    let each = (now[0] - scans) / (now[1] - evaluations) * RULES as f64;
    assert!((1.0..4.0).contains(&each), "{each} scans for all rules");
}
