//! After `lake delete`, no route delivers the rows and no file contains them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use futures::{SinkExt as _, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};
use watershed_client::{Filter, Start};
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, number, pyiceberg, until};

use crate::storage::common::*;

/// The deleted person's name. It sorts last, so it is also in column bounds, and LZ4 finds nothing
/// to shorten in it.
const MARKER: &str = "zQ7xK2vW9pL4mJ8r";
const OTHERS: usize = 400;
const OF_PERSON: usize = 5;
const SETTINGS: [(&str, &str); 5] = [
    NO_ARCHIVING,
    ("WATERSHED_HOT_RETENTION", "2s"),
    ("WATERSHED_STREAMS_WINDOW", "64KiB"),
    ("WATERSHED_LAKE_SNAPSHOT_RETENTION", "2s"),
    ("WATERSHED_LAKE_EXPIRY_INTERVAL", "1s"),
];
const BY_NAME: &str = "SELECT actor_name, count(*) AS n FROM events GROUP BY 1";

fn event(id: &str, actor: &str, name: &str) -> Value {
    json!({
        "id": id, "event_type": "track", "event_name": "Click", "timestamp": "2026-01-01T10:00:00Z",
        "actor_id": actor, "actor_name": name, "properties": { "padding": "-".repeat(900) },
    })
}

/// One batch that takes more than one message. The person's events come last.
fn events(actor: &str, name: &str) -> Vec<Value> {
    let others = (0..OTHERS).map(|n| event(&format!("other-{n}"), "other", "Other"));
    let person = (0..OF_PERSON).map(|n| event(&format!("person-{n}"), actor, name));
    others.chain(person).collect()
}

/// Returns the number of duplicates.
async fn post(server: &Server, events: &[Value]) -> usize {
    let (client, body) = (server.client().await, json!(events).to_string());
    let send = async || {
        client
            .send_detailed("/v1/native", body.clone().into())
            .await
    };
    let response = answered(send).await;
    assert_eq!(response.accepted, events.len() as u64, "{response:?}");
    usize::try_from(response.duplicates).unwrap()
}

fn delete(server: &Server, actor: &str) {
    let command = ["lake", "delete", "--tenant", "default", "--actor", actor];
    watershed(0, &command, &[("WATERSHED_ENDPOINT", &server.grpc)]);
}

/// The files that contain the marker, as it is or in hexadecimal like the bounds of staged files.
fn files_with_marker(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let hex: String = MARKER.bytes().map(|byte| format!("{byte:02x}")).collect();
    let mut grep = Command::new("grep");
    grep.args(["-rlaiF", "--exclude=reserve", "-e", MARKER, "-e", &hex]);
    let found = grep.arg(folder.as_ref()).env("LC_ALL", "C").output();
    let found = String::from_utf8(found.unwrap().stdout).unwrap();
    found.lines().map(PathBuf::from).collect()
}

/// The files that contain the marker once Parquet and Avro are decoded.
fn decoded_with_marker(folder: &str) -> Vec<PathBuf> {
    let found = pyiceberg::run("find_in_files.py", [folder.as_ref(), MARKER.as_ref()]);
    serde_json::from_value(found).unwrap()
}

async fn until_scrubbed(folder: impl AsRef<Path>) {
    until("no file has the marker", async || {
        files_with_marker(&folder).is_empty()
    })
    .await;
}

