//! Start and stop: the log, waiting nodes, power cuts and signals.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use watershed_tests::curl;

use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::{assert_stored_once, send};

/// Half of the default `drain_timeout`, most of which a node uses up if it waits in vain.
const STOP_MAX: Duration = Duration::from_secs(10);

async fn assert_waits_and_stops(node: &mut Node, reason: &str, address: &str) {
    node.start();
    node.logged(reason).await;
    assert_eq!(node.get("/livez").status, 200);
    let ready = node.get("/readyz");
    assert_eq!(ready.status, 503);
    for text in [
        ready.body,
        node.cli(&["status"], 1),
        node.cli(&["cluster", "status"], 1),
    ] {
        assert_contains(&text, reason);
        assert_contains(&text, address);
    }
    assert_contains(&node.get("/metrics").body, "watershed_ready 0");
    let write = curl::post(&node.url("/v1/track"), &[], b"{}");
    assert_eq!(
        (write.status, write.header("retry-after")),
        (503, Some("1"))
    );
    let began = Instant::now();
    node.stop().await;
    assert!(began.elapsed() < STOP_MAX);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_node_answers_and_stops() {
    let mut fleet = Fleet::new(3).await;
    let missing = fleet.nodes[2].setting("cluster_addr");
    assert_waits_and_stops(&mut fleet.nodes[0], "to found a cluster", &missing).await;
    fleet.start().await;
    fleet.nodes.iter_mut().for_each(Node::kill);
    assert_waits_and_stops(&mut fleet.nodes[0], "no quorum", &missing).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn majority_starts_without_any_node_of_join() {
    let mut fleet = Fleet::running(3).await;
    send(&fleet.nodes[0], 0).await;
    fleet.nodes.iter_mut().for_each(Node::kill);
    fleet.set("join", &fleet.nodes[0].setting("cluster_addr"));
    fleet.nodes[1..].iter_mut().for_each(Node::start);
    for node in &fleet.nodes[1..] {
        node.ready().await;
    }
    send(&fleet.nodes[1], 1).await;
    assert_stored_once(&fleet.nodes[2], 2).await;
}

/// A request whose body the node is waiting for.
fn unfinished_request(node: &Node) -> TcpStream {
    let address = node.setting("http_addr");
    let mut stream = TcpStream::connect(&address).expect("connects");
    let headers = "content-type: application/json\r\ncontent-length: 99\r\nexpect: 100-continue";
    write!(
        stream,
        "POST /v1/track HTTP/1.1\r\nhost: {address}\r\n{headers}\r\n\r\n"
    )
    .expect("sent");
    let mut status = [0; 12];
    stream.read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 100");
    stream
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupt_ends_within_drain_timeout_and_a_second_at_once() {
    let mut fleet = Fleet::new(1).await;
    let node = &mut fleet.nodes[0];
    node.set("log_format", "json");
    node.set("connections_body_timeout", "5m");
    for (drain_timeout, is_repeated, code) in [("2s", false, 0), ("50s", true, 130)] {
        node.set("drain_timeout", drain_timeout);
        node.start();
        node.ready().await;
        let _request = unfinished_request(node);
        let began = Instant::now();
        node.signal("INT");
        node.logged("draining").await;
        if is_repeated {
            node.signal("INT");
        }
        assert_eq!(node.exited().await.code(), Some(code));
        assert!(began.elapsed() < STOP_MAX, "{:?}", began.elapsed());
        for line in node.log().lines() {
            serde_json::from_str::<serde_json::Value>(line).expect(line);
        }
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn healthy_start_is_quiet_and_joint_stop_is_quick() {
        let mut fleet = Fleet::new(3).await;
        for round in 0..2 {
            fleet.start().await;
            send(&fleet.nodes[0], round).await;
            assert_stored_once(&fleet.nodes[1], round + 1).await;
            for log in fleet.nodes.iter().map(Node::log) {
                for noise in [
                    "WARN",
                    "ERROR",
                    "ractor",
                    "Actor{",
                    "openraft",
                    "NodeId(",
                    "no leader",
                ] {
                    assert!(!log.contains(noise), "{noise}: {log}");
                }
            }
            let began = Instant::now();
            fleet.nodes.iter().for_each(|node| node.signal("INT"));
            for node in &mut fleet.nodes {
                assert!(node.exited().await.success());
                assert!(!node.log().contains("ERROR") && !node.log().contains("panicked"));
            }
            assert!(began.elapsed() < STOP_MAX, "{:?}", began.elapsed());
        }
    }
}
