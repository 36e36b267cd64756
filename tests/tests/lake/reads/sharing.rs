//! Queries share the table of a REST catalog.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures::StreamExt as _;
use watershed_client::{Filter, Start};
use watershed_test_support::proxy::{Fault, Proxy};
use watershed_tests::cluster::Cluster;
use watershed_tests::server::Server;
use watershed_tests::{curl, texts};

use super::{TRIMS, archived, client, event, nodes, send, settings};
use crate::lake::world::World;

const IDS: &str = "SELECT person_id FROM events WHERE event_name = 'Click' ORDER BY 1";

async fn assert_ids(cluster: &Cluster, tenant: &str, expected: &[&str]) {
    for node in nodes(cluster) {
        let client = client(node, tenant).await;
        let (mut stream, mut ids) = (
            client.subscribe(Filter::default(), Start::Earliest),
            Vec::new(),
        );
        while ids.len() < expected.len() {
            let item = stream.next().await.unwrap().unwrap();
            assert!(item.lost.is_none());
            ids.extend(
                item.events
                    .into_iter()
                    .filter_map(|(_, event)| event.actor_id),
            );
        }
        assert_eq!(ids, expected);
        assert_eq!(texts(&client, IDS).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_share_the_table_and_follow_trimming_and_deletion() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let more = [TRIMS[0], TRIMS[1], ("WATERSHED_LAKE_OWN_TABLES", "own")];
    let cluster = Cluster::start_with(dir.path(), 3, &settings(&world, &more));
    cluster.settled(0).await;
    let tenants = [("acme", ["a", "b"]), ("own", ["x", "y"])];
    for count in 1..=2 {
        for (tenant, ids) in tenants {
            send(cluster.node(0), tenant, &[event(ids[count - 1], 0)]).await;
        }
        archived(&nodes(&cluster), true).await;
        for (tenant, ids) in tenants {
            assert_ids(&cluster, tenant, &ids[..count]).await;
        }
    }

    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    world.rest.plan(move |_| {
        counter.fetch_add(1, Relaxed);
        None
    });
    for (tenant, ids) in tenants.repeat(2) {
        assert_ids(&cluster, tenant, &ids).await;
        for node in nodes(&cluster) {
            let url = format!("{}/prometheus/api/v1/query?query=up", node.http);
            assert_eq!(curl::get(&url).status, 200);
        }
    }
    // There were 12 reads of each kind. Background checks also load the tables.
    assert!(requests.load(Relaxed) < 6, "{requests:?}");

    for (tenant, ids) in tenants {
        client(cluster.node(0), tenant)
            .await
            .delete_rows(Some(ids[0]))
            .await
            .unwrap();
        assert_ids(&cluster, tenant, &ids[1..]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_credentials_are_replaced_within_the_query() {
    fn vend<const KEY: char>(table: &mut serde_json::Value) {
        table["config"] =
            serde_json::json!({ "s3.access-key-id": KEY, "s3.secret-access-key": "test" });
    }
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let vends = |edit: fn(&mut serde_json::Value)| {
        world.rest.plan(move |request| {
            let path = request.path.clone();
            (request.method == "GET" && path.contains("/tables/"))
                .then_some(Fault::Edited { path, edit })
        });
    };
    vends(vend::<'1'>);
    // A client without credentials would turn to the instance metadata service: this mock.
    let metadata = Proxy::start(world.s3.address, |_| Some(Fault::Refused(404))).await;
    let endpoint: &str = format!("http://{}", metadata.address).leak();
    let more = [
        TRIMS[0],
        TRIMS[1],
        ("WATERSHED_LAKE_VENDED_CREDENTIALS", "true"),
        ("AWS_METADATA_ENDPOINT", endpoint),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", ""),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", ""),
        ("WATERSHED_LAKE_CACHE", "0"),
        ("WATERSHED_LAKE_DATA_CACHE", "0"),
    ];
    let node = Server::start_with(dir.path(), &[], &settings(&world, &more)).unwrap();
    send(&node, "acme", &[event("a", 0)]).await;
    archived(&[&node], true).await;
    vends(vend::<'2'>);
    world.s3.plan(|request| {
        let is_revoked = request.authorization.as_ref()?.contains("Credential=1/");
        is_revoked.then_some(Fault::Refused(403))
    });
    assert_eq!(texts(&client(&node, "acme").await, IDS).await, ["a"]);
    assert!(world.s3.injected().contains_key("refused with 403"));
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn replayed_rows_are_read_on_every_node() {
        let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
        let refuses = (
            "FAILPOINTS",
            "trim::without_dedupe_window=return;lake::refused=return",
        );
        let more = [refuses, TRIMS[1], ("WATERSHED_ARCHIVE_ATTEMPTS", "1")];
        let mut cluster = Cluster::start_with(dir.path(), 3, &settings(&world, &more));
        cluster.settled(0).await;
        send(cluster.node(0), "acme", &[event("a", 0)]).await;
        archived(&nodes(&cluster), true).await;
        (0..3).for_each(|place| cluster.kill(place));
        cluster.set_environment(&settings(&world, &[]));
        cluster.start_again();
        cluster.settled(0).await;
        assert_ids(&cluster, "acme", &[]).await;
        let (printed, output) = cluster.node(0).cli(&["lake", "dead-letters", "replay"]);
        assert!(output.status.success(), "{printed}");
        assert_ids(&cluster, "acme", &["a"]).await;
    }
}
