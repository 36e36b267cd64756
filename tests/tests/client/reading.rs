//! Typed queries and subscriptions.

use serde::{Deserialize, Serialize};
use watershed_client::{Client, json};
use watershed_tests::server::Server;

use crate::client::node;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    total: u32,
}

#[tokio::test]
async fn query_as_reads_structs_tuples_and_values() {
    #[derive(Debug, Deserialize)]
    struct Row {
        actor_id: String,
        session_id: Option<String>,
        properties: Order,
    }
    let (server, _dir) = node(&[]);
    let client = server.client().await;
    client
        .event("Order")
        .actor("o'brien")
        .properties(&Order { total: 42 })
        .send()
        .await
        .unwrap();

    let rows: Vec<Row> = client
        .query_as("SELECT * FROM events WHERE actor_id = $1", ("o'brien",))
        .await
        .unwrap();
    assert_eq!(
        (
            &*rows[0].actor_id,
            &rows[0].session_id,
            rows[0].properties.total
        ),
        ("o'brien", &None, 42)
    );
    let sql = "SELECT * FROM (SELECT json_number(properties, 'total') AS total FROM events) WHERE total > $1";
    assert_eq!(
        client.query_as::<Order>(sql, (10,)).await.unwrap(),
        [Order { total: 42 }]
    );
    assert_eq!(client.query_as::<Order>(sql, (50,)).await.unwrap(), []);
    let sql = "SELECT 9223372036854775807, CAST('inf' AS DOUBLE), properties FROM events";
    let rows: Vec<(i64, f64, String)> = client.query_as(sql, ()).await.unwrap();
    assert_eq!(
        rows,
        [(i64::MAX, f64::INFINITY, r#"{"total":42}"#.to_owned())]
    );
    let error = client
        .query_as::<String>("SELECT session_id FROM events", ())
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("row 1: column session_id"),
        "{error}"
    );
}

#[tokio::test]
async fn follow_resumes_after_each_event_of_a_batch() {
    let (server, _dir) = node(&["--set", "high_volume_tenants=default"]);
    let client = server.client().await;
    for total in 0..24 {
        for name in ["OrderPlaced", "Signup"] {
            let event = client.event(name).set(
                watershed_client::Column::TraceId,
                format!("{:032x}", total + 1),
            );
            event.properties(&Order { total }).try_enqueue().unwrap();
        }
    }
    client.flush().await.unwrap();
    let follow = |token: &str| {
        client
            .follow("track.Order*")
            .resume_from(token)
            .typed::<Order>()
    };
    let (mut token, mut totals) = ("earliest".to_owned(), Vec::new());
    for _ in 0..24 {
        let order = follow(&token).next().await.unwrap().unwrap();
        totals.push(order.total);
        token = order.resume_token().to_owned();
    }
    totals.sort_unstable();
    assert_eq!(totals, (0..24).collect::<Vec<_>>());

    let mut orders = follow(&token);
    client
        .event("Order")
        .id("bad")
        .properties(&json!({ "total": "many" }))
        .send()
        .await
        .unwrap();
    assert!(
        orders
            .next()
            .await
            .unwrap()
            .unwrap_err()
            .to_string()
            .contains("event bad")
    );
    client
        .event("Order")
        .properties(&Order { total: 99 })
        .send()
        .await
        .unwrap();
    assert_eq!(orders.next().await.unwrap().unwrap().total, 99);
    assert!(follow("not a token").next().await.unwrap().is_err());
}

#[test]
fn blocking_client_needs_no_runtime() {
    let (server, _dir) = node(&[]);
    let client = Client::builder(&server.grpc).connect_blocking().unwrap();
    client
        .event("Order")
        .actor(1)
        .properties(&Order { total: 7 })
        .send_blocking()
        .unwrap();
    assert_eq!(
        client
            .query_as::<u64>("SELECT count(*) FROM events", ())
            .unwrap(),
        [1]
    );
    assert_eq!(
        client
            .wait(|client| client.ratio("Order", "Order"))
            .unwrap()
            .a,
        1
    );
    let mut orders = client.iter(|client| {
        client
            .follow("track.Order")
            .resume_from("earliest")
            .typed::<Order>()
    });
    assert_eq!(orders.next().unwrap().unwrap().total, 7);
}

/// The runtime has one thread, so the client does not run while the node restarts.
#[tokio::test]
async fn query_replaces_a_connection_that_was_closed_unnoticed() {
    let (server, dir) = node(&[]);
    let client = server.client().await;
    client.query("SELECT 1").await.unwrap();
    let address = server.grpc.trim_start_matches("http://").to_owned();
    server.kill();
    let _server = Server::start(dir.path(), &["--grpc-addr", &address]);
    assert_eq!(client.query_as::<u8>("SELECT 1", ()).await.unwrap(), [1]);
}
