//! The cluster as its own catalog: fail-over, backups, and the ways to it from other catalogs.

use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use watershed_actors::{Maintenance, Membership, Settings, Storage};
use watershed_schema::proto::SwapTable;
use watershed_test_support::servers::{RestCatalog, Seaweed};
use watershed_tests::until;

use crate::operations::fleet::{Fleet, Node, assert_contains};
use crate::operations::load::{BATCH, archived, assert_stored_once, send};

const WAREHOUSE: &str = "s3://lake/cluster";

pub(crate) fn use_bucket(fleet: &mut Fleet, seaweed: &Seaweed) {
    fleet.set("lake_warehouse", WAREHOUSE);
    fleet.set("lake_s3_endpoint", &seaweed.url());
    fleet.set("lake_s3_region", "us-east-1");
    fleet.set("lake_s3_access_key_id", "test");
    fleet.set("lake_s3_secret_access_key", "test");
    fleet.set("lake_own_tables", "default");
    fleet.set("hot_retention", "0s");
}

/// Archives batch number `index`, and finds it and all earlier ones through every given node.
async fn archive(nodes: &[Node], index: u64) {
    send(&nodes[0], index).await;
    archived(&nodes[0]).await;
    for node in nodes {
        assert_stored_once(node, index + 1).await;
    }
}

