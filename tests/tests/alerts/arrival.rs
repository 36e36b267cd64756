//! Rules see long and late events when they arrive, live and in a test, and imported ones never.

use std::time::Duration;

use fastrand::Rng;
use serde_json::{Value, json};
use watershed_schema::proto::TestRulesRequest;
use watershed_test_support::assert_contains;
use watershed_tests::{number, texts, until};

use crate::alerts::node::{Node, group, now_ms, send, states, time, transitions, with};

const MINUTE_MS: i64 = 60_000;
const WINDOW_MS: i64 = 4000;

/// A request that has failed with an exception.
fn failure(service: &str, error: &str, age_ms: i64) -> Value {
    json!({
        "event_type": "trace", "event_name": "report", "timestamp": time(now_ms() - age_ms), "duration_ms": age_ms,
        "trace_id": format!("{:032x}", fastrand::u128(1..)), "span_id": format!("{:016x}", fastrand::u64(1..)),
        "service_name": service, "http_status": 500, "error_type": error, "error_message": "it broke",
    })
}

fn imported(event: Value) -> Value {
    with(event, json!({ "workflow_id": "import:history" }))
}

/// Each of them fires for any [`failure`].
fn rules(window: &str) -> Vec<Value> {
    let sql = "SELECT service_name, count(*) AS value FROM events WHERE is_error GROUP BY 1";
    let by = |rule| with(rule, json!({ "by": "service_name" }));
    let rules = [
        by(json!({ "alert": "Search", "search": "is_error:true" })),
        by(json!({ "alert": "Failed", "measure": "failed_requests", "above": 0 })),
        by(json!({ "alert": "Slow", "measure": "latency_p95", "above": 0 })),
        by(json!({ "alert": "Exceptions", "measure": "exceptions", "above": 0 })),
        json!({ "alert": "New", "errors": "new" }),
        json!({ "alert": "Sql", "sql": sql }),
        json!({ "alert": "Count", "panel": { "query": { "count": { "event": "report" } } } }),
    ];
    Vec::from(rules.map(|rule| with(rule, json!({ "window": window }))))
}

async fn evaluated(node: &Node, at_ms: i64) {
    until("the rules go on", async || {
        let groups = node.client.alerts().list().await.unwrap().groups;
        let mut rules = groups.iter().flat_map(|group| &group.rules);
        rules.all(|rule| rule.evaluated_at_ms >= at_ms)
    })
    .await;
}

async fn restart(node: Node, settings: &str, pause: Duration) -> Node {
    node.server.kill();
    std::fs::write(node.dir.path().join("settings.toml"), settings).unwrap();
    passed(now_ms() + i64::try_from(pause.as_millis()).unwrap()).await;
    Node::start_in(node.dir, &[]).await
}

