//! A key that may only edit, and a public key, can do no more than their scopes say.

use serde_json::{Value, json};
use watershed_client::{CreateKeyRequest, Deletion};
use watershed_test_support::assert_contains;
use watershed_tests::{curl, number, texts};

use crate::access::common::{ADMIN, COUNT, Node, WITH_ADMIN, rights};

const ORIGIN: &str = "https://shop.example";

fn post(node: &Node, key: &str, path: &str, body: &Value) -> curl::Answer {
    let (key, origin) = (
        format!("Authorization: Bearer {key}"),
        format!("Origin: {ORIGIN}"),
    );
    let headers = [
        &key,
        "X-Scope-OrgID: acme",
        "Content-Type: application/json",
        &origin,
    ];
    let count = if key.contains("wsp_") { 4 } else { 3 };
    curl::post(
        &node.url(path),
        &headers[..count],
        body.to_string().as_bytes(),
    )
}

async fn public_key(node: &Node) -> String {
    let request = CreateKeyRequest {
        origins: vec![ORIGIN.to_owned()],
        ..rights("ingest", "acme")
    };
    node.key(request).await
}

#[tokio::test]
async fn edit_key_reads_no_event_through_the_check_of_a_rule() {
    let node = Node::start(&[WITH_ADMIN]);
    let identify = json!({ "userId": "u", "traits": { "email": "private@shop.example" }, "timestamp": "2020-01-01T00:00:00Z" });
    assert_eq!(post(&node, ADMIN, "/v1/identify", &identify).status, 200);
    let key = node.key(rights("edit", "acme")).await;
    for table in ["events AS Persons", "PERSONS", "persons"] {
        let sql = format!("SELECT CAST(traits AS INT) AS value FROM {table}");
        let file = json!({ "groups": [{ "name": "g", "rules": [{ "alert": "A", "sql": sql }] }] });
        let response = post(&node, &key, "/v1/rules", &file);
        assert_eq!(response.status, 200, "{}", response.body);
    }
    // Only the table itself is exempt from the range of a panel.
    for (table, count) in [("events AS persons", 0), ("PERSONS", 1)] {
        let query = json!({ "sql": format!("SELECT count(*) AS n FROM {table}") });
        let panels = json!({ "panels": [{ "query": query, "display": "table" }] });
        assert_contains(
            &post(&node, ADMIN, "/v1/panels", &panels).body,
            &format!(r#""rows":[{{"n":{count}}}]"#),
        );
    }
}

#[tokio::test]
async fn senders_cannot_use_the_names_of_the_node() {
    let node = Node::start(&[WITH_ADMIN]);
    let (public, private) = (
        public_key(&node).await,
        node.key(rights("ingest", "acme")).await,
    );
    let records = json!([{ "eventName": "watershed.alert" }, { "body": { "stringValue": "watershed.alert" } }]);
    let logs = json!({ "resourceLogs": [{ "scopeLogs": [{ "logRecords": records }] }] });
    for key in [&public, &private] {
        assert_contains(&post(&node, key, "/v1/logs", &logs).body, "reserved");
    }
    let metrics = |name: &str, unit: &str| {
        let gauge = json!({ "name": name, "unit": unit, "gauge": { "dataPoints": [{ "asDouble": 1, "timeUnixNano": "1700000000000000000" }] } });
        json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": [gauge] }] }] })
    };
    for (name, unit) in [
        ("traces_spanmetrics_calls_total", ""),
        ("traces", "spanmetrics calls total"),
        ("ALERTS", ""),
    ] {
        assert_contains(
            &post(&node, &public, "/v1/metrics", &metrics(name, unit)).body,
            "a metric of the node",
        );
    }
    for (key, name) in [
        (&public, "page.load"),
        (&private, "traces_spanmetrics_calls_total"),
    ] {
        assert_eq!(
            post(&node, key, "/v1/metrics", &metrics(name, "")).body,
            "{}"
        );
    }
    let sql = "SELECT DISTINCT coalesce(metric_name, log_message) FROM events WHERE event_name <> 'watershed.alert' ORDER BY 1";
    let admin = node.admin("acme");
    assert_eq!(
        texts(&admin, sql).await,
        [
            "page.load",
            "traces_spanmetrics_calls_total",
            "watershed.alert"
        ]
    );
    assert_eq!(
        number(
            &admin,
            &format!("{COUNT} WHERE event_name = 'watershed.alert'")
        )
        .await,
        0
    );
}

#[tokio::test]
async fn links_from_a_public_key_stop_neither_persons_nor_their_deletion() {
    let node = Node::start(&[WITH_ADMIN, ("WATERSHED_PERSONS_LINK_MEMORY", "64KiB")]);
    let (public, admin) = (public_key(&node).await, node.admin("acme"));
    let track = |device: &str, user: Option<&str>| json!({ "type": "track", "event": "Visit", "anonymousId": device, "userId": user });
    let send = |calls: Vec<Value>| {
        assert_eq!(
            post(&node, &public, "/v1/batch", &json!({ "batch": calls })).status,
            200
        );
    };
    let of_ann = "SELECT count(*) FROM events WHERE person_id = 'ann'";
    send(vec![
        track("a", Some("ann")),
        track("a", None),
        track("b", None),
    ]);
    send(Vec::from_iter((0..10).map(|at| {
        track(&format!("long{at}"), Some(&"x".repeat(30_000)))
    })));
    assert_eq!(number(&admin, of_ann).await, 2);
    assert!(!node.server.log().contains("link_memory"));
    send(Vec::from_iter((0..500).map(|at| {
        track(&format!("many{at}"), Some(&"y".repeat(500)))
    })));
    assert_eq!(number(&admin, of_ann).await, 2);
    assert_contains(&node.server.log(), "link_memory");
    admin.delete(Deletion::Person("ann")).await.unwrap();
    assert_eq!(number(&admin, COUNT).await, 511);
}

mod long {
    use super::*;

    #[tokio::test]
    async fn person_with_more_ids_than_one_job_takes_is_deleted() {
        let node = Node::start(&[WITH_ADMIN]);
        let event = |device: &str, user: Option<&str>| json!({ "event_type": "track", "event_name": "Visit", "anonymous_id": device, "actor_id": user });
        for first in (0..210_000).step_by(30_000) {
            let links = (first..first + 30_000).map(|at| event(&format!("m{at}"), Some("ann")));
            assert_eq!(
                post(&node, ADMIN, "/v1/native", &links.collect()).status,
                200
            );
        }
        let own = ["a", "z"].map(|device| [event(device, Some("ann")), event(device, None)]);
        let events = own.into_iter().flatten().chain([event("b", None)]);
        assert_eq!(
            post(&node, ADMIN, "/v1/native", &events.collect()).status,
            200
        );
        let admin = node.admin("acme");
        admin.delete(Deletion::Person("ann")).await.unwrap();
        assert_eq!(
            texts(&admin, "SELECT anonymous_id FROM events").await,
            ["b"]
        );
    }
}
