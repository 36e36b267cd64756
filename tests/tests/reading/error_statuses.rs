//! Statuses and links of release 0.1.2, whose fingerprints differ for some languages.

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, released};

fn post(node: &Server, path: &str, body: &Value) -> Value {
    let url = format!("{}/v1/{path}", node.http);
    let response = curl::post(
        &url,
        &["content-type: application/json"],
        body.to_string().as_bytes(),
    );
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).expect("JSON")
}

fn get(node: &Server, path: &str) -> Value {
    serde_json::from_str(&curl::get(&format!("{}/v1/{path}", node.http)).body).expect("JSON")
}

/// Two bugs in Go and two in Ruby, which that release reads as one each.
fn failures(at: chrono::DateTime<chrono::Utc>) -> Value {
    let rows = ["orders", "users"].into_iter().flat_map(|name| {
        let go = format!(
            "panic: nil\n\ngoroutine 7 [running]:\nmain.{name}(0x0)\n\t/app/{name}.go:12 +0x1d"
        );
        let ruby = format!("/app/models/{name}.rb:4:in 'load': timeout (Canceled)");
        [("Panic", go), ("Canceled", ruby)].map(|(kind, stack)| {
            json!({"event_type": "log", "event_name": "l", "timestamp": at.to_rfc3339(),
                   "error_type": kind, "error_message": "failed", "error_stack": stack})
        })
    });
    rows.collect()
}

/// The type, status and novelty of each group, and its fingerprint.
fn groups(node: &Server, since: &str) -> (Vec<String>, Vec<String>) {
    let found = get(node, &format!("errors?since={since}"));
    let text = |group: &Value, name: &str| group[name].as_str().expect("a text").to_owned();
    let mut groups = Vec::from_iter(found["groups"].as_array().expect("groups").iter().map(
        |group| {
            let state = format!(
                "{} {} {}",
                text(group, "type"),
                text(group, "status"),
                group["is_new"]
            );
            (state, text(group, "fingerprint"))
        },
    ));
    groups.sort();
    groups.into_iter().unzip()
}

#[test]
fn upgrade_keeps_statuses_and_links_and_finds_no_new_error() {
    let dir = tempfile::tempdir().unwrap();
    let (binary, data) = (
        released::binary("6d4bc65", dir.path().join("released")),
        dir.path().join("data"),
    );
    let old = Server::start_binary(&binary, &data, &[], &[]).unwrap();
    post(
        &old,
        "native",
        &failures(chrono::Utc::now() - chrono::TimeDelta::hours(5)),
    );
    let (states, former) = groups(&old, "1d");
    assert_eq!(states, ["Canceled open true", "Panic open true"]);
    for (name, status) in former.iter().zip(["resolved", "ignored"]) {
        post(
            &old,
            &format!("errors/{name}/status"),
            &json!({"status": status}),
        );
    }
    old.kill();

    let node = Server::start(&data, &[]);
    let (states, current) = groups(&node, "1d");
    assert_eq!(
        states,
        [
            "Canceled resolved true",
            "Canceled resolved true",
            "Panic ignored true",
            "Panic ignored true"
        ]
    );
    assert!(current.iter().all(|name| !former.contains(name)));
    let linked = get(&node, &format!("errors/{}?last=true", former[1]));
    assert_eq!(
        (&linked["type"], &linked["count"]),
        (&json!("Panic"), &json!(1)),
        "{linked}"
    );

    post(
        &node,
        &format!("errors/{}/status", current[2]),
        &json!({"status": "open"}),
    );
    let again = chrono::Utc::now();
    post(&node, "native", &failures(again));
    let (states, _) = groups(&node, "1h");
    assert_eq!(
        states,
        [
            "Canceled regressed false",
            "Canceled regressed false",
            "Panic ignored false",
            "Panic open false"
        ]
    );
    // All events have just arrived, so the window begins after the earlier ones.
    let at = chrono::Utc::now().timestamp() + 2;
    let window = format!("{}ms", at * 1000 - again.timestamp_millis());
    let rule = json!({"alert": "New", "errors": "new", "window": window});
    let rules = json!({"groups": [{"name": "g", "interval": "1s", "rules": [rule]}]});
    let [from, to] = [at, at + 1].map(|seconds| crate::alerts::node::time(seconds * 1000));
    let tested = post(&node, &format!("rules/test?from={from}&to={to}"), &rules);
    assert_eq!(
        (&tested["rules"][0]["alerts"], &tested["rules"][0]["error"]),
        (&json!([]), &json!(""))
    );
}
