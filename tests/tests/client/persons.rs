//! Calls that describe persons, and the ways to read them back.

use std::sync::mpsc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use watershed_client::analytics::ANY_EVENT;
use watershed_client::{Client, json};
use watershed_tests::texts;

use crate::client::node;

#[tokio::test]
async fn calls_link_ids_and_set_traits() {
    let (server, _dir) = node(&[]);
    let client = server.client().await;
    let calls = [
        client
            .page("https://Shop.example/tea?x=1#top")
            .anonymous("a1"),
        client.page("/cart").anonymous("a2"),
        client
            .identify(17)
            .anonymous("a1")
            .traits(&json!({"plan": "pro"})),
        client.alias("a2", 17),
        client.group(17, "acme").traits(&json!({"industry": "tea"})),
        client.event("Purchase").actor(17),
    ];
    for call in calls {
        call.send().await.unwrap();
    }
    let sql = "SELECT concat_ws(' ', http_host, http_path, person_id, person.plan, group.industry) \
        FROM events WHERE event_type = 'page' ORDER BY timestamp";
    assert_eq!(
        texts(&client, sql).await,
        ["shop.example /tea 17 pro tea", "/cart 17 pro tea"]
    );
    let unique = client.track("").unique().by("person.plan").await.unwrap();
    assert_eq!(
        (unique.points[0].group.as_deref(), unique.points[0].value),
        (Some("pro"), Some(1.0))
    );
    let funnel = client
        .funnel("1h")
        .step(ANY_EVENT)
        .step("Purchase")
        .await
        .unwrap();
    assert_eq!(funnel.groups[0].steps[1].actors, 1);
    assert_eq!(client.sessions().await.unwrap().points[0].sessions, 1);
    let paths = client.paths("Purchase").before().depth(1).await.unwrap();
    assert_eq!(paths.paths.len(), 1);
    let funnel = client.funnel("1h").step("page_view").step("Purchase");
    assert_eq!(funnel.dropoff(2).await.unwrap().continued, 1);
    let cohorts = client
        .cohort("Purchase", ANY_EVENT)
        .first_in_range()
        .by("person.plan")
        .await;
    assert_eq!(cohorts.unwrap().cohorts[0].group.as_deref(), Some("pro"));
}

#[tokio::test]
async fn queries_take_and_return_ordinary_rust_values() {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Row {
        order_total: Option<f64>,
        items: u32,
        timestamp: SystemTime,
    }
    let (server, _dir) = node(&[]);
    let client = server.client().await;
    let timestamp = UNIX_EPOCH + Duration::from_micros(1_700_000_000_000_001);
    let order = client.event("Order").actor(17).timestamp(timestamp);
    order
        .properties(&json!({"total": 9.5, "items": 2}))
        .send()
        .await
        .unwrap();
    client.event("Order").actor("ann").send().await.unwrap();
    let sql = "SELECT properties.total AS orderTotal, properties.items AS items, timestamp FROM events \
        WHERE actor_id = $user AND event_name IN ($names) AND timestamp <= $at";
    let params = json!({"user": 17, "names": ["Order", "Other"], "at": timestamp});
    let expected = Row {
        order_total: Some(9.5),
        items: 2,
        timestamp,
    };
    assert_eq!(
        client.query_as::<Row>(sql, params).await.unwrap(),
        [expected]
    );
    let sql = "SELECT timestamp FROM events WHERE timestamp = $1";
    assert_eq!(
        client.query_as::<SystemTime>(sql, timestamp).await.unwrap(),
        [timestamp]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn follow_takes_names_as_they_are_and_reports_a_lost_node() {
    let (server, _dir) = node(&[]);
    let (report, reported) = mpsc::channel();
    let builder = Client::builder(&server.grpc)
        .on_error(move |error| report.send(error.is_retryable()).unwrap_or_default());
    let client = builder.connect().await.unwrap();
    for name in ["Other", "Order Completed"] {
        client.event(name).send().await.unwrap();
    }
    for topic in [
        "Order Completed",
        "track.Order Completed",
        "track.Order_Completed",
        "Order*",
    ] {
        let mut events = client.follow(topic).resume_from("earliest").events();
        let first = events.next().await.unwrap().unwrap();
        assert_eq!(first.event.event_name(), "Order Completed", "{topic}");
    }
    let mut events = client.follow("Never").events();
    server.kill();
    tokio::spawn(async move { events.next().await.map(drop) });
    assert_eq!(reported.recv_timeout(Duration::from_secs(60)), Ok(true));
}
