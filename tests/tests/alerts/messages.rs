//! A message is enough to act on: one for all that begins together, with redacted sample lines.

use serde_json::{Value, json};
use watershed_client::Deletion;
use watershed_test_support::assert_contains;
use watershed_tests::{number, until};

use crate::alerts::node::{Node, group, now_ms, send, time, with};
use crate::alerts::programs::Receiver;

async fn start() -> (Node, Receiver) {
    let receiver = Receiver::start();
    let (hook, chat) = (receiver.url("hook"), receiver.url("chat"));
    let settings = format!(
        "[alerts.destinations]\nhook = {{ webhook = '{hook}', default = true }}\nchat = {{ slack = '{chat}', default = true }}"
    );
    (Node::start(&settings).await, receiver)
}

fn line(text: &str, more: Value) -> Value {
    let line = json!({ "event_type": "log", "event_name": "log", "log_level": "error", "log_message": text });
    with(line, more)
}

#[tokio::test(flavor = "multi_thread")]
async fn hosts_that_fail_one_after_the_other_are_one_message() {
    let (node, receiver) = start().await;
    let rule = |name, by| json!({ "alert": name, "search": "level:error", "by": by });
    let rules = [rule("Host", "host_name"), rule("Service", "service_name")];
    node.apply(&group("hosts", &rules)).await;
    let start_ms = now_ms() + 8000;
    let failure = |host: i64| {
        let place = json!({ "host_name": format!("h{host}"), "service_name": "db", "timestamp": time(start_ms + host * 500) });
        line("no space", place)
    };
    send(&node.client, &Vec::from_iter((0..15).map(failure))).await;
    let chat = receiver.nth("chat", 0).await["body"].take();
    let subject = chat["text"].as_str().unwrap().lines().next().unwrap();
    for part in ["[FIRING:16]", "Host", "Service"] {
        assert_contains(subject, part);
    }
    // The oldest alert is the only one of its rule, and so is shown.
    assert_contains(chat["text"].as_str().unwrap(), "\n`Service`\n");
    let mut hooks = Vec::new();
    for index in 0..2 {
        let body = receiver.nth("hook", index).await["body"].take();
        let count = body["alerts"].as_array().unwrap().len();
        hooks.push(format!("{} {count}", body["groupLabels"]["alertname"]));
    }
    hooks.sort();
    assert_eq!(hooks, ["\"Host\" 15", "\"Service\" 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn sample_lines_are_redacted_stay_text_and_end_with_a_deletion() {
    let (node, receiver) = start().await;
    let text = "ann's login failed\n<!channel> `x` password=hunter2 Bearer abcdefghijklmnop1234";
    let own = json!({ "service_name": "shop", "resource_ns": "production", "actor_id": "ann" });
    send(&node.client, &[line(text, own.clone())]).await;
    let other = node.client.clone().with_tenant("other").unwrap();
    send(&other, &[line("of another tenant", own)]).await;
    let search = "service:shop env:production level:error";
    let rule =
        json!({ "alert": "Errors", "search": search, "samples": 5, "keep_firing_for": "1h" });
    node.apply(&group("shop", &[rule])).await;

    let hook = receiver.nth("hook", 0).await["body"].take();
    let notes = &hook["alerts"][0]["annotations"];
    let summary = "Over 5 minutes, the number of events of shop in production for the search \"level:error\" was 1";
    assert_eq!(notes["summary"], summary);
    let samples = notes["samples"].as_str().unwrap();
    assert_contains(samples, "Z ann's login failed <!channel> `x` password=");
    assert_eq!(samples.lines().count(), 1, "{samples}");
    let chat = receiver.nth("chat", 0).await["body"]["text"].to_string();
    assert_contains(&chat, "ann's login failed &lt;!channel&gt; 'x' password=");
    for secret in ["hunter2", "abcdefghijklmnop1234"] {
        assert!(
            !(chat.contains(secret) || samples.contains(secret)),
            "{samples}"
        );
    }

    node.history("Errors", 1).await;
    let quoting = "SELECT count(*) FROM events WHERE data LIKE '%login failed%'";
    assert_eq!(number(&node.client, quoting).await, 0);
    assert_contains(&node.get("/v1/rules").body, "login failed");
    node.client.delete(Deletion::Person("ann")).await.unwrap();
    assert!(!node.get("/v1/rules").body.contains("login failed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_command_adds_the_first_rules_and_replaces_none() {
    let node = Node::start("").await;
    assert!(node.server.cli(&["alerts", "init"]).1.status.success());
    let names = async || {
        let groups = node.client.alerts().list().await.unwrap().groups;
        Vec::from_iter(groups[0].rules.iter().map(|rule| rule.name.clone())).join(" ")
    };
    assert_eq!(
        names().await,
        "ServiceFailing ServiceSlow ServiceSilent NewError ChangesMissing"
    );

    let file = node.server.cli(&["alerts", "init", "--print"]).0;
    node.apply(&file.replace("    rules:", "    interval: 1s\n    rules:"))
        .await;
    let request = |service, status| {
        json!({
            "event_type": "trace", "event_name": "GET", "service_name": service, "http_status": status, "duration_ms": 3000,
            "trace_id": format!("{:032x}", fastrand::u128(1..)), "span_id": "00000000000000a1",
        })
    };
    let raised = json!({ "outcome": "error", "error_type": "Http404", "error_message": "no page" });
    let gap = json!({ "event_type": "cdc", "event_name": "cdc.GAP" });
    send(
        &node.client,
        &[
            with(request("scanned", 404), raised),
            request("slow", 200),
            gap,
        ],
    )
    .await;
    let sent_ms = now_ms();
    let mut firing = Vec::new();
    until("each rule has seen them", async || {
        let rules = node
            .client
            .alerts()
            .list()
            .await
            .unwrap()
            .groups
            .remove(0)
            .rules;
        let alerts = rules.iter().flat_map(|rule| &rule.alerts);
        firing = Vec::from_iter(alerts.map(|alert| alert.annotations["summary"].clone()));
        rules.iter().all(|rule| rule.evaluated_at_ms > sent_ms)
    })
    .await;
    let expected = [
        "One in 20 requests of slow was slower than 2 s",
        "Change capture missed changes of a database, so the stored rows may be wrong",
    ];
    assert_eq!(firing, expected);

    let own = group("first-rules", &[json!({ "alert": "Own", "search": "a" })]);
    node.client.alerts().apply(&own).await.unwrap();
    assert!(node.server.cli(&["alerts", "init"]).1.status.success());
    assert_eq!(names().await, "Own");
}
