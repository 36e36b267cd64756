//! Timeouts, the connection limit, and shutdown with clients that do not cooperate.

use std::process::Command;
use std::time::Duration;

use futures::future::join_all;
use watershed_chaos::misuse::clients::{REPLAY, post_head, send, unread_websocket};
use watershed_test_support::node::Node;
use watershed_tests::curl;
use watershed_tests::otlp::{Exporter, spans};

use crate::limits::{JSON, SELECT, metric, post, read_until, start};

const PROBE: &str = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
const HTTP2: &str = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

#[tokio::test(flavor = "multi_thread")]
async fn timeouts_close_silent_connections_but_not_streams() {
    let (_dir, node) = start(&[
        "connections_header_timeout=1s",
        "connections_idle_timeout=2s",
    ]);
    let exporter = Exporter::connect(&node.grpc).await;
    let mut stream = send(&node.http, REPLAY.as_bytes()).await.unwrap();
    let mut websocket = unread_websocket(&node.http).await.unwrap();
    let mut silent = Vec::new();
    for url in [&node.http, &node.grpc] {
        for sent in ["", "PRI *", "GET / HTTP/1.1\r\nHo", PROBE, HTTP2] {
            silent.push(send(url, sent.as_bytes()).await.unwrap());
        }
    }
    for socket in &mut silent {
        read_until(socket, None).await;
    }
    assert_eq!(
        metric(
            &node,
            "watershed_connections_closed_total{reason=\"header_timeout\"}"
        ),
        6
    );
    exporter.traces(spans(0, 1)).await.expect("reconnects");
    for socket in [&mut stream, &mut websocket] {
        assert!(read_until(socket, Some("_seq")).await.contains("_seq"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_use_up_open_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut shell = Command::new("sh");
    shell
        .args([
            "-c",
            "ulimit -Sn 256 && ulimit -Hn 512 && exec \"$0\" \"$@\"",
        ])
        .arg(watershed_tests::binary());
    let node = Node::start(shell, dir.path(), &[]).unwrap();
    let _idle = crate::limits::soon(join_all((0..600).map(|_| send(&node.http, &[])))).await;
    let mut probe = send(&node.http, PROBE.as_bytes()).await.unwrap();
    assert!(
        read_until(&mut probe, Some("ok"))
            .await
            .starts_with("HTTP/1.1 200")
    );
    assert_eq!(post(&node, "/v1/sql", &[JSON], SELECT).status, 200);
    assert_eq!(
        metric(&node, "watershed_connections_max"),
        384,
        "of the hard limit"
    );
    assert_eq!(
        node.log().matches("out of connections").count(),
        1,
        "{}",
        node.log()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_limit_refuses_requests_but_answers_probes() {
    let (_dir, node) = start(&["connections_max=2"]);
    let mut streams = [
        send(&node.http, REPLAY.as_bytes()).await.unwrap(),
        unread_websocket(&node.http).await.unwrap(),
    ];
    for stream in &mut streams {
        read_until(stream, Some("subscribed")).await;
    }
    let refused = post(&node, "/v1/sql", &[JSON], SELECT);
    assert_eq!(
        (refused.status, refused.header("retry-after")),
        (429, Some("1"))
    );
    assert!(refused.body.contains("connections.max"), "{refused:?}");
    assert_eq!(curl::get(&format!("{}/readyz", node.http)).status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_does_not_wait_for_stalled_clients() {
    let (_dir, mut node) = start(&[]);
    Exporter::connect(&node.grpc)
        .await
        .traces(spans(0, 2_000))
        .await
        .unwrap();
    let upload = post_head("/v1/traces", 1_000);
    let _stalled =
        join_all(["GET /", HTTP2, REPLAY, &upload].map(|sent| send(&node.http, sent.as_bytes())))
            .await;
    let mut websocket = unread_websocket(&node.http).await.unwrap();
    read_until(&mut websocket, Some("_seq")).await;
    node.stop(Duration::from_secs(19)).await.unwrap();
    assert!(!node.log().contains("did not finish"), "{}", node.log());
}
