//! The HTTP columns of access logs, and their removal with the line's fields.

#![expect(clippy::unwrap_used, reason = "helpers of tests")]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use opentelemetry_proto::tonic::logs::v1::LogRecord;
use proptest::prelude::*;
use serde_json::json;
use watershed_schema::access_log::COLUMNS;
use watershed_schema::{Column, EventBatch};
use watershed_sources::otlp::{Signal, transform_lines};
use watershed_sources::redact::{Pattern, Redaction, Rules};
use watershed_sources::removal::Field;

use crate::removal::{by_key, rows, without};
use crate::support::otlp::{self, any, text, texts_of};
use crate::support::rows::{Texts, context};

const NGINX: &str = include_str!("../access_logs/nginx.log");
const APACHE: &str = include_str!("../access_logs/apache-common.log");
const APACHE_SITES: &str = include_str!("../access_logs/apache-vhost.log");
const CADDY: &str = include_str!("../access_logs/caddy.log");
const TRAEFIK: &str = include_str!("../access_logs/traefik-common.log");
const TRAEFIK_JSON: &str = include_str!("../access_logs/traefik-json.log");
const TRAEFIK_OTLP: &[u8] = include_bytes!("../access_logs/traefik-logs.pb");
/// The requests of the recorded logs, written by the default format in Envoy's manual.
const ENVOY: &str = r#"[2026-09-21T10:00:00.310Z] "GET /cart/7?a=1&token=hunter2 HTTP/1.1" 200 - 0 5 12 9 "10.0.0.7" "Firefox/128.0" "r-1" "Shop.example:8080" "10.0.2.1:80"
[2026-09-21T10:00:00.320Z] "POST /pay HTTP/1.1" 503 UF,URX 3 0 226 - "-" "curl/7.88.1" "r-2" "Shop.example:8080" "-"
[2026-09-21T10:00:00.330Z] "GET /caf%C3%A9 HTTP/1.1" 200 - 0 5 1 1 "-" "say "hi"" "r-3" "Shop.example:8080" "10.0.2.1:80""#;
const LOGS: [&str; 7] = [
    NGINX,
    APACHE,
    APACHE_SITES,
    CADDY,
    TRAEFIK,
    TRAEFIK_JSON,
    ENVOY,
];

fn batch(lines: &str) -> EventBatch {
    let done = transform_lines(lines.as_bytes(), false, &context()).unwrap();
    done.batch.unwrap()
}

fn row(line: &str) -> Texts {
    otlp::log(LogRecord {
        body: Some(any(text(line))),
        ..LogRecord::default()
    })
}

fn shown(row: &Texts, columns: &str) -> String {
    let value = |name| row.get(name).map_or("-", String::as_str);
    Vec::from_iter(columns.split(' ').map(value)).join(" ")
}

fn filled(row: &Texts) -> Vec<&'static str> {
    let names = COLUMNS.map(Column::name).into_iter();
    names.filter(|name| row.contains_key(name)).collect()
}

/// The copies of a field are computed once, as for a rule.
fn removed(batch: &EventBatch, names: &[&str]) -> EventBatch {
    static FIELDS: LazyLock<BTreeMap<&str, Field>> = LazyLock::new(|| {
        let names = COLUMNS.map(Column::name).into_iter().chain(["log_message"]);
        BTreeMap::from_iter(names.map(|name| (name, Field::read(name).unwrap())))
    });
    without(
        batch,
        &Vec::from_iter(names.iter().map(|name| &FIELDS[name])),
    )
}

/// Each log as it is and in each wrapper, and Traefik's own OTLP.
fn batches() -> Vec<EventBatch> {
    let wrappers: [fn(&str) -> String; 4] = [
        str::to_owned,
        |line| format!("2026-09-21T10:00:00.123456789Z stdout F {line}"),
        |line| json!({"log": format!("{line}\n"), "stream": "stdout"}).to_string(),
        |line| json!({"MESSAGE": line, "_HOSTNAME": "web"}).to_string(),
    ];
    let mut all = vec![
        otlp::send(Signal::Logs, TRAEFIK_OTLP)
            .unwrap()
            .batch
            .unwrap(),
    ];
    for log in LOGS {
        all.extend(wrappers.map(|wrap| batch(&Vec::from_iter(log.lines().map(wrap)).join("\n"))));
    }
    all
}

#[test]
fn each_server_gives_method_path_and_status() {
    let columns = "http_method http_path http_query http_protocol http_status status_code";
    for batch in batches() {
        let found = Vec::from_iter(rows(&batch).iter().map(|row| shown(row, columns)));
        let expected = [
            "GET /cart/7 ?a=1&token=hunter2 HTTP/1.1 200 200",
            "POST /pay - HTTP/1.1 503 503",
            "GET /caf%C3%A9 - HTTP/1.1 200 200",
            "- - - - 400 400",
        ];
        assert_eq!(found, expected[..found.len().max(3)], "{:?}", rows(&batch));
    }
}

