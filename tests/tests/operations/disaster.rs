//! All nodes and their disks are lost, and the bucket alone brings the cluster back.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use futures::TryStreamExt as _;
use watershed_client::{Client, Filter, Start};
use watershed_test_support::servers::{RestCatalog, Seaweed};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::{answered, curl, until};

use crate::operations::catalog::use_bucket;
use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::BATCH;
use crate::operations::objects::key_of;

/// The first is spread, and has a table of its own.
const TENANTS: [&str; 5] = ["default", "north", "south", "east", "west"];
const RULES: &str =
    "groups: [{name: all, interval: 1s, rules: [{alert: Always, expr: vector(1)}]}]";

async fn start(fleet: &mut Fleet) {
    fleet.nodes.iter_mut().for_each(Node::start);
    for node in &fleet.nodes {
        node.ready().await;
    }
}

async fn client_of(node: &Node, tenant: &str) -> Client {
    node.client().await.with_tenant(tenant).expect("a tenant")
}

/// Shards are unavailable for moments while their replicas move to the joining nodes.
async fn rows(client: &Client, sql: &str) -> u64 {
    let batches = answered(async || client.query(sql).await).await;
    batches.iter().map(|batch| batch.num_rows() as u64).sum()
}

async fn archive(node: &Node, batch: u64) {
    for tenant in TENANTS {
        let mut exporter = Exporter::connect(&node.grpc()).await.with_tenant(tenant);
        exporter.key = node.key().cloned();
        exporter.until_taken(spans(batch * BATCH, BATCH)).await;
    }
    for tenant in TENANTS {
        let client = client_of(node, tenant).await;
        let hot = "SELECT id FROM events WHERE _tier = 'hot'";
        until("archiving", async || rows(&client, hot).await == 0).await;
    }
}

/// The counters of the nodes that have written the copy.
fn copies(fleet: &Fleet) -> String {
    let metrics = String::from_iter(fleet.nodes.iter().map(|node| node.get("/metrics").body));
    let counts = metrics
        .lines()
        .filter(|line| line.starts_with("watershed_control_copies_total"));
    counts.collect()
}

/// Fills a cluster and destroys it, with its settings for the routing. Returns a revoked key.
async fn lose(fleet: &mut Fleet) -> String {
    fleet.set("shards", "16");
    start(fleet).await;
    let key = key_of(&fleet.nodes[0], "*").await;
    fleet.set("key", &key);
    let node = &fleet.nodes[0];
    let revoked = key_of(node, "*").await;
    let objects = client_of(node, "north").await.objects();
    let put = async |version| {
        objects
            .put("dashboard", "sales", version, "title: Sales")
            .await
    };
    let mut version = answered(async || put(0).await).await;
    fs::write(fleet.path("rules.yml"), RULES).expect("written");
    node.cli(
        &[
            "alerts",
            "apply",
            &fleet.path("rules.yml"),
            "--tenant",
            "ops",
        ],
        0,
    );
    archive(node, 0).await;
    node.cli(&["keys", "revoke", &revoked[3..15]], 0);
    // The second write begins after the revocation.
    for _ in 0..2 {
        let before = copies(fleet);
        version = put(version).await.expect("stored");
        until("the next copy", async || copies(fleet) != before).await;
    }
    for node in &mut fleet.nodes {
        node.kill();
        fs::remove_dir_all(node.setting("data_dir")).expect("removed");
        node.unset("shards");
        node.unset("high_volume_tenants");
    }
    revoked
}

async fn assert_back(fleet: &mut Fleet, revoked: &str) {
    start(fleet).await;
    archive(&fleet.nodes[1], 1).await;
    for (tenant, node) in TENANTS.into_iter().zip(fleet.nodes.iter().cycle()) {
        let client = client_of(node, tenant).await;
        let stored = rows(&client, "SELECT id FROM events").await;
        assert_eq!(stored, 2 * BATCH, "{tenant}");
        let mut stream = client.subscribe(Filter::default(), Start::Earliest);
        let mut ids = BTreeSet::new();
        while (ids.len() as u64) < 2 * BATCH {
            let next = tokio::time::timeout(Duration::from_secs(60), stream.try_next()).await;
            let item = next.expect(tenant).expect("a stream").expect("an item");
            assert!(item.lost.is_none());
            assert!(
                item.events
                    .into_iter()
                    .all(|(_, event)| ids.insert(event.id))
            );
        }
        let dashboards = answered(async || client.objects().list("dashboard").await).await;
        assert_eq!(dashboards.len(), usize::from(tenant == "north"));
        assert_eq!(node.get("/v1/status").status, 401);
        let header = format!("x-api-key: {revoked}");
        assert_eq!(
            curl::get_with(&node.url("/v1/status"), &[&header]).status,
            401
        );
    }
    let alerts = || fleet.nodes[2].cli(&["alerts", "list", "--tenant", "ops"], 0);
    until("the rule fires", async || alerts().contains("firing")).await;
    assert!(!copies(fleet).is_empty(), "the copy continues");
}

