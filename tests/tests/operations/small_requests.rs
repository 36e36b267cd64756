//! Requests of one event.

use futures::future::join_all;
use watershed_client::{SourceMapFile, UploadSourceMapsRequest};
use watershed_sources::registry::{self, Protocol, Source};
use watershed_tests::curl;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;

use crate::operations::fleet::{Fleet, Node};
use crate::operations::load::{BATCH, assert_stored_once};

const ROUNDS: u64 = 10;

fn total(nodes: &[Node], metric: &str) -> u64 {
    let of_node = |node: &Node| {
        let text = node.get("/metrics").body;
        let lines = text.lines().filter(|line| line.starts_with(metric));
        let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        values.sum::<u64>()
    };
    nodes.iter().map(of_node).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn single_events_share_forwards_and_commits_and_fail_alone() {
    let mut fleet = Fleet::new(3).await;
    fleet.set("commit_wait", "500ms");
    for node in &mut fleet.nodes {
        node.unset("high_volume_tenants");
    }
    fleet.start().await;
    let nodes = &fleet.nodes;
    let send = async |(sender, node): (u64, &Node)| {
        let exporter = Exporter::connect(&node.grpc()).await;
        for round in 0..ROUNDS {
            exporter.until_taken(spans(round * BATCH + sender, 1)).await;
            if round == sender % ROUNDS {
                exporter.until_taken(spans(sender, 1)).await;
                let mut bad = spans(sender, 1);
                bad.resource_spans[0].scope_spans[0].spans[0].trace_id = vec![1; 3];
                let refused = exporter.traces(bad).await.unwrap_err();
                assert_eq!(refused.code(), tonic::Code::InvalidArgument);
            }
        }
    };
    join_all((0..BATCH).zip(nodes.iter().cycle()).map(send)).await;
    assert_stored_once(&nodes[0], ROUNDS).await;
    let [new, repeated, forwards, entries] = [
        "events_accepted",
        "events_duplicate",
        "forwards",
        "append_entries",
    ]
    .map(|name| total(nodes, &format!("watershed_{name}_total")));
    eprintln!("{forwards} forwards, {entries} entries");
    // An election makes a node repeat its appends.
    assert!(new + repeated == (ROUNDS + 1) * BATCH && repeated >= BATCH);
    assert!((1..ROUNDS * BATCH / 4).contains(&forwards));
    assert!((1..ROUNDS * BATCH / 4).contains(&entries));
}

#[tokio::test]
async fn small_request_changes_the_thread_only_if_it_may_take_long() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let is_handed_over = |path: &str, body: &str| {
        let before = server.metric("watershed_ingest_jobs_total");
        let url = format!("{}{}", server.http, path.replace("{project}", "1"));
        let answer = curl::post(&url, &["Content-Type: application/json"], body.as_bytes());
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
        server.metric("watershed_ingest_jobs_total") > before
    };
    let handed_over = || {
        // The example of remote write is no request.
        let is_slow = |source: &&Source| {
            source.protocol != Protocol::RemoteWrite
                && is_handed_over(source.endpoints[0].path, source.example)
        };
        Vec::from_iter(registry::ALL.iter().filter(is_slow).map(|one| one.name))
    };
    assert_eq!(handed_over(), ["replay"]);
    let long = format!(r#"{{"event": "e", "userId": "u"}}{:20000}"#, "");
    assert!(is_handed_over("/v1/track", &long));

    let file = SourceMapFile {
        script: "app.js".to_owned(),
        map: r#"{"version":3,"sources":["cart.js"],"names":[],"mappings":"AAAA"}"#.into(),
    };
    let upload = UploadSourceMapsRequest {
        files: vec![file],
        ..Default::default()
    };
    let client = server.client().await;
    client.source_maps().upload(upload).await.unwrap();
    assert_eq!(handed_over(), ["replay", "sentry"]);
}
