//! Sentry's envelopes: what is left out, what is redacted, and how much is kept of large events.

#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};
use support::{Texts, context, rows, send, texts};
use watershed_sources::redact::{Redactions, Settings};
use watershed_sources::{Warning, registry};

use crate::support::rows as support;

const PATH: &str = "/api/1/envelope/";

fn envelope(kind: &str, payload: &Value) -> String {
    format!("{{}}\n{}\n{payload}", json!({ "type": kind }))
}

fn stored(kind: &str, payload: &Value) -> Vec<Texts> {
    rows(PATH, &envelope(kind, payload))
}

fn with(mut object: Value, more: &Value) -> Value {
    let members = more.as_object().unwrap().clone();
    object.as_object_mut().unwrap().extend(members);
    object
}

fn span(more: &Value) -> Value {
    let ids = json!({ "trace_id": "t", "span_id": "s", "start_timestamp": 1_790_000_000 });
    with(ids, more)
}

fn transaction(root: &Value, more: &Value) -> Value {
    with(json!({ "contexts": { "trace": span(root) } }), more)
}

/// The row of an event, as a node with these settings stores it.
fn redacted(settings: &str, event: &Value) -> Texts {
    let redactions = Redactions::new(&toml::from_str::<Settings>(settings).unwrap()).unwrap();
    let mut taken = send(PATH, &envelope("event", event)).unwrap();
    let is_redacted = registry::by_path(PATH).unwrap().0.is_redacted;
    if let Some(redaction) = redactions.for_tenant(&context().tenant, is_redacted) {
        taken = redaction.apply(taken);
    }
    texts(&taken.batch.unwrap().row(0))
}

#[test]
fn the_example_is_stored_whole() {
    let all = rows(PATH, registry::by_path(PATH).unwrap().0.example);
    assert_eq!(
        Vec::from_iter(all.iter().map(|row| &*row["event_name"])),
        [
            "exception",
            "message",
            "message",
            "log",
            "GET /cart",
            "POST /pay",
            "SELECT 1"
        ]
    );
}

