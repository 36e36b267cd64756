//! Zero, unknown and cut off are three answers, in each route, tool and command.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use watershed_test_support::{assert_contains, until};
use watershed_tests::curl::{self, Answer};
use watershed_tests::mcp;
use watershed_tests::server::Server;

/// More than any list holds.
const MANY: usize = 1_100;
const JSON: &str = "Content-Type: application/json";
const EMPTY_TENANT: &str = "X-Scope-OrgID: empty";
const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";

fn start(dir: &tempfile::TempDir) -> Server {
    Server::start(dir.path(), &["--shards", "1"])
}

fn parsed(answer: &Answer) -> Value {
    assert_eq!(answer.status, 200, "{}", answer.body);
    serde_json::from_str(&answer.body).expect("JSON")
}

fn get(node: &Server, path: &str) -> Value {
    parsed(&curl::get(&format!("{}{path}", node.http)))
}

fn post(node: &Server, path: &str, body: &Value) -> Value {
    let url = format!("{}{path}", node.http);
    parsed(&curl::post(&url, &[JSON], body.to_string().as_bytes()))
}

/// A word without digits, which patterns and fingerprints would mask.
fn word(n: usize) -> String {
    let encode = |digit: u8| char::from(digit - b'0' + b'k');
    format!("w{}", String::from_iter(n.to_string().bytes().map(encode)))
}

fn failure(kind: &str) -> Value {
    json!({ "event_type": "log", "event_name": "log", "error_type": kind, "error_message": "failed" })
}

/// Visits that share no name or id.
fn visits(count: usize) -> Value {
    let visit = |n: usize| {
        let name = word(n);
        let mut events = [
            json!({ "event_type": "trace", "event_name": name, "span_id": format!("{:016x}", n + 1), "duration_ms": n }),
            json!({ "event_type": "vital", "event_name": "LCP", "vital_name": "LCP", "vital_value": n, "http_path": format!("/{name}") }),
            json!({ "event_type": "log", "event_name": "log", "log_message": format!("{name} x{name} y{name}") }),
            failure(&name),
        ];
        for event in &mut events {
            event["trace_id"] = json!(format!("{:032x}", n + 1));
            for field in ["service_name", "actor_id", "session_id"] {
                event[field] = json!(name);
            }
        }
        events
    };
    (0..count).flat_map(visit).collect()
}

/// The lengths of the lists at the top of a response.
fn lengths(body: &Value) -> Vec<usize> {
    let members = body.as_object().into_iter().flat_map(|all| all.values());
    let lists = members.chain([body]).filter_map(Value::as_array);
    lists.map(Vec::len).collect()
}

fn says_cut(answer: &Answer, body: &Value) -> bool {
    let mut members = body.as_object().into_iter().flatten();
    answer.header("x-truncated") == Some("true")
        || body["is_truncated"] == true
        // A page, which is streamed. The client continues after its last row.
        || body[0]["_cursor"].is_string()
        || (body["rows"].as_array().into_iter().flatten()).any(|row| row["service"] == "(other)")
        || members.any(|(name, count)| name.ends_with("_omitted") && count != 0)
}

/// Each route that reads and needs no id, with its example.
fn listings(node: &Server) -> Vec<(String, Option<String>)> {
    let (document, mut all) = (get(node, "/openapi.json"), Vec::new());
    for (path, item) in document["paths"].as_object().expect("paths") {
        let is_json = !item["get"]["responses"]["200"]["content"]["application/json"].is_null();
        if is_json && !path.contains('{') {
            let parameters = item["get"]["parameters"].as_array().into_iter().flatten();
            let by = parameters.filter(|one| one["name"] == "by");
            let by = by.filter_map(|one| Some(format!("?by={}", one["example"].as_str()?)));
            all.push((format!("{path}{}", String::from_iter(by)), None));
        } else if path.starts_with("/v1/search/") {
            all.push((path.clone(), Some("{}".to_owned())));
        }
    }
    all
}

#[test]
fn each_route_says_when_its_list_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    post(&node, "/v1/native", &visits(MANY));
    let mut capped = BTreeSet::new();
    for (path, body) in listings(&node) {
        let url = format!("{}{path}", node.http);
        let [(none, of_none), (many, of_many)] =
            [&[JSON, EMPTY_TENANT][..], &[JSON]].map(|headers| {
                let answer = match &body {
                    Some(body) => curl::post(&url, headers, body.as_bytes()),
                    None => curl::get_with(&url, headers),
                };
                let body: Value = serde_json::from_str(&answer.body).unwrap_or_default();
                (answer, body)
            });
        assert!(!says_cut(&none, &of_none), "{path}: {of_none}");
        let fixed = lengths(&of_none);
        let is_cut = |length: &usize| (100..MANY).contains(length) && !fixed.contains(length);
        if lengths(&of_many).iter().any(is_cut) {
            assert!(says_cut(&many, &of_many), "{path}: {:?}", lengths(&of_many));
            capped.insert(path);
        }
    }
    for path in "errors logs/patterns persons search/sessions search/traces services web-vitals?by=http_route".split(' ') {
        assert!(capped.contains(&format!("/v1/{path}")), "{path}: {capped:?}");
    }

    let query = json!({ "panels": [{ "query": { "search": "" }, "display": "events" }] });
    let data = post(&node, "/v1/panels", &query)["data"].take();
    assert_eq!(data["rows"].as_array().unwrap().len(), 50);
    assert_eq!(
        data["warnings"],
        json!(["only the first 50 rows are shown"])
    );

    let warnings = rule_warnings(&node, json!({ "errors": "returned" }));
    assert_contains(&warnings, "only the 1000 most frequent error groups");
}

