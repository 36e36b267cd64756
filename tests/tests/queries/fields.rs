//! Field names, word search, and expressions over dictionary-encoded columns.

use serde_json::{Value, json};
use watershed_tests::curl;

use crate::queries::node::{JSON, Node};

#[tokio::test]
async fn paths_survive_compaction_and_stay_with_their_tenant() {
    let node = Node::lake();
    let event = |second: usize, properties: Value| {
        let time = format!("2025-01-01T00:{:02}:{:02}Z", second / 60, second % 60);
        json!({ "id": time, "event_type": "track", "event_name": "a", "timestamp": time, "actor_id": format!("u{second}"), "properties": properties })
    };
    let (url, other) = (
        format!("{}/v1/native", node.server.http),
        json!([event(0, json!({ "theirs": 1 }))]),
    );
    assert_eq!(
        curl::post(
            &url,
            &[JSON, "x-scope-orgid: other"],
            other.to_string().as_bytes()
        )
        .status,
        200
    );
    node.store([event(0, json!({ "rare": { "inner": 1 } }))])
        .await;
    for part in 0..6 {
        node.store((1..=100).map(|second| event(100 * part + second, json!({ "plan": "pro" }))))
            .await;
    }
    let paths = |range: &str| {
        let response = curl::get(&format!("{}/v1/fields?{range}", node.server.http));
        serde_json::from_str::<Value>(&response.body).unwrap()["paths"].take()
    };
    let (all, client) = ("from=2025-01-01T00:00:00Z", node.server.client().await);
    assert_eq!(
        paths(all),
        json!(["properties.plan", "properties.rare.inner"])
    );
    assert_eq!(paths("since=1h"), json!([]));
    assert!(
        client
            .maintain(false)
            .await
            .unwrap()
            .iter()
            .any(|step| step.files_added > 0)
    );
    assert_eq!(
        paths(all),
        json!(["properties.plan", "properties.rare.inner"])
    );
    client.delete_rows(Some("u0")).await.unwrap();
    assert_eq!(paths(all), json!(["properties.plan"]));
}

#[tokio::test]
async fn dictionaries_give_the_answers_of_plain_columns() {
    for node in [Node::hot(&[]), Node::lake()] {
        let services = [Some("7"), Some("time out"), Some("timeout"), None];
        node.store((0..400).map(|n| {
            json!({ "id": format!("e{n}"), "event_name": format!("n{}", n % 4), "service_name": services[n % 4] })
        })).await;
        let count = |condition| format!("SELECT count(*) FROM events WHERE {condition}");
        node.expect_rows(&[
            (&count("has_word(service_name, 'time')"), "100"),
            (&count("NOT has_word(service_name, 'time')"), "200"),
            (
                &count("coalesce(service_name, 'time') ILIKE 'TIME%'"),
                "300",
            ),
            (&count("service_name IS NULL OR log_level = 'x'"), "100"),
            (
                &count("CASE WHEN event_name = 'n0' THEN service_name::INT END = 7"),
                "100",
            ),
        ]);
        node.expect_errors(
            400,
            &[(&count("has_word(service_name, 'a b')"), "not one word")],
        );
        let request =
            json!({ "fields": ["service_name", "log_level"], "filters": ["event_name > 'n1'"] });
        let facets: Value = serde_json::from_str(&node.post("/v1/facets", &request).body).unwrap();
        assert_eq!(
            facets["facets"][0]["values"],
            json!([{ "value": "timeout", "count": 100 }]),
            "{facets}"
        );
        assert_eq!(facets["total"], 200);
    }
}
