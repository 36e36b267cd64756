//! The limits that keep one client from harming a node or its other clients.

mod admission;
mod bodies;
mod browsers;
mod connections;
mod long;
mod messages;
mod products;
mod requests;
mod streams;

use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tonic::transport::Channel;
use watershed_test_support::node::Node;
use watershed_tests::{binary, curl};

const DEADLINE: Duration = Duration::from_secs(30);
const JSON: &str = "Content-Type: application/json";
const SELECT: &[u8] = br#"{"sql":"SELECT 1"}"#;

fn start(settings: &[&str]) -> (TempDir, Node) {
    let dir = tempfile::tempdir().unwrap();
    let flags = Vec::from_iter(settings.iter().flat_map(|setting| ["--set", setting]));
    let node = Node::start(Command::new(binary()), &dir.path().join("data"), &flags).unwrap();
    (dir, node)
}

async fn channel(node: &Node) -> Channel {
    Channel::from_shared(node.grpc.clone())
        .unwrap()
        .connect()
        .await
        .unwrap()
}

fn post(node: &Node, path: &str, headers: &[&str], body: &[u8]) -> curl::Answer {
    curl::post(&format!("{}{path}", node.http), headers, body)
}

fn metric(node: &Node, name: &str) -> u64 {
    let metrics = curl::get(&format!("{}/metrics", node.http)).body;
    let value = metrics
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(0, |value| value.parse().unwrap())
}

fn memory(node: &Node, purpose: &str) -> u64 {
    metric(
        node,
        &format!("watershed_memory_used_bytes{{purpose=\"{purpose}\"}}"),
    )
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future)
        .await
        .expect("in time")
}

/// Reads until `marker` has arrived or the node has closed the connection.
async fn read_until(socket: &mut TcpStream, marker: Option<&str>) -> String {
    let mut bytes = Vec::new();
    loop {
        let count = soon(socket.read_buf(&mut bytes)).await.unwrap_or(0);
        let text = String::from_utf8_lossy(&bytes);
        if count == 0 || marker.is_some_and(|marker| text.contains(marker)) {
            return text.into_owned();
        }
    }
}