#[test]
fn bodies_headers_and_cookies_are_left_out() {
    let plain = json!({
        "http.request.body.data": "hunter2", "http.response.body": "hunter2", "http.request.body.size": 7,
        "http.request.header.x-own": ["hunter2"], "http.response.header.location": "hunter2",
        "http.request.cookies": "hunter2", "rpc.grpc.request.metadata.own": "hunter2",
        "remix.action_form_data.pin": "hunter2", "http.request.header.user-agent": ["curl"],
    });
    let members = plain.as_object().unwrap().iter();
    let typed: Value = members
        .map(|(name, value)| (name, json!({ "value": value })))
        .collect();
    let (new, old) = (json!({ "attributes": typed }), json!({ "data": plain }));
    let all = [
        stored("span", &json!({ "items": [span(&new)] })),
        stored("log", &json!({ "items": [new] })),
        stored(
            "transaction",
            &transaction(&old, &json!({ "spans": [span(&old)] })),
        ),
    ]
    .concat();
    assert_eq!(
        Vec::from_iter(all.iter().map(|row| &*row["attributes"])),
        [r#"{"http.request.body.size":7,"user_agent.original":"curl"}"#; 4]
    );
    let message =
        json!({ "status_code": 500, "headers": { "a": "b" }, "cookies": "a", "data": "a" });
    let event = json!({ "contexts": { "response": message } });
    assert_eq!(
        stored("event", &event)[0]["context"],
        r#"{"response":{"status_code":500}}"#
    );
}

#[test]
fn redaction_is_on_unless_it_is_turned_off() {
    let event = json!({ "extra": { "new_password": 1, "own": 2 } });
    for (settings, extra) in [
        ("", r#"{"own":2}"#),
        ("builtin = true", r#"{"own":2}"#),
        ("keys = ['own']", "{}"),
        ("builtin = false\n[tenants.acme]", r#"{"own":2}"#),
        ("builtin = false", r#"{"new_password":1,"own":2}"#),
        ("builtin = false\nkeys = ['own']", r#"{"new_password":1}"#),
        (
            "[tenants.acme]\nbuiltin = false",
            r#"{"new_password":1,"own":2}"#,
        ),
    ] {
        assert_eq!(
            redacted(settings, &event)["data"],
            format!(r#"{{"extra":{extra}}}"#),
            "{settings}"
        );
    }
}

/// The list of Sentry's page "Server-Side Data Scrubbing".
#[test]
fn redaction_removes_the_names_that_sentry_scrubs() {
    let words = "password secret passwd api_key apikey auth credentials mysql_pwd privatekey private_key token bearer";
    for word in words.split(' ') {
        let named = json!({ format!("my{}2", word.to_uppercase()): { "a": "hunter2" } });
        let event = json!({
            "extra": named, "tags": named, "user": named, "contexts": { "own": named },
            "breadcrumbs": [{ "data": named, "message": format!("sent {named}").replace(r#"2":{"a""#, "\"") }],
            "message": format!("my_{word}=hunter2 and 4111 1111 1111 1111"),
        });
        let row = format!("{:?}", redacted("", &event));
        assert!(!row.contains("hunter2") && !row.contains("4111"), "{row}");
    }
}

#[test]
fn redaction_takes_only_values_out_of_texts() {
    for (sent, kept) in [
        (
            r"got { user: 'ann', password: 'a \' b' }",
            r#"got { user: 'ann', password: "" }"#,
        ),
        (r#"got {"csrfToken":"cut of"#, r#"got {"csrfToken":"""#),
        ("['secret_word' => 'a b']", r#"['secret_word' => ""]"#),
        ("user=ann&password1=a&b=2", "user=ann&password1=&b=2"),
        ("wrong password: a, again", "wrong password: , again"),
        (
            "at f (https://a.example/?token=a:1:2)",
            "at f (https://a.example/?token=:1:2)",
        ),
        ("TokenError: 'x' in /auth/login where author_id=5", ""),
        ("Unexpected token: }", ""),
    ] {
        let kept = if kept.is_empty() { sent } else { kept };
        assert_eq!(
            redacted("", &json!({ "message": sent }))["log_message"],
            kept
        );
    }
}

#[test]
fn redaction_cleans_fragments_and_keeps_debug_ids_and_counts_of_tokens() {
    let url = "https://shop.example/#access_token=hunter2&state=1";
    let event = json!({
        "request": { "url": url },
        "breadcrumbs": [{ "data": { "to": url } }],
        "tags": { "url.fragment": "code=hunter2", "gen_ai.usage.input_tokens": 7 },
        "debug_meta": { "images": [{ "code_file": "app:///auth.js", "debug_id": "d" }] },
    });
    let row = redacted("", &event);
    assert!(!format!("{row:?}").contains("hunter2"), "{row:?}");
    assert_eq!(
        row["http_url"],
        "https://shop.example/#access_token=&state=1"
    );
    assert!(row["data"].contains(r#""debug_ids":{"app:///auth.js":"d"}"#));
    assert!(row["attributes"].contains(r#""gen_ai.usage.input_tokens":7"#));
}

#[test]
fn messages_get_their_values() {
    for (template, params, message) in [
        (
            "%s paid %.2f, 5%% of %d",
            json!(["ann", 1.5, 30]),
            "ann paid 1.5, 5% of 30",
        ),
        (
            "%(user)s and %(other)s",
            json!({ "user": "ann" }),
            "ann and %(other)s",
        ),
        ("got %r", json!({ "a": 1 }), r#"got {"a":1}"#),
        ("{} and {} and {}", json!(["a", null]), "a and null and {}"),
        ("{1} before {0}", json!(["a", "b"]), "b before a"),
        ("100%% of %s", json!([]), "100%% of %s"),
    ] {
        let event = json!({ "logentry": { "message": template, "params": params } });
        assert_eq!(stored("event", &event)[0]["log_message"], message);
    }
    let entry = json!({ "message": "{0}".repeat(1000), "params": ["x".repeat(1000)] });
    assert!(stored("event", &json!({ "logentry": entry }))[0]["log_message"].len() < 12_000);
}

/// Ruby's SDK sends it with each exception.
#[test]
fn an_empty_message_is_none() {
    let event = json!({ "message": "", "exception": { "values": [{ "type": "KeyError", "value": "id" }] } });
    assert_eq!(stored("event", &event)[0]["log_message"], "KeyError: id");
}

#[test]
fn a_refused_request_is_no_failure_of_the_server() {
    for (op, status, more, outcome) in [
        ("http.server", "not_found", json!({}), "success"),
        ("http.server", "internal_error", json!({}), "error"),
        (
            "http.server",
            "unknown_error",
            json!({ "tags": { "http.status_code": "418" } }),
            "success",
        ),
        (
            "http.server",
            "not_found",
            json!({ "tags": { "http.status_code": "500" } }),
            "error",
        ),
        ("http.client", "not_found", json!({}), "error"),
    ] {
        let event = transaction(&json!({ "op": op, "status": status }), &more);
        assert_eq!(
            stored("transaction", &event)[0]["outcome"],
            outcome,
            "{event}"
        );
    }
    let more =
        json!({ "tags": { "http.status_code": "500", "a": "b" }, "spans": [span(&json!({}))] });
    let all = stored("transaction", &transaction(&json!({}), &more));
    assert_eq!(
        (&*all[0]["http_status"], &*all[1]["attributes"]),
        ("500", r#"{"a":"b"}"#)
    );
}

#[test]
fn store_takes_an_event_or_a_transaction() {
    let root = transaction(&json!({}), &json!({ "type": "transaction" }));
    for (event, kind) in [(json!({ "message": "a" }), "log"), (root, "trace")] {
        assert_eq!(
            rows("/api/7/store/", &format!("{event:#}"))[0]["event_type"],
            kind
        );
    }
    assert!(send("/api/7/store/", "{").is_err());
}

#[test]
fn long_stacks_keep_their_innermost_frames_and_warn() {
    let frames =
        Vec::from_iter((1..=300).map(|line| json!({ "filename": "a.js", "lineno": line })));
    let mut values = vec![json!({ "type": "Cause" }); 120];
    values.push(json!({ "type": "Deep", "stacktrace": { "frames": frames } }));
    let taken = send(PATH, &envelope("event", &json!({ "exception": values }))).unwrap();
    assert_eq!(taken.warnings.count(Warning::TruncatedValue), 1);
    let stack = &texts(&taken.batch.unwrap().row(0))["error_stack"];
    assert!(stack.starts_with("Deep: \n    at a.js:300\n"), "{stack}");
    assert_eq!(
        (
            stack.matches("    at ").count(),
            stack.matches("Cause").count()
        ),
        (250, 99)
    );
}

/// If each span read the tags, this would run for hours.
#[test]
fn spans_that_are_not_stored_do_not_read_the_tags() {
    let tags: Value = (0..20_000).map(|tag| (tag.to_string(), 1)).collect();
    let spans = [json!({}), span(&json!({ "start_timestamp": 1e15 }))];
    let spans = Vec::from_iter(spans.iter().cycle().take(60_000));
    let event = transaction(&json!({}), &json!({ "tags": tags, "spans": spans }));
    let taken = send(PATH, &envelope("transaction", &event)).unwrap();
    assert_eq!(
        (taken.batch.unwrap().len(), taken.rejects.count),
        (1, 60_000)
    );
}
