//! Retries of records without an id across an upgrade from the released binary.

use serde_json::Value;
use watershed_tests::{curl, released, texts};

use crate::operations::fleet::{Fleet, Node, binary};

/// Sends two events without ids, and returns the response. Events of one moment are never a retry.
fn publish(node: &Node, name: &str) -> Value {
    let event = |second| {
        format!(
            r#"{{"event_type":"track","event_name":"{name}","timestamp":"2026-01-01T00:00:0{second}Z"}}"#
        )
    };
    let events = format!("[{},{}]", event(0), event(1));
    let response = curl::post(&node.url("/v1/native"), &[], events.as_bytes());
    assert_eq!(response.status, 200, "{}", response.body);
    serde_json::from_str(&response.body).expect("JSON")
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_an_upgrade_is_stored_once() {
    let mut fleet = Fleet::new(1).await;
    fleet.nodes[0].binary = released::binary("6210f52", fleet.path("released"));
    fleet.start().await;
    let node = &mut fleet.nodes[0];
    publish(node, "before");
    node.stop().await;
    node.binary = binary();
    node.start();
    node.ready().await;
    assert_eq!(publish(node, "before")["duplicates"], 2);
    assert_eq!(publish(node, "later")["duplicates"], 0);
    let sql = "SELECT id FROM events WHERE event_type = 'track' ORDER BY event_name";
    let ids = texts(&node.client().await, sql).await;
    assert_eq!(
        Vec::from_iter(ids.iter().map(String::len)),
        [36, 36, 40, 40]
    );
}
