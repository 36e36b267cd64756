//! Changes that are rolled out node by node under load: a new release, a new secret, TLS.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use tonic::Code;
use watershed_client::{Filter, Item, SourceMapFile, Start, UploadSourceMapsRequest};
use watershed_test_support::process::Process;
use watershed_tests::authority::Authority;
use watershed_tests::{answered, curl, until};

use crate::operations::fleet::{Fleet, Node, assert_contains, binary};
use crate::operations::load::{BATCH, archived, assert_stored_once, send};
use crate::operations::objects::{assert_refused, control_logs, key_of};

const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Four seconds, and an allowance for a debug build on a busy machine.
const DELAY_MAX: Duration = Duration::from_secs(6);

/// Restarts each node with `change` while another one is written to.
async fn roll(fleet: &mut Fleet, batches: &mut u64, change: impl Fn(&mut Node)) {
    for index in 0..3 {
        restart(fleet, index, batches, &change).await;
    }
}

async fn restart(fleet: &mut Fleet, index: usize, batches: &mut u64, change: impl Fn(&mut Node)) {
    let [node, other] = fleet
        .nodes
        .get_disjoint_mut([index, (index + 1) % 3])
        .expect("two nodes");
    let is_done = std::cell::Cell::new(false);
    let restart = async {
        node.stop().await;
        change(node);
        node.start();
        node.ready().await;
        node.settled().await;
        is_done.set(true);
    };
    let load = async {
        let mut pace = tokio::time::interval(Duration::from_millis(250));
        while !is_done.get() {
            pace.tick().await;
            let began = Instant::now();
            send(other, *batches).await;
            *batches += 1;
            assert!(began.elapsed() < DELAY_MAX, "{:?}", began.elapsed());
        }
    };
    tokio::join!(restart, load);
    assert_stored_once(node, *batches).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_from_the_last_release_keeps_events_keys_and_objects() {
    upgrade_with_the_clusters_catalog("0866123", share_policy_and_source_map).await;
}

/// All nodes have a policy and a source map, whichever release has stored them.
async fn share_policy_and_source_map(nodes: &[Node]) {
    const POLICY: &str = r#"rules: [{ name: noise, where: "event_name:Noise", drop: true }]"#;
    for writer in [&nodes[0], &nodes[2]] {
        let (client, release) = (writer.client().await, writer.number().await);
        let policy = answered(async || client.policies().apply(POLICY).await).await;
        let upload = UploadSourceMapsRequest {
            release: release.clone(),
            files: vec![SourceMapFile {
                script: "app.js".to_owned(),
                map: r#"{"version":3,"sources":["a.js"],"names":[],"mappings":"AAAA"}"#.into(),
            }],
            ..Default::default()
        };
        answered(async || client.source_maps().upload(upload.clone()).await).await;
        for node in nodes {
            let client = node.client().await;
            until("the policy and the map", async || {
                let stored = answered(async || client.policies().get().await).await;
                let maps = answered(async || client.source_maps().list().await).await;
                stored.version == policy.version && maps.iter().any(|map| map.release == release)
            })
            .await;
        }
    }
}

/// `on_mixed_cluster` runs while only the last node has the released binary.
async fn upgrade_with_the_clusters_catalog(commit: &str, on_mixed_cluster: impl AsyncFn(&[Node])) {
    let (mut fleet, mut batches) = (Fleet::new(3).await, 1);
    let released = watershed_tests::released::binary(commit, fleet.path("released"));
    for node in &mut fleet.nodes {
        node.binary.clone_from(&released);
    }
    fleet.start().await;
    let key = key_of(&fleet.nodes[0], "*").await;
    fleet.set("key", &key);
    let objects = fleet.nodes[0].client().await.objects();
    let put = async || objects.put("dashboard", "sales", 0, "title: Sales").await;
    let version = answered(put).await;
    send(&fleet.nodes[0], 0).await;
    archived(&fleet.nodes[0]).await;
    let mut events = fleet.nodes[0]
        .client()
        .await
        .subscribe(Filter::default(), Start::Earliest);
    let first = events.try_next().await.expect("delivers").expect("open");
    drop(events);
    for index in 0..3 {
        if index == 2 {
            on_mixed_cluster(&fleet.nodes).await;
        }
        restart(&mut fleet, index, &mut batches, |node| {
            node.binary = binary();
        })
        .await;
        archived(&fleet.nodes[index]).await;
        for node in &fleet.nodes {
            assert_stored_once(node, batches).await;
            let objects = node.client().await.objects();
            let stored = answered(async || objects.get("dashboard", "sales").await).await;
            assert_eq!(stored.version, version);
            assert_eq!(node.get("/v1/status").status, 401);
        }
    }
    grow_under_released_reader(&fleet, &released, batches, first).await;
}

/// The released program follows from a token of the released server while the routing changes.
async fn grow_under_released_reader(fleet: &Fleet, released: &Path, batches: u64, first: Item) {
    let [node, other, third] = &fleet.nodes[..] else {
        panic!("three nodes")
    };
    let count = usize::try_from((batches + 2) * BATCH).expect("small") - first.events.len();
    let from = Start::Token(first.resume_token).to_string();
    let mut tail = Command::new(released);
    tail.args([
        "tail",
        "--format=ndjson",
        "--from",
        &from,
        "--endpoint",
        &third.grpc(),
        "--count",
        &count.to_string(),
    ])
    .env("WATERSHED_KEY", third.key().expect("a key"));
    let mut tail = Process::spawn(&mut tail, None).expect("starts");
    for (change, last) in [
        (&["cluster", "shards", "6"][..], batches),
        (&["cluster", "spread", "default", "3"], batches + 1),
    ] {
        node.cli(change, 0);
        for batch in 0..=last {
            send(other, batch).await;
        }
        assert_stored_once(third, last + 1).await;
    }
    until("the reader has all events", async || {
        tail.status().is_some()
    })
    .await;
    let printed = tail.log();
    let events = printed.lines().filter(|line| line.starts_with('{'));
    assert_eq!(BTreeSet::from_iter(events).len(), count, "{printed:.2000}");
}

/// Checks the nodes' versions, in ascending order, and the minimum, in every form of the status.
fn assert_versions(node: &Node, nodes: [&str; 3], minimum: &str) {
    let key = format!("x-api-key: {}", node.key().expect("a key"));
    let http = curl::get_with(&node.url("/v1/cluster"), &[&key]).body;
    for json in [node.cli(&["cluster", "status", "--json"], 0), http] {
        let status: serde_json::Value = json.parse().expect("JSON");
        let all = status["nodes"].as_array().expect("nodes").iter();
        let mut versions = Vec::from_iter(all.filter_map(|node| node["version"].as_str()));
        versions.sort_unstable();
        assert_eq!(versions, nodes);
        assert_eq!(status["minimum_version"], minimum);
    }
    let text = node.cli(&["cluster", "status"], 0);
    assert_contains(
        &text,
        &format!("{} {RELEASE}\n", node.setting("cluster_addr")),
    );
    assert_contains(&text, &format!("minimum version: {minimum}\n"));
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrade_with_policies_keeps_events_keys_and_objects() {
        upgrade_with_the_clusters_catalog("7679caa", share_policy_and_source_map).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrade_with_objects_enables_more_shards_after_the_last_node() {
        upgrade_with_the_clusters_catalog("6d4bc65", async |nodes: &[Node]| {
            let cluster = nodes[0].client().await.cluster();
            assert_refused(
                cluster.set_shards(5).await,
                Code::Unavailable,
                "upgrade or remove node",
            );
        })
        .await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrade_from_the_released_binary_loses_nothing() {
        let (mut fleet, mut batches) = (Fleet::new(3).await, 0);
        fleet.use_catalog_file();
        let released = watershed_tests::released::binary("0ec39cf", fleet.path("released"));
        for node in &mut fleet.nodes {
            node.binary.clone_from(&released);
        }
        fleet.start().await;
        roll(&mut fleet, &mut batches, |node| node.binary = binary()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrade_with_keys_enables_objects_after_the_last_node() {
        let (mut fleet, mut batches) = (Fleet::new(3).await, 0);
        fleet.use_catalog_file();
        let released = watershed_tests::released::binary("6210f52", fleet.path("released"));
        let upgrade = |node: &mut Node| node.binary = binary();
        let downgrade = |node: &mut Node| node.binary.clone_from(&released);
        fleet.nodes.iter_mut().for_each(downgrade);
        fleet.start().await;
        let key = key_of(&fleet.nodes[0], "*").await;
        fleet.set("key", &key);

        restart(&mut fleet, 0, &mut batches, upgrade).await;
        let objects = fleet.nodes[0].client().await.objects();
        let put = async || objects.put("dashboard", "sales", 0, "title: Sales").await;
        let waiting = "until all nodes run release 0.1.2";
        assert_refused(put().await, Code::Unavailable, waiting);
        assert_refused(
            put().await,
            Code::Unavailable,
            &fleet.nodes[2].setting("cluster_addr"),
        );
        assert_versions(&fleet.nodes[0], ["0.1.0", "0.1.0", RELEASE], "0.1.0");

        // Every node announces the new release once, but one of them has gone back.
        restart(&mut fleet, 1, &mut batches, upgrade).await;
        restart(&mut fleet, 1, &mut batches, downgrade).await;
        restart(&mut fleet, 2, &mut batches, upgrade).await;
        assert_refused(put().await, Code::Unavailable, waiting);
        assert_versions(&fleet.nodes[0], ["0.1.0", RELEASE, RELEASE], "0.1.0");
        let logs = control_logs(&fleet.nodes[0]).await;
        assert!(logs.iter().all(|(_, purged)| *purged == 0), "{logs:?}");

        restart(&mut fleet, 1, &mut batches, upgrade).await;
        let version = answered(put).await;
        assert_versions(&fleet.nodes[0], [RELEASE; 3], "0.1.5");
        for node in &fleet.nodes {
            let stored = node
                .client()
                .await
                .objects()
                .get("dashboard", "sales")
                .await;
            assert_eq!(stored.expect("the object").version, version);
            assert_eq!(node.get("/v1/status").status, 401);
        }

        let empty = fleet.path("empty");
        let node = &mut fleet.nodes[2];
        until("all logs are trimmed", async || {
            control_logs(node)
                .await
                .iter()
                .all(|(_, purged)| *purged > 0)
        })
        .await;
        node.stop().await;
        downgrade(node);
        node.start();
        assert_eq!(node.exited().await.code(), Some(1));
        assert_contains(&node.log(), "needs Watershed 0.1.2 or later");
        node.set("data_dir", &empty);
        node.start();
        node.logged("runs release 0.1.0, but the cluster's minimum version is 0.1.5")
            .await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn secret_and_tls_are_rolled_out_without_an_outage() {
        let (mut fleet, mut batches) = (Fleet::running(3).await, 0);
        let [first, second, tls] = ["secret", "second", "tls"].map(|name| fleet.path(name));
        fs::write(&second, "the second secret of a test").expect("written");
        roll(&mut fleet, &mut batches, |node| {
            node.set("cluster_secret_file", &second);
            node.set("cluster_previous_secret_file", &first);
        })
        .await;
        Authority::default().sign("127.0.0.1", Path::new(&tls));
        roll(&mut fleet, &mut batches, |node| {
            node.set("cluster_secret_file", "");
            node.set("cluster_previous_secret_file", &second);
            node.set("cluster_tls_cert_file", &format!("{tls}/cert.pem"));
            node.set("cluster_tls_key_file", &format!("{tls}/key.pem"));
            node.set("cluster_tls_ca_file", &format!("{tls}/ca.pem"));
        })
        .await;
        let node = &mut fleet.nodes[0];
        let metrics = node.get("/metrics").body;
        assert_contains(&metrics, "watershed_cluster_previous_secret_sessions 0");
        // The test certificates expire on 4096-01-01.
        assert_contains(&metrics, "{certificate=\"cluster\"} 67090118400");

        node.stop().await;
        for name in [
            "cluster_previous_secret_file",
            "cluster_tls_cert_file",
            "cluster_tls_key_file",
            "cluster_tls_ca_file",
        ] {
            node.set(name, "");
        }
        node.set("cluster_secret_file", &first);
        node.start();
        node.logged("do not have the same secret").await;
        assert_eq!(node.get("/readyz").status, 503);
    }
}
