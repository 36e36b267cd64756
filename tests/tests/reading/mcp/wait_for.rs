//! The tool `wait_for`.

use serde_json::{Value, json};
use watershed_tests::cluster::{Cluster, client};
use watershed_tests::{answered, mcp, number, until};

use super::{call_slowly, position, succeed};
use crate::reading::keyed::Node;

async fn waits(node: &Node, count: f64) {
    until("the calls that wait", async || {
        node.server.metric("watershed_streams_open") == count
    })
    .await;
}

#[tokio::test]
async fn call_waits_for_an_event_and_ends_with_its_key() {
    let node = Node::start(&[]).await;
    let event = |name| json!({ "event_type": "log", "event_name": name, "timestamp": "2020-01-01T00:00:00.5Z" });
    node.send("/v1/native", &event("before"));
    let idle = succeed(
        &node,
        "wait_for",
        &json!({ "position": position(&node), "timeout_seconds": 1 }),
    );
    assert!(
        idle.rows.is_empty() && idle.notes.starts_with("No matching event"),
        "{idle:?}"
    );
    let from = |outcome: &mcp::Outcome| json!({ "position": outcome.next("position"), "timeout_seconds": 50 });
    let arguments = from(&idle);
    let (woken, ()) = tokio::join!(call_slowly(&node, "wait_for", &arguments), async {
        waits(&node, 1.0).await;
        node.send("/v1/native", &event("after"));
    });
    assert_eq!(woken.texts("event_name"), ["after"]);
    assert_eq!(woken.texts("timestamp"), ["2020-01-01T00:00:00.500Z"]);

    let arguments = from(&woken);
    waits(&node, 0.0).await;
    let (revoked, ()) = tokio::join!(call_slowly(&node, "wait_for", &arguments), async {
        waits(&node, 1.0).await;
        let id = node.key.split('_').nth(1).expect("an id");
        node.admin().keys().revoke(id).await.unwrap();
    });
    assert!(
        revoked.is_error && revoked.notes.contains("Ask the user for a key"),
        "{revoked:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_arrives_once_across_cuts_shards_and_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster =
        Cluster::start_with(dir.path(), 3, &[("WATERSHED_HIGH_VOLUME_TENANTS", "acme")]);
    cluster.settled(0).await;
    let sender = client(&cluster, 0, "acme").await;
    let send = async |numbers: std::ops::Range<u32>| {
        let event = |n: u32| {
            json!({
                "id": format!("{n:04}"), "event_type": "log", "event_name": if n % 4 == 3 { "other" } else { "wanted" },
                "trace_id": format!("{:032x}", n + 1), "log_message": "long ".repeat(n as usize % 90),
            })
        };
        let body = Value::from_iter(numbers.map(event))
            .to_string()
            .into_bytes();
        answered(async || sender.send("/v1/native", body.clone()).await)
            .await
            .check()
            .unwrap();
    };
    let call = async |cluster: &Cluster, place: usize, position: &str, limit: u32| {
        let arguments = json!({ "query": "event_name:wanted", "position": position, "limit": limit, "timeout_seconds": 1 });
        let mut outcome = None;
        until("the node answers", async || {
            let last = mcp::call(
                &cluster.node(place).http,
                &["X-Scope-OrgID: acme"],
                "wait_for",
                &arguments,
            );
            assert!(
                !last.is_error || last.notes.contains("Repeat it"),
                "{last:?}"
            );
            !outcome.insert(last).is_error
        })
        .await;
        outcome.unwrap()
    };
    send(1000..1020).await;
    let taken = call(&cluster, 0, "", 1).await;
    let mut position = taken.next("position").unwrap().to_owned();
    send(0..200).await;
    assert!(number(&sender, "SELECT count(DISTINCT _shard) FROM events").await > 1);
    let expected = Vec::from_iter((0..400).filter(|n| n % 4 != 3).map(|n| format!("{n:04}")));
    let (mut received, mut cuts) = (Vec::new(), 0);
    for round in 0..200 {
        if round == 4 {
            send(200..400).await;
            cluster.kill(2);
        }
        let place = round % if round < 4 { 3 } else { 2 };
        let outcome = call(&cluster, place, &position, [1, 7, 1000][round % 3]).await;
        position = outcome.next("position").unwrap().to_owned();
        cuts += u32::from(outcome.notes.contains("Cut: "));
        received.extend(outcome.texts("id"));
        if received.len() >= expected.len() && outcome.rows.is_empty() {
            break;
        }
    }
    received.sort_unstable();
    assert_eq!(received, expected);
    assert!(cuts > 5, "{cuts}");
}
