//! The deduplication window, and the responses that report duplicates.

use std::path::Path;

use prost::Message as _;
use serde_json::{Value, json};
use watershed_tests::cluster::Cluster;
use watershed_tests::disk::SmallDisk;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{curl, needs, until};

use crate::storage::common::*;

fn duplicates(server: &Server) -> u64 {
    let event = json!({ "id": "1", "event_type": "track", "event_name": "Click" });
    let url = format!("{}/v1/native", server.http);
    let response = curl::post(&url, &[], event.to_string().as_bytes());
    let response: Value = serde_json::from_str(&response.body).unwrap();
    assert_eq!(response["accepted"], 1, "{response}");
    response["duplicates"].as_u64().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_count_duplicates() {
    let root = Root::new();
    let server = start(&root.path("data"), &[]);
    assert_eq!([duplicates(&server), duplicates(&server)], [0, 1]);
    let url = format!("{}/v1/traces", server.http);
    let export = |count| curl::post(&url, &[curl::PROTOBUF], &spans(0, count).encode_to_vec());
    assert_eq!(export(3).header("watershed-duplicates"), None);
    let response = export(5);
    assert_eq!(response.header("watershed-duplicates"), Some("3"));
    assert_eq!(response.body, "", "a retry is a full success");

    let mut grpc = tonic::client::Grpc::new(server.client().await.transport());
    grpc.ready().await.unwrap();
    let path = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
    let (request, codec) = (
        tonic::Request::new(spans(0, 9)),
        tonic_prost::ProstCodec::default(),
    );
    let response: tonic::Response<()> = grpc
        .unary(request, path.parse().unwrap(), codec)
        .await
        .unwrap();
    assert_eq!(
        response.metadata().get("watershed-duplicates").unwrap(),
        "5"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn id_is_forgotten_after_the_window_and_stays_forgotten() {
    let root = Root::new();
    let data = root.path("data");
    let server = start(&data, &[]);
    send(&server, 0..3).await;
    assert_eq!(duplicates(&server), 0);
    server.kill();
    let server = start(&data, &[("FAILPOINTS", "dedupe::tick_ms=return(20)")]);
    until("the id is forgotten", async || duplicates(&server) == 0).await;
    server.kill();
    let server = start(&data, &[]);
    send(&server, 0..3).await;
    let client = server.client().await;
    let sql = "SELECT count(*) FROM events WHERE event_type = 'trace'";
    assert_eq!(watershed_tests::number(&client, sql).await, 6);
}

/// Full disks trim the log early, so the replica that was down gets a snapshot instead of the events.
#[tokio::test(flavor = "multi_thread")]
async fn replica_that_caught_up_by_a_snapshot_recognises_retries() {
    let root = Root::new();
    let disks = ["node-0", "node-1"].map(|name| SmallDisk::mount(root.path(name)));
    let mut cluster = Cluster::start_with(root.path("").as_ref(), 3, &[("WATERSHED_SHARDS", "4")]);
    cluster.settled(0).await;
    cluster.kill(2);
    let tenants = || "a b c d e f g h i j k l m n o p".split(' ');
    let send_all = async |server: &Server| {
        let exporter = Exporter::connect(&server.grpc).await;
        for tenant in tenants() {
            let exporter = exporter.clone().with_tenant(tenant);
            exporter.until_taken(spans(0, 5)).await;
        }
    };
    send_all(cluster.node(0)).await;
    until_archived(cluster.node(0)).await;
    disks.iter().for_each(SmallDisk::fill);
    until("the entries are purged", async || {
        (0..2).all(|place| holds_no_events(&cluster.replicas(place)))
    })
    .await;
    for name in ["node-0/ballast", "node-1/ballast"] {
        std::fs::remove_file(root.path(name)).unwrap();
    }
    cluster.start_again();
    until("the third node leads a shard", async || {
        let now = cluster.settled(2).await;
        let third = now
            .nodes
            .iter()
            .find(|node| node.address == cluster.addresses()[2]);
        let mut shards = now.replicas.iter().filter(|one| one.shard.is_some());
        shards.any(|one| one.leader == third.unwrap().node)
    })
    .await;
    send_all(cluster.node(2)).await;
    for tenant in tenants() {
        assert_eq!(stored(cluster.node(2), tenant).await, (0..5).collect());
    }
}

fn holds_no_events(shards: &Path) -> bool {
    let script = "import sqlite3, sys\n\
        rows = lambda file: sqlite3.connect(file).execute('SELECT count(*) FROM log LEFT JOIN heads USING (lsn) WHERE rows IS NOT 0').fetchone()[0]\n\
        sys.exit(any(map(rows, sys.argv[1:])))";
    let files = (0..4).map(|shard| shards.join(format!("shard-{shard}.db")));
    let mut python = needs::program("python3");
    python
        .args(["-c", script])
        .args(files)
        .status()
        .unwrap()
        .success()
}
