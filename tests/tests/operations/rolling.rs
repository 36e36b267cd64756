//! Changes that are rolled out node by node under load: a new release, a new secret, TLS.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use watershed_tests::authority::Authority;

use crate::fleet::{Fleet, Node, assert_contains, binary};
use crate::load::{assert_stored_once, send};

/// Four seconds, and an allowance for a debug build on a busy machine.
const DELAY_MAX: Duration = Duration::from_secs(6);

/// Restarts each node with `change` while another one is written to.
async fn roll(fleet: &mut Fleet, batches: &mut u64, change: impl Fn(&mut Node)) {
    for index in 0..3 {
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
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_from_the_released_binary_loses_nothing() {
    let (mut fleet, mut batches) = (Fleet::new(3).await, 0);
    let released = watershed_tests::released::binary("0ec39cf", fleet.path("released"));
    for node in &mut fleet.nodes {
        node.binary.clone_from(&released);
    }
    fleet.start().await;
    roll(&mut fleet, &mut batches, |node| node.binary = binary()).await;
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