/// Those of a test over the present moment.
fn rule_warnings(node: &Server, mut rule: Value) -> String {
    rule["alert"] = json!("Rule");
    let rules = json!({ "groups": [{ "name": "g", "rules": [rule] }] });
    let at = chrono::Utc::now().timestamp() + 2;
    let [from, to] = [at, at + 1].map(|seconds| crate::alerts::node::time(seconds * 1000));
    let tested = post(node, &format!("/v1/rules/test?from={from}&to={to}"), &rules);
    assert_eq!(tested["rules"][0]["error"], "");
    tested["rules"][0]["warnings"].to_string()
}

#[test]
fn status_of_errors_applies_before_the_cap() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    post(
        &node,
        "/v1/native",
        &json!(["Back", "Fixed", "Known"].map(failure)),
    );
    for group in get(&node, "/v1/errors")["groups"].as_array().unwrap() {
        let status = if group["type"] == "Known" {
            "ignored"
        } else {
            "resolved"
        };
        let path = format!(
            "/v1/errors/{}/status",
            group["fingerprint"].as_str().unwrap()
        );
        post(&node, &path, &json!({ "status": status }));
    }
    let frequent = (0..1_500).map(|n| failure(&word(n % 500)));
    post(
        &node,
        "/v1/native",
        &frequent.chain([failure("Back")]).collect(),
    );
    assert_eq!(get(&node, "/v1/errors")["is_truncated"], true);
    for (status, count, first) in [
        ("regressed", 1, Some("Back")),
        ("resolved", 1, Some("Fixed")),
        ("ignored", 1, Some("Known")),
        ("open", 500, None),
    ] {
        let found = get(&node, &format!("/v1/errors?status={status}"));
        let groups = found["groups"].as_array().unwrap();
        assert_eq!(
            (groups.len(), &found["is_truncated"]),
            (count, &json!(false)),
            "{status}"
        );
        assert!(
            first.is_none_or(|kind| groups[0]["type"] == kind),
            "{found}"
        );
    }
}

#[test]
fn error_says_whether_its_persons_are_known() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    let with = |kind: &str, field: &str, value: &str| {
        let mut event = failure(kind);
        event[field] = json!(value);
        event
    };
    let events = json!([
        with("Named", "actor_id", "ann"),
        with("Joined", "trace_id", TRACE),
        { "event_type": "track", "event_name": "Pay", "trace_id": TRACE, "actor_id": "bob" },
        with("Partly", "actor_id", "ann"),
        with("Partly", "trace_id", &"1".repeat(32)),
        with("Unjoined", "trace_id", &"2".repeat(32)),
        failure("Traceless"),
    ]);
    post(&node, "/v1/native", &events);
    for search in ["", "event_type:log"] {
        let list = get(&node, &format!("/v1/errors?persons=true&q={search}"));
        let mut found = BTreeSet::new();
        for group in list["groups"].as_array().unwrap() {
            let fingerprint = group["fingerprint"].as_str().unwrap();
            let details = get(&node, &format!("/v1/errors/{fingerprint}?q={search}"));
            for one in [group, &details] {
                let kind = one["type"].as_str().unwrap();
                found.insert(format!(
                    "{kind} {} {}",
                    one["persons"], one["has_unknown_persons"]
                ));
            }
            let notes = mcp::call(
                &node.http,
                &[],
                "errors",
                &json!({ "fingerprint": fingerprint }),
            )
            .notes;
            assert_eq!(
                notes.contains("user.id"),
                group["has_unknown_persons"] == true,
                "{notes}"
            );
        }
        assert_eq!(
            Vec::from_iter(found),
            [
                "Joined 1 false",
                "Named 1 false",
                "Partly 1 true",
                "Traceless 0 true",
                "Unjoined 0 true"
            ]
        );
    }
}