#[test]
fn each_format_gives_what_else_it_has() {
    let columns = "http_host http_request_size http_response_size duration_ms http_user_agent";
    let failures = LOGS.map(|log| shown(&rows(&batch(log))[1], columns));
    let expected = [
        "- - 0 - curl/7.88.1",
        "- - - - -",
        "- - - - curl/7.88.1",
        "shop.example - 0 1.641202 curl/7.88.1",
        "- - 0 1 -",
        "shop.example 3 0 1.131207 curl/7.88.1",
        "shop.example 3 0 226 curl/7.88.1",
    ];
    assert_eq!(failures, expected);
    for log in [NGINX, APACHE_SITES, CADDY, TRAEFIK_JSON] {
        let rows = rows(&batch(log));
        assert_eq!(rows[0]["http_referrer"], "https://example.org/from");
        assert!(rows[0]["http_user_agent"].ends_with("Firefox/128.0"));
        assert!(rows[2]["http_user_agent"].starts_with("say "));
    }
    let unanswered = ENVOY.lines().next().unwrap().replace(" 200 - ", " 0 DC ");
    let columns = "http_path http_status status_code";
    assert_eq!(shown(&row(&unanswered), columns), "/cart/7 - 0");
}

#[test]
fn other_lines_get_no_columns() {
    let line = NGINX.lines().next().unwrap();
    let others = [
        format!("cannot parse {line}"),
        format!("ERROR {line}"),
        format!("10:00:00 - skipped: {line}"),
        json!({"msg": line}).to_string(),
        json!({"log": format!("cannot parse {line}")}).to_string(),
        json!({"DownstreamStatus": 500, "msg": "a call failed"}).to_string(),
        json!({"status": 500, "method": "GET", "path": "/"}).to_string(),
        CADDY
            .lines()
            .next()
            .unwrap()
            .replace("\"logger\":\"", "\"logger\":\"other."),
        r#"[2026-09-21T10:00:00.310Z] "- - -" 0 - 10 20 5 - "-" "-" "-" "-" "10.0.2.1:5432""#
            .to_owned(),
        r#"[2026-09-21T10:00:00.310Z] "orders" loaded"#.to_owned(),
        line.replace(" 200 ", " 20000 "),
    ];
    let of_pods = include_str!("pod_logs.txt").lines();
    let of_pods = of_pods.filter_map(|line| Some(line.split_once('\t')?.1));
    let of_pods = Vec::from_iter(of_pods.filter(|line| !line.contains(" +0000] \"")));
    assert!(of_pods.len() > 100);
    for line in others.iter().map(String::as_str).chain(of_pods) {
        assert_eq!(filled(&row(line)), [""; 0], "{line}");
    }
}

#[test]
fn attributes_of_the_sender_take_the_place_of_the_line() {
    let row = otlp::log(LogRecord {
        body: Some(any(text(NGINX.lines().next().unwrap()))),
        attributes: texts_of(&[("url.path", "/own")]),
        ..LogRecord::default()
    });
    assert_eq!(filled(&row), ["http_path"]);
    assert_eq!(row["http_path"], "/own");
}

#[test]
fn removed_column_goes_from_the_line_and_the_others_stay() {
    let secrets = [
        ("http_query", "hunter2"),
        ("http_path", "/cart/7"),
        ("http_user_agent", "Firefox"),
        ("http_referrer", "example.org"),
    ];
    let redactions = secrets.map(|(name, _)| by_key(name).unwrap());
    for batch in batches() {
        let before = filled(&rows(&batch)[0]);
        for ((name, secret), redaction) in secrets.into_iter().zip(&redactions) {
            let by_redaction = redaction.apply_to(&batch).unwrap();
            for left in [removed(&batch, &[name]), by_redaction] {
                let row = &rows(&left)[0];
                assert!(!format!("{row:?}").contains(secret), "{name}: {row:?}");
                let others = before.iter().copied().filter(|other| *other != name);
                assert_eq!(filled(row), Vec::from_iter(others), "{name}: {row:?}");
            }
        }
        let all = ["http_status", "http_method", "http_protocol"].into_iter();
        let all = Vec::from_iter(all.chain(secrets.map(|(name, _)| name)));
        let left = format!("{:?}", rows(&removed(&batch, &all))[0]);
        assert!(
            secrets.iter().all(|(_, text)| !left.contains(text)),
            "{left}"
        );
    }
}

