//! The size of stream messages, clients that do not read, and keep-alive.

use futures::future::join_all;
use futures::{SinkExt as _, StreamExt as _};
use prost::Message as _;
use serde_json::{Value, json};
use tonic::codec::CompressionEncoding;
use watershed_chaos::misuse::clients::{REPLAY, send, unread_websocket};
use watershed_client::services::subscribe_service_client::SubscribeServiceClient;
use watershed_client::{Client, LiveQuery, Start};
use watershed_schema::proto::{self, subscribe_response::Message};
use watershed_test_support::node::Node;
use watershed_tests::curl::Lines;
use watershed_tests::otlp::{Exporter, spans, text};
use watershed_tests::until;

use crate::limits::{channel, memory, metric, read_until, soon, start};

const MESSAGE_BYTES_MAX: usize = 256 << 10;
const EVENTS: u64 = 2_000;

/// Stores one batch of several megabytes, in which every ten events have their own resource.
async fn store_large_batch(node: &Node) {
    let mut request = spans(0, 0);
    request.resource_spans.clear();
    for first in (0..EVENTS).step_by(10) {
        let mut part = spans(first, 10).resource_spans.remove(0);
        part.resource.as_mut().unwrap().attributes = vec![
            text("service.name", &format!("s{}", first / 10)),
            text("padding", &"r".repeat(1_500)),
        ];
        for span in &mut part.scope_spans[0].spans {
            span.attributes.push(text("padding", &"s".repeat(1_000)));
        }
        request.resource_spans.push(part);
    }
    Exporter::connect(&node.grpc)
        .await
        .traces(request)
        .await
        .unwrap();
}

/// The next server-sent message of a type.
fn next_message(lines: &mut Lines, kind: &str) -> Value {
    loop {
        if let Some(data) = lines.next_line().strip_prefix("data: ") {
            assert!(data.len() <= MESSAGE_BYTES_MAX, "{} bytes", data.len());
            let message: Value = serde_json::from_str(data).unwrap();
            if message["type"] == kind {
                return message;
            }
        }
    }
}

