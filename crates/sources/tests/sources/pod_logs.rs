//! The service and the level of lines that a collector has read from pods.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use opentelemetry_proto::tonic::logs::v1::LogRecord;
use proptest::prelude::*;
use serde_json::{Value, json};
use watershed_schema::EventBatch;
use watershed_sources::removal::{Field, Removal, Rewriter};

use crate::support::otlp::{any, holds, kv, log, text, texts_of};
use crate::support::rows::{row, send, texts};

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn level(line: &str) -> String {
    let mut row = log(LogRecord {
        body: Some(any(text(line))),
        ..Default::default()
    });
    row.remove("log_level").unwrap_or_else(|| "-".into())
}

/// Levels and their lines.
fn samples() -> Vec<(&'static str, String)> {
    (include_str!("pod_logs.txt").lines())
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split_once('\t').unwrap())
        .map(|(level, line)| (level, line.replace('␛', "\x1b")))
        .collect()
}

#[test]
fn line_has_the_level_that_its_logger_wrote() {
    let mut wrong = Vec::new();
    for (expected, line) in samples() {
        let of_docker = json!({"log": format!("{line}\n"), "stream": "stderr"}).to_string();
        let of_containerd = format!("2026-09-21T10:00:00.123456789+02:00 stderr F {line}");
        let is_nested = line.contains(r#""log":{"#);
        let forms = [line, of_containerd]
            .into_iter()
            .chain((!is_nested).then_some(of_docker));
        wrong.extend(
            forms
                .map(|line| (level(&line), line))
                .filter(|(found, _)| found != expected),
        );
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn level_is_only_read_from_the_start_of_the_first_line() {
    assert_eq!(level("10:00:00\nERROR: x"), "-");
    assert_eq!(level(&format!("{}ERROR x", "10:00:00 ".repeat(16))), "-");
    for length in 480..520 {
        // A part of it would be the name of another level.
        let found = level(&format!("a={} level=failover", "x".repeat(length)));
        assert_eq!(found, "-", "{length}");
    }
}

#[test]
fn level_comes_from_the_severity_then_an_attribute_then_the_line() {
    for (severity_text, event_name, attribute, expected) in [
        ("warn", "", kv("level", text("error")), "warn"),
        ("", "", kv("level", text("error")), "error"),
        ("", "", kv("LogLevel", text("Critical")), "fatal"),
        ("", "", kv("level", Any::DoubleValue(50.0)), "error"),
        ("", "", kv("level", Any::IntValue(40)), "warn"),
        ("", "", kv("level", Any::IntValue(57)), "info"),
        ("", "won", kv("level", Any::IntValue(50)), "info"),
        ("", "", kv("level", text("gold")), "info"),
        ("", "", kv("user.level", text("error")), "info"),
    ] {
        let row = log(LogRecord {
            severity_text: severity_text.into(),
            event_name: event_name.into(),
            attributes: vec![attribute],
            body: Some(any(text("INFO paid"))),
            ..Default::default()
        });
        holds(
            &row,
            &[("log_level", Some(expected)), ("log_level_num", None)],
        );
    }
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(77, 512))]

    #[test]
    fn message_does_not_change_the_level(
        (expected, line) in prop::sample::select(samples()),
        message in "(ERROR|debug|level=trace|\\[FATAL\\]|WARN:|[ :|é-]){1,8}",
    ) {
        prop_assert_eq!(level(&line.replace("payment failed", &message)), expected);
    }

    #[test]
    fn word_in_a_sentence_is_no_level(
        time in "(2026/09/21 10:00:00 |\\[10:00:00\\] )?",
        words in "((an|got|No|größer|can't) ){1,4}",
        name in "(error|Error|ERROR|DEBUG|\\[warn\\]|level=debug):? [a-z]{1,9}",
    ) {
        prop_assert_eq!(level(&[time, words, name].concat()), "-");
    }

    #[test]
    fn any_line_is_stored(
        indent in prop_oneof![0..20_usize, 490..515_usize],
        line in "(level=|E0921|10:00:00|INFO|\\PC|[\\[\\]\\\\\x1b\t\"'{=:/ Tm.-]){0,20}",
    ) {
        level(&(" ".repeat(indent) + &line));
    }
}

fn request(signal: &str, resource: Pairs<'_>, scope: &Value) -> String {
    let group =
        json!({"resource": {"attributes": texts_of(resource)}, format!("scope{signal}"): [scope]});
    json!({format!("resource{signal}"): [group]}).to_string()
}

fn line(resource: Pairs<'_>, own: Pairs<'_>) -> EventBatch {
    let scope = json!({"logRecords": [{"attributes": texts_of(own)}]});
    send("/v1/logs", &request("Logs", resource, &scope))
        .unwrap()
        .batch
        .unwrap()
}

#[test]
fn service_is_the_first_name_of_the_conventions() {
    let names = [
        "service.name",
        "k8s.pod.annotation.resource.opentelemetry.io/service.name",
        "k8s.pod.label.app.kubernetes.io/instance",
        "k8s.pod.labels.app.kubernetes.io/name",
        "k8s.deployment.name",
        "k8s.replicaset.name",
        "k8s.statefulset.name",
        "k8s.daemonset.name",
        "k8s.cronjob.name",
        "k8s.job.name",
        "k8s.pod.name",
        "k8s.container.name",
    ];
    for pair in names.windows(2) {
        let (first, second) = ((pair[0], "cart"), (pair[1], "other"));
        for batch in [
            line(&[first, second], &[]),
            line(&[], &[second, first]),
            line(&[first], &[second]),
            line(&[second], &[first]),
            line(&[(pair[0], " "), (pair[1], "cart")], &[]),
        ] {
            assert_eq!(texts(&batch.row(0))["service_name"], "cart", "{pair:?}");
        }
    }
}

#[test]
fn spans_and_points_get_no_service_from_their_pod() {
    let metric = json!({"name": "m", "gauge": {"dataPoints": [{"asInt": 1}]}});
    for (path, signal, scope) in [
        ("/v1/traces", "Spans", json!({"spans": [{}]})),
        ("/v1/metrics", "Metrics", json!({"metrics": [metric]})),
    ] {
        let row = row(path, &request(signal, &[("k8s.pod.name", "a")], &scope));
        holds(&row, &[("service_name", None), ("k8s_pod", Some("a"))]);
    }
}

#[test]
fn service_is_removed_only_with_the_attribute_that_it_came_from() {
    let all = [
        ("service.name", "cart"),
        ("k8s.deployment.name", "cart"),
        ("k8s.pod.name", "cart-0"),
        ("k8s.container.name", "cart"),
    ];
    for (first, name, expected) in [
        (0, "k8s_deployment", "service_name k8s_pod"),
        (0, "service_name", "k8s_deployment k8s_pod"),
        (1, "service_name", "k8s_pod"),
        (1, "k8s_deployment", "k8s_pod"),
        (1, "@.k8s.deployment.name", "k8s_pod"),
        (1, "@.k8s.pod.name", "service_name k8s_deployment"),
        (
            1,
            "@.k8s.container.name",
            "service_name k8s_deployment k8s_pod",
        ),
        (1, "@.k8s", "service_name"),
        (1, "@", "service_name"),
        (2, "k8s_pod", ""),
        (3, "@.k8s.container.name", ""),
    ] {
        let sent = &all[first..];
        for (owner, batch) in [
            ("context.resource", line(sent, &[])),
            ("attributes", line(&[], sent)),
        ] {
            let field = Field::read(&name.replace('@', owner)).unwrap();
            let edits = Removal::new(&batch).edits(0, &[&field]).unwrap();
            let mut rewriter = Rewriter::new(&batch);
            rewriter.add(batch.row(0), &edits).unwrap();
            let row = texts(&rewriter.finish().unwrap().row(0));
            let mut left = vec!["service_name", "k8s_deployment", "k8s_pod"];
            left.retain(|column| row.contains_key(column));
            assert_eq!(left.join(" "), expected, "{first} {name} {owner}");
        }
    }
}
