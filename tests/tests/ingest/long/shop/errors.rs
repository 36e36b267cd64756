//! The shop's exceptions: each is one group, and counts once although a span and a log report it.

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{curl, number, until};

/// Adds failing requests to the visits, so it runs after the other checks.
pub(super) async fn each_exception_counts_once(server: &Server, shop_url: &str) {
    for coupon in ["WINTER1", "WINTER2", "SPRING"] {
        let order = json!({ "customer": "api", "items": [1], "method": "card", "coupon": coupon });
        let (url, body) = (format!("{shop_url}/api/checkout"), order.to_string());
        let response = curl::post(&url, &["Content-Type: application/json"], body.as_bytes());
        assert_eq!(response.status, 500);
    }
    for product in [98, 99] {
        let response = curl::get(&format!("{shop_url}/api/products/{product}"));
        assert_eq!(response.status, 500);
    }
    let client = server.client().await;
    let count = async |condition: &str| {
        number(
            &client,
            &format!("SELECT count(*) FROM events WHERE {condition}"),
        )
        .await
    };
    let labels = "log_message = 'could not print the label'";
    until(
        "the spans and logs of all exceptions are stored",
        async || {
            count("service_name IN ('orders', 'payments') AND error_stack IS NOT NULL").await
                >= 2 * 6
                && count(labels).await > 0
        },
    )
    .await;

    let labels_before = count(labels).await;
    let url = format!(
        "{}/v1/errors?q=service:(orders+OR+payments+OR+worker)+OR+event_type:snippet",
        server.http
    );
    let response: Value = serde_json::from_str(&curl::get(&url).body).expect("JSON");
    let groups = response["groups"].as_array().expect("groups");
    assert_eq!(groups.len(), 5, "{response}");
    // The job fails once a minute.
    let labels = labels_before..=count(labels).await;
    for (kind, culprit, counts) in [
        ("KeyError", "checkout (orders.py)", 3..=3),
        ("IndexError", "one_product (orders.py)", 2..=2),
        ("GatewayTimeout", "charge (payments.py)", 1..=1),
        ("ValueError", "<module> (worker.py)", labels),
        ("TypeError", "onclick (shop.js)", 4..=4),
    ] {
        let group = groups
            .iter()
            .find(|group| group["type"] == kind)
            .expect(kind);
        assert_eq!(group["culprit"], culprit);
        assert!(
            counts.into_iter().any(|count| group["count"] == count),
            "{group}"
        );
    }
}
