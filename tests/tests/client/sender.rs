//! The background sender: retries, limits, refusals and shutdown.

use std::sync::mpsc;
use std::time::{Duration, SystemTime};

use watershed_client::{Client, Column};
use watershed_tests::number;
use watershed_tests::ports::free_port;
use watershed_tests::server::Server;

use crate::client::node;

const COUNT: &str = "SELECT count(*) FROM events";

#[tokio::test(flavor = "multi_thread")]
async fn sender_stores_each_event_once_over_20_kills() {
    let (dir, address) = (
        tempfile::tempdir().unwrap(),
        format!("127.0.0.1:{}", free_port()),
    );
    let start = || Server::start(dir.path(), &["--grpc-addr", &address, "--shards", "1"]);
    let client = Client::builder(&address)
        .queue_bytes(8 << 10)
        .connect_lazy()
        .unwrap();
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let producer = client.clone();
    let producer = tokio::spawn(async move {
        let mut sent = 0;
        while !*stopped.borrow() && sent < 200_000 {
            producer.event("Load").actor(sent).enqueue().await.unwrap();
            sent += 1;
        }
        sent
    });
    for kill in 0..20 {
        let server = start();
        client
            .event("Load")
            .actor(format!("kill {kill}"))
            .send()
            .await
            .unwrap();
        // Moves the kill through the phases of the next request.
        tokio::time::sleep(Duration::from_millis(kill)).await;
        server.kill();
    }
    let server = start();
    stop.send_replace(true);
    let sent: i64 = producer.await.unwrap() + 20;
    client.flush().await.unwrap();
    let sql = "SELECT count(*), count(DISTINCT actor_id) FROM events";
    let stored: Vec<(i64, i64)> = server.client().await.query_as(sql, ()).await.unwrap();
    assert!(sent > 1_000, "{sent}");
    assert_eq!(stored, [(sent, sent)]);
}

#[tokio::test]
async fn sender_names_every_refused_event_and_stores_the_others() {
    let (server, _dir) = node(&[]);
    let client = Client::builder(&server.grpc)
        .on_error(|_| ())
        .connect_lazy()
        .unwrap();
    for id in 0..120 {
        let kind = if id % 2 == 0 { "nonsense" } else { "track" };
        client
            .event("Signup")
            .id(id)
            .set(Column::EventType, kind)
            .try_enqueue()
            .unwrap();
    }
    let error = client.flush().await.unwrap_err();
    let ids: Vec<u32> = error
        .refused()
        .iter()
        .map(|one| one.id.parse().unwrap())
        .collect();
    assert_eq!(ids, (0..120).step_by(2).collect::<Vec<_>>());
    assert!(
        error
            .refused()
            .iter()
            .all(|one| one.name == "Signup" && one.reason.contains("nonsense"))
    );
    assert!(!error.is_retryable());
    assert_eq!(number(&client, COUNT).await, 60);

    let next_week = SystemTime::now() + Duration::from_secs(7 * 86_400);
    let (late, good) = tokio::join!(
        client.event("A").timestamp(next_week).send(),
        client.event("B").send()
    );
    assert!(late.unwrap_err().refused()[0].reason.contains("timestamp"));
    good.unwrap();
    let mistyped = client
        .event("A")
        .set(Column::EventName, 5)
        .send()
        .await
        .unwrap_err();
    assert!(
        mistyped
            .to_string()
            .contains("event_name: expected Text, got 5"),
        "{mistyped}"
    );
    client.flush().await.unwrap();
}

#[tokio::test]
async fn sender_waits_as_long_as_the_server_requests() {
    let (server, _dir) = node(&[
        "--set",
        "limits.events_per_second=50",
        "--set",
        "limits.burst=1s",
    ]);
    let client = server.client().await;
    let burst =
        (0..200).map(|id| format!(r#"{{"id":"{id}","event_type":"track","event_name":"A"}}"#));
    let burst = format!("[{}]", burst.collect::<Vec<_>>().join(",")).into_bytes();
    assert_eq!(
        client
            .send("/v1/native", burst.clone())
            .await
            .unwrap()
            .check()
            .unwrap(),
        200
    );
    assert!(
        client
            .send("/v1/native", burst)
            .await
            .unwrap_err()
            .retry_after()
            .is_some()
    );
    client.event("B").send().await.unwrap();
    assert_eq!(number(&client, COUNT).await, 201);
}

#[test]
fn sender_is_bounded_and_reports_what_it_cannot_deliver() {
    let (report, reports) = mpsc::channel();
    let client = Client::builder(format!("127.0.0.1:{}", free_port()))
        .queue_bytes(1_000)
        .send_timeout(Duration::from_millis(200))
        .shutdown_timeout(Duration::from_millis(50))
        .on_error(move |error| report.send(error.to_string()).unwrap())
        .connect_blocking()
        .unwrap();
    let queued = (0..100)
        .take_while(|_| client.event("A").try_enqueue().is_ok())
        .count();
    assert!((10..20).contains(&queued), "{queued}");
    let full = client.event("A").enqueue_blocking().unwrap_err();
    assert!(
        full.is_retryable() && full.to_string().contains("limit 1000 bytes"),
        "{full}"
    );
    let large = client
        .event("A")
        .properties(&"x".repeat(1_000))
        .send_blocking()
        .unwrap_err();
    assert!(large.refused()[0].reason.ends_with("limit 1000"), "{large}");
    assert!(!client.flush().unwrap_err().is_retryable());
    drop(client);
    assert!(
        reports
            .try_recv()
            .unwrap()
            .starts_with(&format!("{queued} events are not acknowledged"))
    );
}

#[tokio::test]
async fn drop_flushes_the_events_of_each_tenant() {
    let (server, _dir) = node(&[]);
    let client = server.client().await;
    for tenant in ["a", "b", "a"] {
        client
            .clone()
            .with_tenant(tenant)
            .unwrap()
            .event("A")
            .try_enqueue()
            .unwrap();
    }
    drop(client);
    for (tenant, count) in [("a", 2), ("b", 1)] {
        assert_eq!(
            number(&server.client().await.with_tenant(tenant).unwrap(), COUNT).await,
            count
        );
    }
}