/// Each tool that reads stored events, with a value for each argument that it requires.
fn tools(node: &Server) -> Vec<(String, Value, Value)> {
    let values = json!({
        "sql": "SELECT id FROM events", "trace_id": TRACE, "session_id": "s", "expression": "queue",
        "selection": "event_type:log", "steps": [{ "event": "a" }, { "event": "b" }],
    });
    let list = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/list" });
    let listed = parsed(&mcp::post(&node.http, &[], &list.to_string()));
    let call = |tool: &Value| {
        let (schema, mut arguments) = (&tool["inputSchema"], json!({}));
        for name in schema["required"].as_array().into_iter().flatten() {
            let name = name.as_str().expect("a name");
            arguments[name] = values.get(name).expect(name).clone();
        }
        let name = tool["name"].as_str().expect("a name").to_owned();
        (name, arguments, schema["properties"].clone())
    };
    let all = listed["result"]["tools"].as_array().expect("tools");
    let stored = all.iter().filter(|tool| tool["name"] != "wait_for");
    stored.map(call).collect()
}

#[test]
fn each_tool_explains_an_empty_and_a_cut_result() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    let mut events = visits(30);
    let all = events.as_array_mut().unwrap();
    for kind in ["a", "b"] {
        all.push(json!({ "event_type": "metric", "event_name": "queue", "metric_name": "queue", "metric_value": 1, "labels": { "kind": kind } }));
        all.push(json!({ "event_type": "track", "event_name": kind, "actor_id": "ann", "trace_id": TRACE, "session_id": "s" }));
    }
    post(&node, "/v1/native", &events);
    for (tool, mut arguments, known) in tools(&node) {
        let none = mcp::call(&node.http, &[EMPTY_TENANT], &tool, &arguments);
        let is_explained = ["so the answer is unknown", "No event "]
            .iter()
            .any(|text| none.notes.contains(text));
        assert!(is_explained || none.is_error, "{tool}: {none:?}");
        if !known["since"].is_null() && !none.is_error {
            let mut past = arguments.clone();
            (past["from"], past["to"]) = (json!("2020-01-01"), json!("2020-01-02"));
            let zero = mcp::call(&node.http, &[], &tool, &past).notes;
            assert!(
                (zero.contains("this tenant has") || zero.contains("No event "))
                    && !zero.contains("answer is unknown"),
                "{tool}: {zero}"
            );
        }
        arguments["limit"] = json!(1);
        let cut = mcp::call(&node.http, &[], &tool, &arguments);
        assert!(cut.notes.contains("Cut"), "{tool}: {cut:?}");
    }
    for (session, is_unknown) in [("s", true), (&word(1), false)] {
        let notes = mcp::call(
            &node.http,
            &[],
            "session",
            &json!({ "session_id": session }),
        )
        .notes;
        assert_eq!(notes.contains("backend are unknown"), is_unknown, "{notes}");
    }
}

#[test]
fn commands_tell_a_zero_from_missing_data() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    let notes = |command| String::from_utf8(node.cli(command).1.stderr).unwrap();
    let reports: [&[&str]; 3] = [
        &["search", "absent"],
        &["services", "absent"],
        &["promql", "absent"],
    ];
    for command in reports {
        assert_contains(&notes(command), "at all, so the answer is unknown");
    }
    for (command, remedy) in [
        (&["alerts", "list"][..], "watershed alerts init"),
        (&["dashboards", "list"], "watershed dashboards apply"),
        (&["sourcemaps", "list"], "watershed sourcemaps upload"),
        (&["usage"], "--since"),
    ] {
        assert_contains(&notes(command), remedy);
    }
    post(&node, "/v1/native", &visits(1));
    for command in reports {
        assert_contains(&notes(command), "try another time range");
    }
}

#[tokio::test]
async fn panels_and_rules_say_what_they_did_not_find() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir);
    let events = json!([
        { "event_type": "track", "event_name": "Purchase", "actor_id": "ann" },
        { "event_type": "log", "event_name": "log" },
    ]);
    post(&node, "/v1/native", &events);
    let panel = |query: Value| {
        let request = json!({ "panels": [{ "query": query, "display": "number" }] });
        post(&node, "/v1/panels", &request)["data"].take()
    };
    let step = json!({ "event": "Purchsae" });
    for query in [
        json!({ "count": step }),
        json!({ "funnel": { "steps": [{ "event": "*" }, step], "within": "1h" } }),
        json!({ "cohort": { "anchor": step, "activity": { "event": "*" }, "periods": 2 } }),
    ] {
        let expected =
            r#"no event in this time range is named "Purchsae"; did you mean "Purchase"?"#;
        // A busy node gives up the lookup of names.
        until(expected, async || {
            panel(query.clone())["warnings"] == json!([expected])
        })
        .await;
    }
    let any = panel(json!({ "count": { "event": "*" } }));
    assert_eq!(
        (
            &any["series"][0]["points"][0][1],
            &any["events"],
            &any["warnings"]
        ),
        (&json!(1.0), &json!("is_product_event:true"), &json!([]))
    );
    for (rule, is_blind) in [
        (json!({ "search": "service:absent" }), true),
        (json!({ "measure": "error_rate", "above": "5%" }), true),
        (json!({ "search": "event_type:log", "above": 5 }), false),
    ] {
        assert_eq!(
            rule_warnings(&node, rule).contains("has seen no event"),
            is_blind
        );
    }
}