struct Socket(WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Socket {
    async fn subscribe(server: &Server, mut request: Value) -> Self {
        let address = format!("{}/v1/stream", server.http.replacen("http", "ws", 1));
        let mut socket = Self(connect_async(address).await.unwrap().0);
        (request["type"], request["from"]) = (json!("subscribe"), json!("earliest"));
        socket.send(request).await;
        socket.next("subscribed").await;
        socket
    }

    async fn send(&mut self, message: Value) {
        self.0
            .send(Message::text(message.to_string()))
            .await
            .unwrap();
    }

    async fn next(&mut self, kind: &str) -> Value {
        loop {
            let Message::Text(text) = self.0.next().await.unwrap().unwrap() else {
                continue;
            };
            let message: Value = serde_json::from_str(&text).unwrap();
            if message["type"] != "connected" {
                assert_eq!(message["type"], kind, "{message}");
                return message;
            }
        }
    }

    /// The rows of the next window of a live query.
    async fn window(&mut self) -> Value {
        self.next("rows").await["rows"].take()
    }
}

/// A subscription that has received one message and waits for its acknowledgement.
struct Lagging(Socket, Value);

impl Lagging {
    async fn open(server: &Server) -> Self {
        let mut socket = Socket::subscribe(server, json!({ "acks": true })).await;
        let first = socket.next("events").await;
        assert!(
            !first.to_string().contains(MARKER),
            "the person comes later"
        );
        Self(socket, first)
    }

    /// The ids of all events up to the one called `last`.
    async fn ids(self) -> Vec<String> {
        let (Self(mut socket, mut message), mut ids) = (self, Vec::new());
        loop {
            let events = message["events"].as_array().unwrap().iter();
            ids.extend(events.map(|event| event["id"].as_str().unwrap().to_owned()));
            if ids.last().is_some_and(|id| id == "last") {
                return ids;
            }
            socket
                .send(json!({ "type": "ack", "token": message["token"] }))
                .await;
            message = socket.next("events").await;
        }
    }
}

fn remaining_ids() -> Vec<String> {
    let others = (0..OTHERS).map(|n| format!("other-{n}"));
    others.chain(["last".to_owned()]).collect()
}

/// An event of the next day, which closes all windows.
fn last() -> Value {
    let mut last = event("last", "other", "Other");
    last["timestamp"] = json!("2026-01-02T10:00:00Z");
    last
}

#[track_caller]
fn assert_only_others(rows: &Value) {
    assert_eq!(rows.as_array().unwrap().len(), 1, "{rows}");
    assert_eq!(rows[0]["n"], OTHERS, "{rows}");
}

/// Reads from the earliest event to `last` on every protocol.
async fn assert_not_delivered(server: &Server) {
    let client = server.client().await;
    let (mut subscription, mut ids) = (
        client.subscribe(Filter::default(), Start::Earliest),
        Vec::new(),
    );
    while ids.last().is_none_or(|id| id != "last") {
        let item = subscription.try_next().await.unwrap().unwrap();
        assert!(item.lost.is_none());
        ids.extend(item.events.into_iter().map(|(_, event)| event.id.unwrap()));
    }
    assert_eq!(ids, remaining_ids());
    assert_eq!(Lagging::open(server).await.ids().await, remaining_ids());
    for from in ["earliest", "2025-01-01T00:00:00Z"] {
        let mut lines = curl::Lines::open(&format!("{}/v1/stream?from={from}", server.http));
        let mut line = String::new();
        while !line.contains(r#""last""#) {
            line = lines.next_line();
            assert!(!line.contains(MARKER), "from {from}");
        }
    }
    let mut live = Socket::subscribe(server, json!({ "sql": BY_NAME, "every": "1h" })).await;
    assert_only_others(&live.window().await);
    let count = number(&client, "SELECT count(*) FROM events").await;
    assert_eq!(count, OTHERS as i64 + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_person_is_on_no_route_and_in_no_file() {
    let root = Root::new();
    let (data, before, after) = (root.path("data"), root.path("before"), root.path("after"));
    let server = start(&data, &SETTINGS);
    assert_eq!(post(&server, &events("person", MARKER)).await, 0);
    let from_log = Lagging::open(&server).await;
    // Archives everything, and sends later readers to the lake.
    delete(&server, "unknown");
    let from_lake = Lagging::open(&server).await;
    let mut open_window =
        Socket::subscribe(&server, json!({ "sql": BY_NAME, "every": "1h" })).await;
    watershed(0, &["backup", &before, "--endpoint", &server.grpc], &[]);
    for folder in [format!("{data}/lake"), before] {
        let found = decoded_with_marker(&folder);
        let kinds: BTreeSet<_> = found
            .iter()
            .filter_map(|path| path.extension()?.to_str())
            .collect();
        assert!(kinds.is_superset(&["avro", "parquet"].into()), "{found:?}");
    }
    post(&server, &[event("hot", "person", MARKER)]).await;
    assert!(!files_with_marker(format!("{data}/shards")).is_empty());

    delete(&server, "person");
    watershed(0, &["backup", &after, "--endpoint", &server.grpc], &[]);
    let mut quiet = Socket::subscribe(&server, json!({ "sql": BY_NAME, "every": "1s" })).await;
    assert_only_others(&quiet.window().await);
    post(&server, &[last()]).await;
    assert_eq!(from_log.ids().await, remaining_ids());
    assert_eq!(from_lake.ids().await, remaining_ids());
    assert_only_others(&open_window.window().await);
    assert_not_delivered(&server).await;

    until_scrubbed(&data).await;
    server.kill();
    for folder in [&data, &after] {
        let found = [files_with_marker(folder), decoded_with_marker(folder)].concat();
        assert!(found.is_empty(), "{found:?}");
    }
    let server = start(&data, &SETTINGS);
    assert_not_delivered(&server).await;
    assert_eq!(post(&server, &events("successor", "New")).await, OTHERS);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_frees_its_ids_and_survives_a_crash() {
    let root = Root::new();
    let data = root.path("data");
    let server = start(&data, &[NO_ARCHIVING]);
    post(&server, &events("person", MARKER)).await;
    delete(&server, "person");
    post(&server, &[last()]).await;
    server.kill();
    assert!(!files_with_marker(format!("{data}/shards")).is_empty());
    let server = start(&data, &[NO_ARCHIVING]);
    assert_not_delivered(&server).await;
    assert_eq!(post(&server, &events("successor", "New")).await, OTHERS);
    server.kill();

    let server = start(&data, &SETTINGS);
    until_scrubbed(format!("{data}/shards")).await;
    server.kill();
    let server = start(&data, &SETTINGS);
    let all = events("successor", "New");
    assert_eq!(post(&server, &all).await, all.len());
    // These events have left the log; only the snapshot knows whose ids they are.
    delete(&server, "other");
    assert_eq!(post(&server, &all).await, OF_PERSON);
    let everything = ["lake", "delete", "--tenant", "default"];
    watershed(0, &everything, &[("WATERSHED_ENDPOINT", &server.grpc)]);
    assert_eq!(post(&server, &all).await, 0);
    let count = number(&server.client().await, "SELECT count(*) FROM events").await;
    assert_eq!(count, all.len() as i64);
}

/// Waits until these nodes have elected leaders and serve streams again.
async fn until_served(cluster: &Cluster, places: [usize; 2]) {
    for place in places {
        shards(cluster.node(place)).await;
        let url = format!("{}/readyz", cluster.node(place).http);
        until("the node is ready", async || curl::get(&url).status == 200).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replica_that_was_down_forgets_the_person() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [&SETTINGS[..], &[("WATERSHED_SHARDS", "4")]].concat();
    let mut cluster = Cluster::start_with(dir.path(), 3, &settings);
    cluster.settled(0).await;
    post(cluster.node(0), &events("person", MARKER)).await;
    until("every replica has the person", async || {
        (0..3).all(|place| !files_with_marker(cluster.replicas(place)).is_empty())
    })
    .await;
    cluster.kill(2);
    until_served(&cluster, [0, 1]).await;
    let lagging = [
        Lagging::open(cluster.node(0)).await,
        Lagging::open(cluster.node(1)).await,
    ];
    let client = cluster.node(0).client().await;
    answered(async || client.delete_rows(Some("person")).await).await;
    post(cluster.node(0), &[last()]).await;
    for lagging in lagging {
        assert_eq!(lagging.ids().await, remaining_ids());
    }
    until_scrubbed(cluster.replicas(0)).await;
    until_scrubbed(cluster.replicas(1)).await;

    // The others have purged their logs, so it gets a snapshot.
    cluster.start_again();
    assert_not_delivered(cluster.node(2)).await;
    until_scrubbed(cluster.replicas(2)).await;
    cluster.kill(0);
    until_served(&cluster, [1, 2]).await;
    assert_not_delivered(cluster.node(2)).await;
    let again = post(cluster.node(2), &events("successor", "New")).await;
    assert_eq!(again, OTHERS);
}
