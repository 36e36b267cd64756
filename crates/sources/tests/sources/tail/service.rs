//! The spans and log rows of a Worker, from items, streamed events and Logpush's records.

use proptest::prelude::*;
use serde_json::{Value, json};
use watershed_sources::{InvalidRequest, Warning};

use super::{PATH, TRACE, item};
use crate::support::rows::{Texts, reject, row, rows, send};

const STREAM: &str = include_str!("../../corpus/workers_tail/stream.json");

/// Some columns of the rows of one type, with `-` for null.
fn show(rows: &[Texts], kind: &str, columns: &str) -> Vec<String> {
    let line = |row: &Texts| {
        Vec::from_iter(
            columns
                .split(' ')
                .map(|name| row.get(name).map_or("-", String::as_str)),
        )
        .join("|")
    };
    rows.iter()
        .filter(|row| row["event_type"] == kind)
        .map(line)
        .collect()
}

fn logged(arguments: &Value) -> String {
    let logs = json!([{"level": "log", "message": arguments}]);
    rows(PATH, &item("{}", &format!(r#","logs":{logs}"#)))[2]["log_message"].clone()
}

#[test]
fn item_is_a_request_with_its_log_lines_and_exceptions() {
    let more = r#","wallTime":14,"logs":[{"level":"warn","message":["stock low"],"timestamp":1790000000005},
        {"level":"error","message":["failed","TypeError: x"],"errorInfo":[null,{"name":"TypeError","message":"x","stack":"at f"}]}],
        "exceptions":[{"name":"A","message":"a"},{"name":"B","message":"b"}]"#;
    let event =
        r#"{"request":{"method":"GET","url":"https://h/v1/carts/42"},"response":{"status":500}}"#;
    let rows = rows(PATH, &item(event, more));
    assert_eq!(
        show(
            &rows,
            "trace",
            "event_name service_name outcome http_status duration_ms data error_type"
        ),
        [r#"GET /v1/carts/:id|edge|error|500|14|{"kind":2}|A"#]
    );
    assert_eq!(
        show(
            &rows,
            "log",
            "service_name timestamp log_level log_level_num log_message error_type error_stack"
        ),
        [
            "edge|1790000000005000|warn|13|stock low|-|-",
            "edge|1790000000000000|error|17|failed TypeError: x|TypeError|at f"
        ]
    );
    assert_eq!(
        show(&rows, "tail", "event_name outcome error_type"),
        ["workers.fetch|error|A", "workers.exception|-|B"]
    );
    assert!(
        rows.iter().all(|row| (&row["trace_id"], &row["span_id"])
            == (&rows[0]["trace_id"], &rows[0]["span_id"]))
    );
}

#[test]
fn span_is_named_after_its_trigger_and_fails_at_a_limit() {
    let object = r#","entrypoint":"Cart","durableObjectId":"fc32""#;
    for (event, more, expected) in [
        (
            r#"{"rpcMethod":"add"}"#,
            object,
            r#"Cart.add|{"kind":2}|success|-|Cart|fc32|add"#,
        ),
        (
            r#"{"scheduledTime":1}"#,
            object,
            r#"Cart.alarm|{"kind":2}|success|-|Cart|fc32|alarm"#,
        ),
        (
            r#"{"queue":"orders"}"#,
            r#","outcome":"canceled""#,
            r#"queue orders|{"kind":5}|canceled|-|-|-|-"#,
        ),
        (
            r#"{"cron":"0 *"}"#,
            r#","outcome":"exceededCpu""#,
            r#"scheduled 0 *|{"kind":2}|error|exceededCpu|-|-|-"#,
        ),
    ] {
        let columns = "event_name data outcome error_message do_class do_id do_method";
        assert_eq!(
            show(&rows(PATH, &item(event, more)), "trace", columns),
            [expected]
        );
    }
}

#[test]
fn trace_is_the_announced_one_else_the_headers_else_the_rays() {
    let ids = |headers: &str, more: &str| {
        let rows = rows(
            PATH,
            &item(
                &format!(r#"{{"request":{{"headers":{{{headers}}}}}}}"#),
                more,
            ),
        );
        assert_eq!(rows.len(), 2, "an announcement is no log line");
        ["trace_id", "span_id", "parent_id"]
            .map(|name| rows[1].get(name).cloned().unwrap_or_default())
    };
    let header = format!(
        r#""traceparent":"00-{}-1111111111111111-01""#,
        "a".repeat(32)
    );
    let line = format!(
        r#","logs":[{{"level":"debug","message":["watershed-trace 00-{TRACE}-b7ad6b7169203331-01 2222222222222222"]}}]"#
    );
    assert_eq!(
        ids(&header, &line),
        [TRACE, "b7ad6b7169203331", "2222222222222222"]
    );
    let by_wrangler = line.replace(r#"["water"#, r#"["[shop]","water"#);
    assert_eq!(ids("", &by_wrangler), ids("", &line));
    assert_eq!(ids(&header, "")[2], "1111111111111111");
    let (worker, object) = (
        ids(r#""cf-ray":"8f-AMS""#, ""),
        ids(r#""cf-ray":"8f""#, r#","entrypoint":"Cart""#),
    );
    assert!(worker[0] == object[0] && worker[1] != object[1] && worker[0] != ids("", "")[0]);
}

#[test]
fn lines_of_concurrent_calls_follow_their_announcements() {
    let call = |digit: &str| {
        let announcement = format!(
            "watershed-trace 00-{}-{}-01 p",
            digit.repeat(32),
            digit.repeat(16)
        );
        [
            json!({"level": "debug", "message": [announcement]}),
            json!({"message": [digit]}),
        ]
    };
    let more = format!(
        r#","entrypoint":"Cart","logs":{}"#,
        json!([call("1"), call("2")].concat())
    );
    let rows = rows(PATH, &item(r#"{"rpcMethod":"add"}"#, &more));
    assert_eq!(
        show(&rows, "trace", "event_name span_id data"),
        [
            r#"Cart.add|2222222222222222|{"kind":2}"#,
            r#"Cart|1111111111111111|{"kind":1}"#
        ]
    );
    assert_eq!(
        show(&rows, "log", "log_message span_id"),
        ["1|1111111111111111", "2|2222222222222222"]
    );
}

fn traceparent(digit: &str) -> String {
    format!("00-{}-{}-01", digit.repeat(32), digit.repeat(16))
}

fn start(digit: &str) -> Value {
    json!({"level": "debug", "message": [format!("watershed-trace {} p", traceparent(digit))]})
}

fn note(digit: &str, notes: &Value) -> Value {
    json!({"level": "debug", "message": [format!("watershed-note {} {notes}", traceparent(digit))]})
}

#[test]
fn exception_belongs_to_the_message_or_call_that_threw_it() {
    let error = json!({"name": "E", "message": "no"});
    let logs = json!([
        start("1"), note("1", &json!({"user": {"userId": "ada"}})),
        start("2"), note("2", &json!({"user": {"userId": "bob"}, "durationMs": 7})),
        note("1", &json!({"error": error, "durationMs": 9})), {"message": ["line"]},
    ]);
    let more = format!(r#","logs":{logs},"exceptions":[{error}]"#);
    let columns = "event_name actor_id duration_ms outcome error_type";
    let batch = rows(PATH, &item(r#"{"queue":"q"}"#, &more));
    assert_eq!(
        show(&batch, "trace", columns),
        ["queue q|ada|9|error|E", "queue q|bob|7|success|-"]
    );
    assert_eq!(show(&batch, "tail", "actor_id error_type"), ["ada|E"]);
    let calls = rows(PATH, &item(r#"{"rpcMethod":"add"}"#, &more));
    assert_eq!(
        show(&calls, "trace", columns),
        ["add|bob|7|success|-", "invocation|ada|9|error|E"]
    );
    assert_eq!(
        show(&calls, "tail", "actor_id error_type"),
        ["bob|-", "ada|E"]
    );
    assert_eq!(
        show(&calls, "log", "actor_id span_id"),
        ["ada|1111111111111111"]
    );
    assert!(!format!("{calls:?}").contains("watershed-"));
}

#[test]
fn streamed_note_is_not_stored() {
    let mut line = note("1", &json!({"user": {"userId": "ada"}}));
    line["type"] = "log".into();
    let event = json!({"invocationId": "i", "event": line});
    assert!(rows(PATH, &event.to_string()).is_empty());
}

#[test]
fn zeros_are_times_only_in_a_deployed_script() {
    for (version, expected) in [("null", "-|-"), (r#"{"id":"v7"}"#, "0|0")] {
        let more = format!(r#","cpuTime":0,"wallTime":0,"scriptVersion":{version}"#);
        assert_eq!(
            show(
                &rows(PATH, &item("{}", &more)),
                "trace",
                "duration_ms cpu_time_ms"
            ),
            [expected]
        );
    }
}

#[test]
fn structured_line_has_its_own_level() {
    for (method, argument, level) in [
        ("log", json!({"level": "error"}), "error"),
        ("info", json!(r#"{"severity":"WARNING"}"#), "warn"),
        ("log", json!({"level": 60, "msg": "pino"}), "fatal"),
        ("log", json!({"level": 50, "player": "ada"}), "info"),
        ("log", json!({"level": "gold"}), "info"),
        ("error", json!({"level": "info"}), "error"),
    ] {
        let more = format!(
            r#","logs":{}"#,
            json!([{"level": method, "message": [argument]}])
        );
        assert_eq!(
            show(&rows(PATH, &item("{}", &more)), "log", "log_level"),
            [level],
            "{more}"
        );
    }
}

#[test]
fn arguments_are_printed_as_a_console_prints_them() {
    for (arguments, text) in [
        (
            json!(["price of", {"thing": "wöol"}, 0, null]),
            r#"price of {"thing":"wöol"} 0 null"#,
        ),
        (json!([{"user": {"id": 7}}]), r#"{"user":{"id":7}}"#),
        (
            json!(["%s has %d%% %x", "ann", 5, true]),
            "ann has 5% %x true",
        ),
        (json!(["%cred %s", "color: red"]), "red %s"),
        (json!(["100%", "done"]), "100% done"),
        (json!("cut by the runtime"), "cut by the runtime"),
        (json!([]), ""),
    ] {
        assert_eq!(logged(&arguments), text);
    }
}

#[test]
fn streamed_events_become_the_spans_of_one_trace() {
    let rows = rows(PATH, STREAM);
    assert_eq!(show(&rows, "tail", "id").len(), STREAM.lines().count());
    let spans = show(
        &rows,
        "trace",
        "event_name data outcome http_status error_message do_method",
    );
    let count = |span: &str| spans.iter().filter(|own| *own == span).count();
    for (span, times) in [
        (r#"GET /a|{"kind":2}|success|200|-|-"#, 1),
        (r#"Stock.ping|{"kind":2}|success|-|-|ping"#, 2),
        (r#"durable_object_subrequest|{"kind":3}|success|-|-|-"#, 2),
        (r#"other|{"kind":1}|error|-|rec|-"#, 1),
        (r#"fetch|{"kind":3}|success|200|-|-"#, 1),
        (r#"GET /x|{"kind":2}|success|200|-|-"#, 1),
    ] {
        assert_eq!(count(span), times, "{span}: {spans:#?}");
    }
    let (ids, parents) = (
        show(&rows, "trace", "span_id"),
        show(&rows, "trace", "parent_id"),
    );
    assert_eq!(
        Vec::from_iter(parents.iter().filter(|parent| !ids.contains(parent))),
        ["-"]
    );
    assert_eq!(
        spans.len(),
        STREAM.matches(r#""type":"onset""#).count() + STREAM.matches("spanOpen").count()
    );
    let lines = rows.iter().filter_map(|row| row.get("log_message"));
    assert_eq!(
        Vec::from_iter(lines).len(),
        STREAM.matches(r#""type":"log""#).count()
    );
    let all = format!("{rows:?}");
    assert!(all.contains("stock low 3 {} null [object Map]") && all.contains("token=REDACTED"));
    for secret in ["4111111111111111", "0123456789abcdef", "127.0.0.1"] {
        assert!(STREAM.contains(secret) && !all.contains(secret), "{secret}");
    }
}

#[test]
fn span_that_is_split_over_requests_is_reported() {
    let done = send(PATH, STREAM.lines().next().unwrap()).unwrap();
    assert_eq!(
        (
            done.batch.unwrap().len(),
            done.warnings.count(Warning::SplitSpan)
        ),
        (1, 1)
    );
}

#[test]
fn credentials_and_addresses_are_removed_from_both_forms() {
    for name in [
        "X-Api-Key",
        "cf-access-jwt-assertion",
        "x-auth",
        "x-csrf-token",
        "client-secret",
        "cookie",
        "cf-connecting-ip",
        "x-forwarded-for",
    ] {
        let list = json!([{"name": name, "value": "hunter2"}, {"name": "accept", "value": "kept"}]);
        let attributes = json!([{"name": format!("http.request.header.{name}"), "value": ["hunter2"]}, {"name": "a", "value": "kept"}]);
        let streamed = |event| {
            json!({"invocationId": "i", "spanContext": {"traceId": "t"}, "event": event})
                .to_string()
        };
        let end = streamed(json!({"type": "outcome", "outcome": "ok"}));
        for request in [
            item(
                &json!({"request": {"headers": {name: "hunter2", "accept": "kept"}}}).to_string(),
                "",
            ),
            streamed(
                json!({"type": "onset", "spanId": "s", "info": {"url": "https://h/", "headers": list}}),
            ),
            streamed(json!({"type": "onset", "spanId": "s", "attributes": attributes})),
            streamed(
                json!({"type": "spanOpen", "spanId": "s", "info": {"type": "attributes", "info": attributes}}),
            ),
        ] {
            let stored = format!("{:?}", rows(PATH, &(request + &end)));
            assert!(
                stored.contains("kept") && !stored.contains("hunter2"),
                "{stored}"
            );
        }
    }
    let url = |path: &str| {
        row(
            PATH,
            &item(
                &json!({"request": {"url": format!("https://h/{path}")}}).to_string(),
                "",
            ),
        )["http_url"]
            .clone()
    };
    for secret in [
        "123e4567-e89b-12d3-a456-426614174000",
        "sk_live_51HxAbCdEfGh42xyzQ",
        "5555-5555-5555-4444",
    ] {
        assert_eq!(
            url(&format!("ü/{secret}?a={secret}")),
            "https://h/ü/REDACTED?a=REDACTED"
        );
    }
    for plain in [
        "blog/how-we-count-2026-in-review",
        "orders/5555555555554445",
        "commit/6d4bc65",
    ] {
        assert_eq!(url(plain), format!("https://h/{plain}"));
    }
}

#[test]
fn record_of_logpush_is_an_item() {
    let record = r#"{"DispatchNamespace":"","Entrypoint":"","EventType":"fetch","EventTimestampMs":1790000000000,"Outcome":"exception",
        "Event":{"RayID":"8f00000000000001","Request":{"URL":"https://h/cart","Method":"POST"},"Response":{"Status":500}},
        "Logs":[{"Level":"warn","Message":["low",{"Sku":1}],"TimestampMs":1790000000002}],"CPUTimeMs":2,"WallTimeMs":9,
        "Exceptions":[{"Name":"TypeError","Message":"no wool","TimestampMs":1790000000003}],
        "ScriptName":"shop","ScriptTags":[],"ScriptVersion":{"ID":"v7","Message":"","Tag":""}}"#;
    let stored = rows(PATH, record);
    assert_eq!(
        show(
            &stored,
            "trace",
            "event_name service_name service_version outcome http_status cpu_time_ms duration_ms"
        ),
        ["POST /cart|shop|v7|error|500|2|9"]
    );
    assert_eq!(
        show(&stored, "tail", "event_name error_type error_message"),
        ["workers.fetch|TypeError|no wool"]
    );
    assert_eq!(
        show(&stored, "log", "timestamp log_message"),
        [r#"1790000000002000|low {"Sku":1}"#]
    );
    let call = r#"{"Outcome":"ok","EventType":"worker_rpc","Entrypoint":"Cart","Event":null}"#;
    assert_eq!(row(PATH, call)["event_name"], "workers.rpc");
    assert!(rows(PATH, r#"{"content":"tests"}"#).is_empty());
    reject(
        PATH,
        &[(
            "a job without the field",
            r#"{"ScriptName":"shop"}"#,
            "Outcome",
            "fields of the Logpush job",
        )],
    );
}

#[test]
fn long_name_with_many_lines_is_refused_at_the_limit() {
    let more = format!(
        r#","scriptVersion":"{}","logs":[{}]"#,
        "x".repeat(1 << 20),
        ["{}"; 100_000].join(",")
    );
    assert!(matches!(
        send(PATH, &item("{}", &more)),
        Err(InvalidRequest::Limit(_))
    ));
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(57, 48))]

    #[test]
    fn every_argument_is_in_the_message(format in "[%sdoü ]{0,12}", arguments in prop::collection::vec("[A-Z%]{1,4}", 0..4)) {
        let message = logged(&json!([vec![format], arguments.clone()].concat()));
        prop_assert!(arguments.iter().all(|argument| message.contains(argument)), "{message}");
    }

    #[test]
    fn marks_in_any_order_hide_no_line(steps in prop::collection::vec((0..3_u8, "[0-3]"), 0..12)) {
        let logs = Value::from_iter(steps.iter().map(|(kind, digit)| match kind {
            0 => start(&digit.replace('0', "4")),
            1 => note(digit, &json!({"user": {"userId": digit}, "error": {"message": digit}})),
            _ => json!({"message": [digit]}),
        }));
        let more = format!(r#","logs":{logs},"exceptions":[{{"message":"1"}},{{"message":"2"}}]"#);
        for event in [r#"{"queue":"q"}"#, "{}"] {
            let rows = rows(PATH, &item(event, &more));
            let lines = steps.iter().filter(|step| step.0 == 2).map(|step| step.1.clone());
            prop_assert_eq!(show(&rows, "log", "log_message"), Vec::from_iter(lines));
            prop_assert!(show(&rows, "tail", "error_message").concat().ends_with("12"));
        }
    }

    #[test]
    fn streamed_events_in_any_order_keep_their_rows(order in Just(Vec::from_iter(STREAM.lines())).prop_shuffle()) {
        let ids = |request: &str| {
            let mut ids = Vec::from_iter(rows(PATH, request).into_iter().map(|row| row["id"].clone()));
            ids.sort();
            ids
        };
        prop_assert_eq!(ids(&order.join("\n")), ids(STREAM));
    }
}