async fn passed(at_ms: i64) {
    until("the time has come", async || now_ms() >= at_ms).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_job_fires_each_kind_of_rule_and_an_import_none() {
    let node = Node::start("").await;
    let history = (6..50).map(|minutes| imported(failure("old", "Old", minutes * MINUTE_MS)));
    send(&node.client, &Vec::from_iter(history)).await;
    let other = node.client.clone().with_tenant("other").unwrap();
    send(&other, &[failure("foreign", "Foreign", 10 * MINUTE_MS)]).await;
    let mut all = rules("5m");
    all.push(json!({ "alert": "Silent", "search": "", "absent": true, "by": "service_name" }));
    node.apply(&group("jobs", &all)).await;
    evaluated(&node, now_ms()).await;
    assert_eq!(transitions(&node.client).await, []);

    send(&node.client, &[failure("cron", "Late", 10 * MINUTE_MS)]).await;
    for rule in rules("5m") {
        let name = rule["alert"].as_str().unwrap();
        let alerts = node.becomes(name, "firing").await.alerts;
        assert_eq!((alerts.len(), alerts[0].value > 0.0), (1, true), "{name}");
        if matches!(name, "Search" | "Failed" | "Slow" | "Exceptions") {
            assert_eq!(node.events_of(&alerts[0].link), 1, "{name}");
        }
    }
    let request = TestRulesRequest {
        file: group("jobs", &all[..1]),
        since: "1h".to_owned(),
        ..TestRulesRequest::default()
    };
    let tested = node.client.alerts().test(request).await.unwrap();
    assert_contains(&tested.rules[0].warnings.concat(), "imported events");
}

/// The rules wait while the events arrive, and then make up for it. So no event is on its way during an evaluation.
#[tokio::test(flavor = "multi_thread")]
async fn live_rules_and_their_test_agree_with_the_arrivals() {
    let mut random = Rng::with_seed(watershed_tests::seed(1));
    let settings = "flush_interval = '2s'\nalerts.paused = true";
    let node = Node::start(settings).await;
    let rules = rules(&format!("{WINDOW_MS}ms"));
    let groups = [("plain", "0s", &rules[..]), ("offset", "2s", &rules[..2])].map(|(name, offset, rules)| {
        json!({ "name": name, "interval": "2s", "query_offset": offset, "rules": rules })
    });
    let (file, alerts) = (
        json!({ "groups": groups }).to_string(),
        node.client.alerts(),
    );
    alerts.apply(&file).await.unwrap();
    let start_ms = now_ms() + 2000;
    for step in 0..14 {
        passed(start_ms + step * 900).await;
        let ages = [1, 1500, 3000, 7 * MINUTE_MS, 3 * 24 * 60 * MINUTE_MS];
        let (service, age_ms) = (format!("s{}", random.u8(..4)), random.choice(ages).unwrap());
        let error = format!("Error{}", random.uppercase().min('E'));
        send(&node.client, &[failure(&service, &error, age_ms)]).await;
    }
    let end_ms = now_ms() + 2000 + WINDOW_MS + 2000;
    let node = restart(node, "", Duration::ZERO).await;
    for at_ms in (start_ms..end_ms + 2000).step_by(2000) {
        evaluated(&node, at_ms).await;
    }
    let listed = node.client.alerts().list().await.unwrap().groups;
    // From here on the rules leave the processor to their tests.
    let resting = file.replace(r#""interval":"2s""#, r#""interval":"1h""#);
    node.client.alerts().apply(&resting).await.unwrap();
    let sql = "SELECT service_name, CAST(timestamp AS BIGINT), CAST(ingested_at AS BIGINT) FROM events WHERE event_type = 'trace'";
    let events: Vec<(String, i64, i64)> = node.client.query_as(sql, ()).await.unwrap();
    assert!(
        number(
            &node.client,
            "SELECT count(*) FROM events WHERE _tier = 'lake'"
        )
        .await
            > 0
    );

    for (definition, offset_ms) in groups.iter().zip([0, 2000]) {
        let own = listed
            .iter()
            .find(|one| definition["name"] == one.name)
            .unwrap();
        let from_ms = start_ms / 2000 * 2000 + own.rules[0].evaluated_at_ms % 2000 - 2000;
        let request = TestRulesRequest {
            file: json!({ "groups": [definition] }).to_string(),
            from: time(from_ms),
            to: time(end_ms),
            ..TestRulesRequest::default()
        };
        let tested = node.client.alerts().test(request).await.unwrap().rules;
        for rule in &tested {
            let changes = rule.alerts.iter().flat_map(|alert| {
                let times = [alert.fired_at_ms, alert.ended_at_ms].into_iter().flatten();
                times.map(|at_ms| (at_ms, alert.labels.clone()))
            });
            let mut changes = Vec::from_iter(changes);
            changes.sort();
            assert!(!changes.is_empty() && rule.error.is_empty(), "{rule:?}");
            let mut live = Vec::new();
            until("the transitions are stored", async || {
                let all = transitions(&node.client).await.into_iter().filter(|one| {
                    (&one.group, &one.rule) == (&rule.group, &rule.name)
                        && one.at_ms <= end_ms
                        && matches!(&*one.state, "firing" | "resolved")
                });
                live = Vec::from_iter(all.map(|one| (one.at_ms, one.labels)));
                live.len() >= changes.len()
            })
            .await;
            assert_eq!(live, changes, "{} of {}", rule.name, rule.group);
        }
        let alerts = &tested
            .iter()
            .find(|rule| rule.name == "Search")
            .unwrap()
            .alerts;
        for at_ms in (from_ms..=end_ms).step_by(2000) {
            for service in ["s0", "s1", "s2", "s3"] {
                let is_seen = events.iter().any(|(own, time_us, arrival_us)| {
                    let age_us =
                        (at_ms - offset_ms) * 1000 - (arrival_us - offset_ms * 1000).max(*time_us);
                    own == service && (0..WINDOW_MS * 1000).contains(&age_us)
                });
                let fires = alerts.iter().any(|one| {
                    let times = one.active_at_ms..one.ended_at_ms.unwrap_or(i64::MAX);
                    one.labels["service_name"] == service && times.contains(&at_ms)
                });
                assert_eq!(fires, is_seen, "{service} at {at_ms}: {events:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn window_reads_late_events_of_both_tiers_but_no_history() {
    for (flush, is_archived) in [("1h", false), ("1s", true)] {
        let node = Node::start(&format!(
            "flush_interval = '{flush}'\nlake.compaction = false"
        ))
        .await;
        let store = async |events: Vec<Value>| {
            send(&node.client, &events).await;
            until("they are in their tier", async || {
                let shards = node.client.status().await.unwrap().shards;
                !is_archived || shards.iter().all(|one| one.archived_seq == one.tail_seq)
            })
            .await;
        };
        let many = || (0..500).map(|_| failure("old", "Old", 24 * 60 * MINUTE_MS));
        store(many().collect()).await;
        let from_ms = now_ms() + 1;
        passed(from_ms + 1).await;
        store(many().map(imported).collect()).await;
        store(vec![failure("cron", "Late", 48 * 60 * MINUTE_MS)]).await;
        let sql = format!(
            "SELECT count(*) FROM events WHERE _is_seen(timestamp, ingested_at, workflow_id, 0, {from_ms}000, {}999)",
            now_ms()
        );
        assert_eq!(number(&node.client, &sql).await, 1);
        let decoded = node.server.metric("watershed_query_rows_decoded_total");
        assert!(decoded < 10.0, "{decoded} with {flush}");

        // Each window has the rows of the plain definition, also when cached states are used again.
        let times = [-72, -47, -23].map(|hours| from_ms + hours * 60 * MINUTE_MS);
        let times = [&times[..], &[from_ms, now_ms() + 1]].concat();
        for (at, from_ms) in times.iter().enumerate() {
            for (to_ms, offset_us) in times[at + 1..].iter().zip([0, 1000, 0, 3_600_000_000_i64]) {
                let (from_us, to_us) = (from_ms * 1000, to_ms * 1000);
                let own = format!(
                    "_is_seen(timestamp, ingested_at, workflow_id, {offset_us}, {from_us}, {to_us})"
                );
                let plain = format!(
                    "greatest(CAST(timestamp AS BIGINT), CASE WHEN workflow_id IS NULL THEN CAST(ingested_at AS BIGINT) - {offset_us} END)
                     BETWEEN {from_us} AND {to_us}"
                );
                let counts = async |condition: &str| {
                    let sql = format!(
                        "SELECT concat(service_name, count(*)) FROM events WHERE {condition} GROUP BY service_name ORDER BY 1"
                    );
                    texts(&node.client, &sql).await
                };
                assert_eq!(counts(&own).await, counts(&plain).await, "{own}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn time_in_which_the_node_was_down_is_no_silence_of_a_service() {
    let node = Node::start("alerts.paused = true").await;
    let rule = json!({ "alert": "Silent", "search": "", "absent": true, "by": "service_name", "window": "2s" });
    let file = group("services", &[rule]);
    node.client.alerts().apply(&file).await.unwrap();
    send(&node.client, &[failure("shop", "Any", 1)]).await;
    let down_until_ms = now_ms() + 5000;
    let node = restart(node, "", Duration::from_secs(5)).await;
    let history = node.history("Silent", 1).await;
    assert_eq!(states(&history), ["firing"]);
    assert!(history[0].at_ms >= down_until_ms + 1000, "{history:?}");
}