async fn stop(nodes: &mut [Node]) {
    join_all(nodes.iter_mut().map(Node::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_alone_serves_three_nodes_through_a_fail_over_and_a_deletion() {
    let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
    use_bucket(&mut fleet, &seaweed);
    fleet.start().await;
    archive(&fleet.nodes, 0).await;
    let cluster = fleet.nodes[0].client().await.cluster();
    let members = cluster.describe().await.expect("a description").nodes;
    let committer = members.iter().find(|node| node.controller).expect("one");
    (fleet.nodes).sort_by_key(|node| node.setting("cluster_addr") != committer.address);
    fleet.nodes[0].kill();
    archive(&fleet.nodes[1..], 1).await;
    fleet.nodes[0].start();
    fleet.nodes[0].ready().await;
    assert_stored_once(&fleet.nodes[0], 2).await;
    assert_contains(&fleet.nodes[0].cli(&["doctor"], 0), WAREHOUSE);
    fleet.nodes[1].cli(&["lake", "delete", "--tenant", "default"], 0);
    for node in &fleet.nodes {
        assert_stored_once(node, 0).await;
    }
}

/// Opens the data folder of a stopped founder, and swaps pointers as commits do.
async fn swap_pointers(data_dir: &Path, tables: usize, each: usize) {
    let identity = std::fs::read(data_dir.join("node.json")).expect("an identity");
    let identity: serde_json::Value = serde_json::from_slice(&identity).expect("JSON");
    let mut membership = Membership::alone(identity["join_id"].as_str().expect("text"), 4, 1 << 20);
    membership.member.address = "127.0.0.1:1".to_owned();
    let log = membership.tables.clone();
    let settings = Settings {
        data_dir: data_dir.join("shards"),
        storage: Storage::default(),
        shards: 4,
        high_volume: Vec::new(),
        threshold: Default::default(),
        ingest_actors: 1,
        commit_wait: Duration::from_millis(15),
        hot_retention: Duration::ZERO,
        flush_interval: Duration::from_secs(60),
        archive_rows: 1,
        archive_bytes: 1,
        archive_attempts: 1,
        maintenance: Maintenance::default(),
    };
    let node = watershed_actors::Node::start(settings, membership, None);
    let (node, pointers) = (node.await.expect("starts"), log.pointers().expect("open"));
    let commit = async |table| {
        let folder = format!("{WAREHOUSE}/watershed/events_{table}/metadata");
        let mut expected = String::new();
        for version in 0..each {
            let location = format!("{folder}/{version:05}-{:036}.metadata.json", 0);
            let swap = SwapTable {
                folder: folder.clone(),
                expected: std::mem::replace(&mut expected, location.clone()),
                location,
            };
            assert!(pointers.swap(swap).await.expect("a quorum"));
        }
    };
    join_all((0..tables).map(commit)).await;
    node.stop().await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn backup_is_restored_into_the_same_and_into_another_warehouse() {
        let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
        use_bucket(&mut fleet, &seaweed);
        fleet.start().await;
        archive(&fleet.nodes, 0).await;
        let backup = fleet.path("backup");
        fleet.nodes[1].cli(&["backup", &backup], 0);
        archive(&fleet.nodes, 1).await;
        for (warehouse, flag, batches) in [
            (WAREHOUSE, "--keep-lake", 2),
            ("s3://lake/other", "--json", 1),
        ] {
            for (index, node) in fleet.nodes.iter_mut().enumerate() {
                node.kill();
                node.set("data_dir", &format!("{backup}-{batches}-{index}"));
            }
            if warehouse == WAREHOUSE {
                assert_contains(&fleet.nodes[0].cli(&["restore", &backup], 1), "not empty");
            }
            fleet.set("lake_warehouse", warehouse);
            fleet.nodes[0].cli(&["restore", &backup, flag], 0);
            fleet.start().await;
            assert_stored_once(&fleet.nodes[2], batches).await;
            archive(&fleet.nodes, batches).await;
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn single_node_with_a_bucket_grows_to_three_and_strangers_are_refused() {
        let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
        use_bucket(&mut fleet, &seaweed);
        let join = fleet.nodes[0].setting("join");
        fleet.nodes[0].set("join", "");
        fleet.nodes[0].start();
        fleet.nodes[0].ready().await;
        archive(&fleet.nodes[..1], 0).await;
        fleet.nodes[0].stop().await;

        let own = [fleet.nodes[1].setting("data_dir"), fleet.path("stranger")];
        let stranger = &mut fleet.nodes[1];
        stranger.set("join", &stranger.setting("cluster_addr"));
        stranger.set("data_dir", &own[1]);
        stranger.start();
        assert_eq!(stranger.exited().await.code(), Some(1));
        assert_contains(&stranger.log(), "the lake belongs to another owner");
        stranger.set("data_dir", &own[0]);

        fleet.set("join", &join);
        fleet.start().await;
        archive(&fleet.nodes, 1).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn tables_move_from_a_shared_catalog_file_of_the_last_release() {
        let mut fleet = Fleet::new(3).await;
        fleet.use_catalog_file();
        let released = watershed_tests::released::binary("6210f52", fleet.path("released"));
        for node in &mut fleet.nodes {
            node.binary.clone_from(&released);
        }
        fleet.start().await;
        archive(&fleet.nodes, 0).await;
        stop(&mut fleet.nodes).await;
        fleet.set("lake_dir", "");
        std::fs::remove_file(fleet.path("lake/catalog.db")).expect("it was in use");
        for node in &mut fleet.nodes {
            node.binary = crate::operations::fleet::binary();
        }
        fleet.start().await;
        archive(&fleet.nodes, 1).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn tables_move_from_a_rest_catalog() {
        let (seaweed, mut fleet) = (Seaweed::start(), Fleet::new(3).await);
        let rest = RestCatalog::start(&seaweed);
        use_bucket(&mut fleet, &seaweed);
        fleet.set("lake_catalog", "rest");
        fleet.set("lake_uri", &format!("http://{}", rest.address));
        fleet.set("lake_warehouse", "");
        fleet.start().await;
        archive(&fleet.nodes, 0).await;
        // A node that was not stopped can no longer commit, so its events wait in the hot tier.
        let command = ["lake", "move-catalog", WAREHOUSE];
        let moved = fleet.nodes[0].cli(&command, 0);
        send(&fleet.nodes[0], 1).await;
        stop(&mut fleet.nodes).await;
        assert_eq!(fleet.nodes[0].cli(&command, 0), moved);
        drop(rest);
        fleet.set("lake_catalog", "auto");
        fleet.set("lake_uri", "");
        fleet.set("lake_warehouse", WAREHOUSE);
        fleet.start().await;
        archive(&fleet.nodes, 2).await;
        fleet.nodes[0].cli(&["lake", "maintain"], 0);
        let sql = "SELECT count(*) FROM events WHERE _tier <> 'hot'";
        let archived = fleet.nodes[1].cli(&["query", "--format", "csv", sql], 0);
        assert_contains(&archived, &format!("\n{}\n", 3 * BATCH));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn control_log_stays_small_after_100_000_commits() {
        let mut fleet = Fleet::new(2).await;
        let [founder, new] = &mut fleet.nodes[..] else {
            unreachable!()
        };
        let join = founder.setting("join");
        founder.set("join", &founder.setting("cluster_addr"));
        founder.start();
        founder.ready().await;
        archive(std::slice::from_ref(founder), 0).await;
        founder.stop().await;
        swap_pointers(Path::new(&founder.setting("data_dir")), 50, 2_000).await;
        founder.set("join", &join);
        founder.start();
        founder.ready().await;
        let began = Instant::now();
        new.start();
        new.ready().await;
        eprintln!("the new node was ready after {:?}", began.elapsed());
        assert_stored_once(new, 1).await;
        for node in [founder, new] {
            let file = format!("{}/shards/control.db", node.setting("data_dir"));
            let bytes = || std::fs::metadata(&file).expect("a log").len();
            // The commands alone have 30 MB.
            until("a small log", async || bytes() < 4 << 20).await;
        }
    }
}
