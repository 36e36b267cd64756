//! Equal ids and values of different senders are all stored, and their retries are not.

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, number, texts};

fn post(server: &Server, path: &str, body: &Value) {
    let url = format!("{}/v1/{path}", server.http);
    let sent = curl::post(
        &url,
        &["content-type: application/json"],
        body.to_string().as_bytes(),
    );
    assert_eq!(sent.status, 200, "{}", sent.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_that_number_from_one_keep_their_rows_over_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let server = Server::start(dir.path(), &[]);
        for cart in ["carts/a", "carts/b"] {
            post(
                &server,
                "events",
                &json!({"id": 1, "verb": "item.added", "source": cart}),
            );
            post(
                &server,
                "actions",
                &json!({"id": 1, "verb": "add", "status": "completed", "target": cart}),
            );
        }
        let client = server.client().await;
        let actions = "SELECT id || ' ' || action_target FROM events WHERE event_source = 'do_action' ORDER BY 1";
        assert_eq!(texts(&client, actions).await, ["1 carts/a", "1 carts/b"]);
        assert_eq!(number(&client, "SELECT count(*) FROM events").await, 4);
        server.kill();
    }
}

#[test]
fn equal_deltas_of_two_replicas_add_up() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let counter = |name: &str, value: u8| {
        let point = json!({"startTimeUnixNano": "1790000000000000000", "timeUnixNano": "1790000060000000000", "asInt": value});
        json!({"name": name, "sum": {"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": [point]}})
    };
    // The third request is a retry of the first.
    for views in [7, 9, 7] {
        let metrics = [counter("logins", 1), counter("views", views)];
        post(
            &server,
            "metrics",
            &json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]}),
        );
    }
    let query = "prometheus/api/v1/query?time=1790000100&query=increase(logins_total%5B5m%5D)";
    let result: Value =
        serde_json::from_str(&curl::get(&format!("{}/{query}", server.http)).body).unwrap();
    assert_eq!(result["data"]["result"][0]["value"][1], "2", "{result}");
}