fn restore(fleet: &Fleet) {
    let report = fleet.nodes[0].cli(&["restore", "--from-lake"], 0);
    for part in [
        "16 shards",
        "2 API keys and 2 stored objects",
        "not archived by 2",
    ] {
        assert_contains(&report, part);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_needs_only_the_bucket() {
    let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
    use_bucket(&mut fleet, &seaweed);
    let revoked = lose(&mut fleet).await;
    restore(&fleet);
    assert_back(&mut fleet, &revoked).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_deletion_continues_after_the_restore() {
    let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(1).await);
    use_bucket(&mut fleet, &seaweed);
    "deletion::after_dead_letters=pause".clone_into(&mut fleet.nodes[0].fail_points);
    start(&mut fleet).await;
    archive(&fleet.nodes[0], 0).await;
    let client = client_of(&fleet.nodes[0], "north").await;
    let deletion = client.clone();
    let deletion = tokio::spawn(async move { deletion.delete_rows(None).await });
    until("it is stored", async || {
        !client.deletions().await.unwrap().is_empty()
    })
    .await;
    // The second write begins after the record.
    for name in ["first", "second"] {
        let before = copies(&fleet);
        client
            .objects()
            .put("dashboard", name, 0, "title: Sales")
            .await
            .unwrap();
        until("the next copy", async || copies(&fleet) != before).await;
    }
    assert_eq!(rows(&client, "SELECT id FROM events").await, BATCH);
    let node = &mut fleet.nodes[0];
    node.kill();
    deletion.await.unwrap().unwrap_err();
    fs::remove_dir_all(node.setting("data_dir")).unwrap();
    node.fail_points.clear();

    node.cli(&["restore", "--from-lake"], 0);
    start(&mut fleet).await;
    let client = client_of(&fleet.nodes[0], "north").await;
    until("the deletion ends", async || {
        client.deletions().await.unwrap().is_empty()
    })
    .await;
    assert_eq!(rows(&client, "SELECT id FROM events").await, 0);
    let neighbour = client_of(&fleet.nodes[0], "south").await;
    assert_eq!(rows(&neighbour, "SELECT id FROM events").await, BATCH);
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn restore_works_with_a_rest_catalog() {
        let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
        let rest = RestCatalog::start(&seaweed);
        use_bucket(&mut fleet, &seaweed);
        fleet.set("lake_catalog", "rest");
        fleet.set("lake_uri", &format!("http://{}", rest.address));
        fleet.set("lake_warehouse", "");
        let revoked = lose(&mut fleet).await;
        restore(&fleet);

        // Once more, after an attempt with a catalog that does not know the tables.
        fs::remove_dir_all(fleet.nodes[0].setting("data_dir")).expect("removed");
        let new = RestCatalog::start(&seaweed);
        fleet.set("lake_uri", &format!("http://{}", new.address));
        let refusal = fleet.nodes[0].cli(&["restore", "--from-lake"], 1);
        assert_contains(&refusal, "register the tables");
        fleet.set("lake_uri", &format!("http://{}", rest.address));
        restore(&fleet);
        assert_back(&mut fleet, &revoked).await;
        let cluster = fleet.nodes[0].client().await.cluster();
        for groups in 1..=17 {
            until("the next group has three voters", async || {
                let replicas = cluster.describe().await.expect("a description").replicas;
                let leaders = replicas.iter().filter(|one| one.role == "leader");
                leaders.filter(|one| one.voters.len() == 3).count() >= groups
            })
            .await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn adoption_takes_routing_keys_and_objects_from_the_lake() {
        let mut fleet = Fleet::new(3).await;
        let revoked = lose(&mut fleet).await;
        fleet.set("adopt_lake", "true");
        fleet.set("auth", "on");
        assert_back(&mut fleet, &revoked).await;
    }
}