#[test]
fn all_columns_go_with_the_line_or_the_status() {
    for name in ["log_message", "http_status", "status_code"] {
        let redaction = by_key(name).unwrap();
        for batch in batches() {
            let by_redaction = redaction.apply_to(&batch).unwrap();
            for left in [removed(&batch, &[name]), by_redaction] {
                for (before, row) in rows(&batch).iter().zip(&rows(&left)) {
                    assert_eq!(filled(row), [""; 0], "{name}: {row:?}");
                    assert_eq!(row.get("attributes"), before.get("attributes"));
                }
            }
        }
    }
}

#[test]
fn redaction_of_the_line_reaches_its_columns() {
    let by_pattern = |pattern: &str, replacement: &str| Rules {
        patterns: vec![Pattern {
            pattern: pattern.to_owned(),
            replacement: replacement.to_owned(),
        }],
        ..Rules::default()
    };
    let by_name = |key: &str| Rules {
        keys: vec![key.to_owned()],
        ..Rules::default()
    };
    let builtin = Rules {
        builtin: Some(true),
        ..Rules::default()
    };
    for (log, rules, secret, path) in [
        (
            NGINX,
            by_pattern("GET /cart/[0-9]+", "GET /cart/n"),
            "/cart/7",
            "/cart/n",
        ),
        (
            NGINX,
            by_pattern(r#""GET [^"]*""#, "[request]"),
            "/cart/7",
            "-",
        ),
        (
            NGINX,
            by_pattern("^[0-9.]+", "[address]"),
            "127.0.0.1",
            "/cart/7",
        ),
        (CADDY, by_name("headers"), "Firefox", "/cart/7"),
        (CADDY, by_name("uri"), "/cart/7", "-"),
        (TRAEFIK_JSON, by_name("RequestPath"), "hunter2", "-"),
        (TRAEFIK_JSON, builtin.clone(), "hunter2", "/cart/7"),
        (NGINX, builtin, "hunter2", "/cart/7"),
    ] {
        let left = Redaction::new(&rules).unwrap().apply_to(&batch(log));
        let row = &rows(&left.unwrap())[0];
        assert!(!format!("{row:?}").contains(secret), "{row:?}");
        assert_eq!(shown(row, "http_path status_code"), format!("{path} 200"));
    }
}

#[test]
fn same_text_in_another_line_stays() {
    let record = LogRecord {
        body: Some(any(text(NGINX.lines().next().unwrap()))),
        attributes: texts_of(&[("url.query", "a=1")]),
        ..LogRecord::default()
    };
    let done = otlp::send(Signal::Logs, &otlp::logs_of(vec![record])).unwrap();
    let left = rows(&removed(&done.batch.unwrap(), &["http_query"]));
    assert_eq!(left[0]["log_message"], NGINX.lines().next().unwrap());
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(0xacce55, 300))]

    #[test]
    fn combined_line_gives_its_fields(
        (method, status, size) in ("[A-Z]{3,7}", 100..600_u16, 0..1_u64 << 40),
        (path, query) in (r"/[a-z/%é\[\]-]{0,12}", "[?][a-z=&/?]{1,12}"),
        (user, agent) in ("[a-z]( ?[a-z]){0,6}", r#"([a-zé ;(\[\]]|\\"|\\\\){1,12}"#),
    ) {
        let line = format!(
            r#"::1 - {user} [21/Sep/2026:10:00:00 -0700] "{method} {path}{query} HTTP/2.0" {status} {size} "-" "{agent}""#
        );
        let columns = "http_method http_path http_query http_status http_response_size http_referrer http_user_agent";
        prop_assert_eq!(shown(&row(&line), columns), format!("{method} {path} {query} {status} {size} - {agent}"));
    }

    #[test]
    fn damaged_line_is_stored_as_sent_and_has_no_columns_without_the_mark(
        log in 0..LOGS.len(),
        edits in prop::collection::vec((0..1000_usize, 0..4_usize, r#"[ "\\\[\]?é0-]{0,2}"#), 1..4),
    ) {
        let mut line = Vec::from_iter(LOGS[log].lines().next().unwrap().chars());
        for (at, length, new) in edits {
            let at = at % line.len();
            line.splice(at..line.len().min(at + length), new.chars());
        }
        let line = String::from_iter(line);
        let record = LogRecord { body: Some(any(text(&line))), ..LogRecord::default() };
        let batch = otlp::send(Signal::Logs, &otlp::logs_of(vec![record])).unwrap().batch.unwrap();
        let row = &rows(&batch)[0];
        prop_assert_eq!(&row["log_message"], &line);
        prop_assert_eq!(filled(row).is_empty(), !row.contains_key("status_code"));
        for name in filled(row) {
            prop_assert!(!rows(&removed(&batch, &[name]))[0].contains_key(name));
        }
        prop_assert_eq!(filled(&rows(&removed(&batch, &["log_message"]))[0]), [""; 0]);
    }
}
