//! API keys during an upgrade from the released binary, and while a node starts.

use watershed_client::CreateKeyRequest;
use watershed_tests::{answered, curl, released, until};

use crate::operations::fleet::{Fleet, Node, assert_contains, binary};

fn track(node: &Node, key: &str) -> u16 {
    let event = br#"{"userId":"u","event":"Clicked"}"#;
    curl::post(
        &node.url("/v1/track"),
        &[&format!("x-api-key: {key}")],
        event,
    )
    .status
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_the_control_log_answers_503() {
    let mut fleet = Fleet::new(3).await;
    let node = &mut fleet.nodes[1];
    node.set("auth", "on");
    node.set("metrics_public", "false");
    node.start();
    node.logged(&node.setting("http_addr")).await;
    assert_eq!([track(node, ""), track(node, "unknown")], [503, 503]);
    assert_eq!(node.get("/metrics").status, 503);
    assert!(
        node.client()
            .await
            .status()
            .await
            .unwrap_err()
            .is_retryable()
    );
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn key_committed_by_released_nodes_applies_after_their_upgrade() {
        let mut fleet = Fleet::new(3).await;
        fleet.use_catalog_file();
        let released = released::binary("0ec39cf", fleet.path("released"));
        for node in &mut fleet.nodes {
            node.binary.clone_from(&released);
        }
        fleet.start().await;
        let upgrade = async |node: &mut Node, auth| {
            node.stop().await;
            node.binary = binary();
            node.set("auth", auth);
            node.start();
            node.ready().await;
        };
        upgrade(&mut fleet.nodes[2], "off").await;
        let keys = fleet.nodes[2].client().await.keys();
        let request = CreateKeyRequest {
            scopes: vec!["ingest".into()],
            tenants: vec!["acme".into()],
            ..CreateKeyRequest::default()
        };
        let key = answered(async || keys.create(request.clone()).await)
            .await
            .secret;
        upgrade(&mut fleet.nodes[0], "auto").await;
        fleet.nodes[2].settled().await;
        assert_eq!(track(&fleet.nodes[0], ""), 401);
        until("the key works", async || {
            track(&fleet.nodes[0], &key) == 200
        })
        .await;

        // The released command line, against a new node with `auth = "off"`.
        let (old, endpoint) = (&fleet.nodes[1], fleet.nodes[2].grpc());
        old.cli(&["send", "--endpoint", &endpoint], 0);
        let sql = "SELECT event_name FROM events";
        assert_contains(
            &old.cli(
                &["query", "--endpoint", &endpoint, "--tenant", "acme", sql],
                0,
            ),
            "licked",
        );
    }
}