/// Reads all events over gRPC, resuming from the token after each delivery.
async fn replay_with_resumes(node: &Node) {
    let mut service = SubscribeServiceClient::new(channel(node).await)
        .accept_compressed(CompressionEncoding::Zstd);
    let (mut start, mut seqs) = (Start::Earliest, Vec::new());
    while (seqs.len() as u64) < EVENTS {
        let request = proto::SubscribeRequest {
            start: Some(start.clone().into()),
            ..Default::default()
        };
        let responses = match service.subscribe(request).await {
            Err(status) if status.code() == tonic::Code::ResourceExhausted => continue,
            responses => responses.unwrap().into_inner(),
        };
        let response = responses.skip(1).next().await.unwrap().unwrap();
        assert!(
            response.encoded_len() <= MESSAGE_BYTES_MAX,
            "{} bytes",
            response.encoded_len()
        );
        let Some(Message::Delivery(delivery)) = response.message else {
            panic!("no delivery")
        };
        seqs.extend(delivery.seqs);
        start = Start::Token(response.resume_token);
    }
    assert_eq!(seqs, Vec::from_iter(1..=EVENTS));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_batch_arrives_in_small_resumable_messages() {
    let (_dir, node) = start(&[]);
    store_large_batch(&node).await;
    soon(replay_with_resumes(&node)).await;
    let open = |from: &str| Lines::open(&format!("{}/v1/stream?from={from}", node.http));
    let (mut lines, mut count) = (open("earliest"), 0);
    while count < EVENTS {
        let message = next_message(&mut lines, "events");
        for event in message["events"].as_array().unwrap() {
            assert_eq!(event["service_name"], format!("s{}", count / 10));
            count += 1;
            assert_eq!(event["_seq"], count);
        }
        if count < 200 {
            lines = open(message["token"].as_str().unwrap());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_windows_of_a_live_query_are_split() {
    let (_dir, node) = start(&[]);
    Exporter::connect(&node.grpc)
        .await
        .traces(spans(0, 2_001))
        .await
        .unwrap();
    let sql = "SELECT repeat(span_id, 20) AS k, count(*) FROM events GROUP BY 1";
    let mut lines = Lines::open(&format!(
        "{}/v1/stream?from=earliest&lateness=0s&sql={}",
        node.http,
        sql.replace(' ', "+")
    ));
    let before = next_message(&mut lines, "subscribed");
    let [first, last] = [(); 2].map(|()| next_message(&mut lines, "rows"));
    assert_eq!(
        (&first["more"], &first["token"]),
        (&json!(true), &before["token"])
    );
    assert!(last["more"].is_null() && last["token"] != before["token"]);
    assert_eq!(
        [first, last]
            .iter()
            .map(|part| part["rows"].as_array().unwrap().len())
            .sum::<usize>(),
        1_000
    );

    // All windows close together, and each has a token that resumes with the next.
    let client = Client::connect(&node.grpc).await.unwrap();
    let mut query = LiveQuery {
        start: Start::Earliest,
        lateness: std::time::Duration::from_secs(2),
        ..LiveQuery::new(sql)
    };
    for rows in [1_000, 1_000, 1] {
        let updates = client
            .live(query.clone())
            .await
            .unwrap()
            .map(Result::unwrap);
        let update = soon(
            updates
                .filter(|update| std::future::ready(!update.windows.is_empty()))
                .next(),
        )
        .await
        .unwrap();
        assert_eq!(
            Vec::from_iter(update.windows.iter().map(|window| window.num_rows())),
            [rows]
        );
        query.start = Start::Token(update.resume_token);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_streams_keep_proxies_from_closing_or_buffering() {
    let (_dir, node) = start(&["connections_ping_interval=200ms"]);
    let mut events = send(&node.http, REPLAY.as_bytes()).await.unwrap();
    assert!(
        read_until(&mut events, Some("\n:\n\n"))
            .await
            .contains("x-accel-buffering: no")
    );
    let url = format!("{}/v1/stream", node.http.replacen("http", "ws", 1));
    let (socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
    assert!(
        soon(socket.skip(1).next())
            .await
            .unwrap()
            .unwrap()
            .is_ping()
    );
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn clients_that_do_not_read_give_way_to_one_that_does() {
        let (_dir, node) = start(&["memory_budget=32MiB"]);
        store_large_batch(&node).await;
        let before = node.peak_memory_mib().unwrap();
        let events = join_all((0..30).map(|_| send(&node.http, REPLAY.as_bytes()))).await;
        let sockets = join_all((0..30).map(|_| unread_websocket(&node.http))).await;
        until("some are closed", async || {
            metric(
                &node,
                "watershed_connections_closed_total{reason=\"not_reading\"}",
            ) > 0
        })
        .await;
        soon(replay_with_resumes(&node)).await;
        let growth = node.peak_memory_mib().unwrap() - before;
        assert!(growth < 64, "{growth} MiB");
        drop((events, sockets));
        until("the memory is free", async || memory(&node, "streams") == 0).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn client_that_does_not_acknowledge_loses_subscriptions_when_memory_is_short() {
        let (_dir, node) = start(&["memory_budget=16MiB", "streams_window=1KiB"]);
        store_large_batch(&node).await;
        let url = format!("{}/v1/stream", node.http.replacen("http", "ws", 1));
        let mut sockets = Vec::new();
        for _ in 0..50 {
            let (mut socket, _) = tokio_tungstenite::connect_async(&url).await.unwrap();
            let command = json!({ "type": "subscribe", "from": "earliest", "acks": true });
            socket.send(command.to_string().into()).await.unwrap();
            sockets.push(socket);
        }
        let ended = futures::stream::select_all(sockets).any(async |frame| {
            frame
                .unwrap()
                .to_string()
                .contains("wait for acknowledgements")
        });
        assert!(soon(ended).await);
    }
}
