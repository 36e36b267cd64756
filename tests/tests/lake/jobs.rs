//! Maintenance as stored jobs: they survive their node, report their failures, and make few requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};
use watershed_client::{Client, Deletion};
use watershed_test_support::proxy::{Fault, Proxy};
use watershed_tests::cluster::Cluster;
use watershed_tests::hold::Hold;
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, number, texts, until};

use crate::lake::world::World;

const HOURLY: [(&str, &str); 2] = [
    ("WATERSHED_LAKE_PARTITION_MAX", "hour"),
    ("WATERSHED_FLUSH_INTERVAL", "1s"),
];
const HOURS: i64 = 6;
const IDS: &str = "SELECT id FROM events ORDER BY 1";

/// In each hour of a past day, an anonymous event and one with both ids for each of these users.
async fn send(server: &Server, tenant: &str, users: std::ops::Range<usize>, hours: i64) {
    let events = users.flat_map(|user| (0..2 * hours).map(move |n| {
        json!({
            "id": format!("user-{user}/{n}"), "event_type": "track", "event_name": "a", "anonymous_id": format!("device-{user}"),
            "actor_id": (n % 2 == 1).then(|| format!("user-{user}")), "timestamp": format!("2025-03-01T{:02}:00:00Z", n / 2),
        })
    }));
    let (url, body) = (
        format!("{}/v1/native", server.http),
        Value::from_iter(events).to_string(),
    );
    let headers = [
        "Content-Type: application/json",
        &format!("X-Scope-OrgID: {tenant}"),
    ];
    until("they are stored", async || {
        curl::post(&url, &headers, body.as_bytes()).status == 200
    })
    .await;
}

async fn archived(server: &Server) {
    let client = server.client().await;
    until("all is archived", async || {
        client
            .status()
            .await
            .expect("a status")
            .shards
            .iter()
            .all(|shard| shard.archived_seq == shard.tail_seq)
    })
    .await;
}

async fn ids(client: &Client) -> Vec<String> {
    answered(async || client.query(IDS).await).await;
    texts(client, IDS).await
}

/// Records the requests as `METHOD PATH BODY`.
fn recorded(proxy: &Proxy) -> Arc<Mutex<Vec<String>>> {
    let requests = Arc::<Mutex<Vec<String>>>::default();
    let seen = Arc::clone(&requests);
    proxy.plan(move |request| {
        let body = str::from_utf8(&request.body).unwrap_or_default();
        seen.lock()
            .push(format!("{} {} {body}", request.method, request.path));
        None
    });
    requests
}

fn count(requests: &Mutex<Vec<String>>, method: &str, part: &str) -> usize {
    requests
        .lock()
        .iter()
        .filter(|one| one.starts_with(method) && one.contains(part))
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_killed_at_each_step_finishes_by_itself() {
    let steps = [
        "deletion::after_store",
        "deletion::after_dead_letters",
        "lake::after_search",
        "lake::merge",
        "lake::before_turn",
        "lake::before_replace",
        "lake::after_replace",
        "deletion::before_erasure",
        "deletion::after_erasure",
        "deletion::before_end",
    ];
    let dir = tempfile::tempdir().unwrap();
    let start = |fail: &str| {
        Server::start_with(
            dir.path(),
            &["--shards=1"],
            &[&HOURLY[..], &[("FAILPOINTS", fail)]].concat(),
        )
        .unwrap()
    };
    let server = start("");
    for tenant in ["default", "neighbour"] {
        send(&server, tenant, 0..steps.len() + 1, 2).await;
    }
    archived(&server).await;
    let all = ids(&server.client().await).await;
    let mut expected = all.clone();
    drop(server);
    for (user, step) in steps.into_iter().enumerate() {
        let (mut server, user) = (start(&format!("{step}=panic")), format!("user-{user}"));
        server
            .client()
            .await
            .delete(Deletion::Person(&user))
            .await
            .expect_err(step);
        until(step, async || !server.is_running()).await;

        let server = start("");
        let client = server.client().await;
        until("the deletion ends", async || {
            client.deletions().await.unwrap().is_empty()
        })
        .await;
        expected.retain(|id| !id.starts_with(&format!("{user}/")));
        assert_eq!(ids(&client).await, expected, "{step}");
        assert_eq!(
            ids(&client.with_tenant("neighbour").unwrap()).await,
            all,
            "{step}"
        );
        // A stream would deliver the first user's rows from the hot tier.
        let mut stream = curl::Lines::open(&format!("{}/v1/stream?from=earliest", server.http));
        let first = std::iter::repeat_with(|| stream.next_line())
            .find(|line| line.contains("user-"))
            .unwrap();
        assert!(!first.contains(&format!("{user}/")), "{step}: {first}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_of_a_list_outlives_its_committer_and_runs_on_all_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let hold = Hold::at("deletion::after_store");
    let settings = [&HOURLY[..], &[hold.setting()]].concat();
    let mut cluster = Cluster::start_with(dir.path(), 3, &settings);
    let nodes = cluster.settled(0).await.nodes;
    let committer = nodes.iter().find(|node| node.controller).unwrap();
    let committer = cluster
        .addresses()
        .iter()
        .position(|address| *address == committer.address)
        .unwrap();
    let others = [(committer + 1) % 3, (committer + 2) % 3];
    send(cluster.node(0), "default", 0..101, HOURS).await;
    let (client, list) = (
        cluster.node(others[0]).client().await,
        dir.path().join("list.csv"),
    );
    let users = String::from_iter((0..100).map(|user| format!("user-{user}\r\n")));
    std::fs::write(&list, format!("\u{feff}user_id\r\n{users}")).unwrap();
    let node = cluster.nodes[others[0]].take().unwrap();
    let command = tokio::task::spawn_blocking(move || {
        let (_, output) = node.cli(&[
            "lake",
            "delete",
            "--tenant=default",
            "--persons-from",
            list.to_str().unwrap(),
        ]);
        (node, output)
    });
    until("it is stored", async || {
        !client.deletions().await.unwrap().is_empty()
    })
    .await;
    assert_eq!(
        client
            .clone()
            .with_tenant("neighbour")
            .unwrap()
            .deletions()
            .await
            .unwrap(),
        []
    );
    cluster.kill(committer);
    drop(hold);

    let (node, output) = command.await.unwrap();
    assert!(output.status.success(), "{output:?}");
    for node in [&node, cluster.node(others[1])] {
        let left = ids(&node.client().await).await;
        assert!(
            left.len() == 12 && left.iter().all(|id| id.starts_with("user-100/")),
            "{left:?}"
        );
        assert!(node.metric("watershed_compaction_bytes_merged_total") > 0.0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_without_ids_or_with_too_many_deletes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start_with(dir.path(), &[], &HOURLY).unwrap();
    send(&server, "default", 9_999..10_001, 1).await;
    let (client, many) = (
        server.client().await,
        Vec::from_iter((0..10_001).map(|n| format!("user-{n}"))),
    );
    for (ids, reason) in [
        (&[][..], "must have ids"),
        (&[String::new()], "must not be empty"),
        (&many, "limit 10000"),
    ] {
        let error = client
            .delete(Deletion::Actors(ids))
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains(reason), "{error}");
    }
    let (_, output) = server.cli(&[
        "lake",
        "delete",
        "--tenant=default",
        "--actors-from=/dev/null",
    ]);
    assert_eq!(
        (output.status.code(), ids(&client).await.len()),
        (Some(2), 4)
    );
    let most = Deletion::Persons(&many[..10_000]);
    let counted = client.count_deleted_by(most).await.unwrap();
    assert_eq!(counted.hot_rows + counted.lake_rows, 2);
    client.delete(most).await.unwrap();
    assert_eq!(ids(&client).await, ["user-10000/0", "user-10000/1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn maintain_applies_retention_and_ends_under_steady_ingest() {
    let dir = tempfile::tempdir().unwrap();
    let server = Arc::new(
        Server::start_with(
            dir.path(),
            &["--set=lake.tenant_retention.default=30d"],
            &HOURLY,
        )
        .unwrap(),
    );
    send(&server, "default", 0..1, HOURS).await;
    archived(&server).await;
    let (client, is_done) = (server.client().await, Arc::new(AtomicBool::new(false)));
    assert_eq!(
        number(&client, "SELECT count(*) FROM events").await,
        2 * HOURS
    );
    let (sender, stop) = (Arc::clone(&server), Arc::clone(&is_done));
    let runtime = tokio::runtime::Handle::current();
    let ingest = tokio::task::spawn_blocking(move || {
        (0..5_000).any(|user| {
            runtime.block_on(send(&sender, "busy", user..user + 1, HOURS));
            stop.load(Ordering::Relaxed)
        })
    });
    until("small files pile up", async || {
        watershed_test_support::data_files(dir.path()).len() > 24
    })
    .await;
    let steps = client.maintain(false).await.unwrap();
    is_done.store(true, Ordering::Relaxed);
    assert!(ingest.await.unwrap(), "ingest ended first");
    assert!(steps.iter().all(|step| step.failed.is_empty()), "{steps:?}");
    assert_eq!(number(&client, "SELECT count(*) FROM events").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_job_and_undeletable_file_are_reported_until_they_are_resolved() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let settings = [
        ("WATERSHED_LAKE_SNAPSHOTS_MAX", "1"),
        ("WATERSHED_LAKE_SNAPSHOTS_KEPT", "1"),
        ("WATERSHED_LAKE_EXPIRY_INTERVAL", "1s"),
    ];
    let server = world.node(dir.path(), &settings);
    send(&server, "default", 0..2, 1).await;
    archived(&server).await;
    let reports = async |server: &Server, text: &str| {
        let client = server.client().await;
        until(text, async || {
            let (status, cluster) = (
                client.status().await.unwrap(),
                client.cluster().describe().await.unwrap(),
            );
            let ready = curl::get(&format!("{}/readyz", server.http)).body;
            let jobs = server.metric("watershed_maintenance_failing_jobs");
            [status.warnings.concat(), cluster.warnings.concat(), ready]
                .iter()
                .all(|shown| shown.contains(text))
                && jobs == 1.0
        })
        .await;
    };
    world.s3.plan(|request| {
        (request.method == "PUT" && request.path.ends_with(".parquet"))
            .then_some(Fault::Refused(403))
    });
    let steps = server
        .client()
        .await
        .delete(Deletion::Person("user-0"))
        .await
        .unwrap();
    assert!(steps[0].failed.contains("retried"), "{steps:?}");
    reports(&server, "keeps failing: deletion").await;

    drop(server);
    world.s3.plan(|request| {
        (request.method == "DELETE" || request.path.contains("?delete"))
            .then_some(Fault::Refused(403))
    });
    let server = world.node(dir.path(), &settings);
    reports(&server, "cannot be removed").await;
    assert_eq!(ids(&server.client().await).await, ["user-1/0", "user-1/1"]);

    let requests = recorded(&world.s3);
    until("all is well", async || {
        server.metric("watershed_maintenance_failing_jobs") == 0.0
    })
    .await;
    let is_deleted = |part| count(&requests, "DELETE", part) + count(&requests, "POST", part) > 0;
    until("the files go", async || {
        is_deleted(".parquet") && is_deleted("_deletions")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sixteen_shards_flush_into_one_file_and_one_commit() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let server = world.node(
        dir.path(),
        &[
            ("WATERSHED_SHARDS", "16"),
            ("WATERSHED_FLUSH_INTERVAL", "15s"),
        ],
    );
    let (bucket, catalog) = (recorded(&world.s3), recorded(&world.rest));
    let tenants = Vec::from_iter((0..20).map(|n| format!("tenant-{n}")));
    for (user, tenant) in tenants.iter().enumerate() {
        send(&server, tenant, user..user + 1, 1).await;
    }
    archived(&server).await;
    assert_eq!(
        (
            count(&bucket, "PUT", ".parquet"),
            count(&catalog, "POST", "add-snapshot")
        ),
        (1, 1)
    );
    for (user, tenant) in tenants.iter().enumerate() {
        let client = server.client().await.with_tenant(tenant).unwrap();
        assert_eq!(
            ids(&client).await,
            [0, 1].map(|n| format!("user-{user}/{n}"))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_reads_only_its_snapshots_and_removes_one_in_each_update() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let server = world.node(dir.path(), &[]);
    for user in 0..10 {
        send(&server, "default", user..user + 1, 1).await;
        archived(&server).await;
    }
    drop(server);
    let (bucket, catalog) = (recorded(&world.s3), recorded(&world.rest));
    let settings = [
        ("WATERSHED_LAKE_SNAPSHOTS_MAX", "8"),
        ("WATERSHED_LAKE_SNAPSHOTS_KEPT", "1"),
        ("WATERSHED_LAKE_EXPIRY_INTERVAL", "1s"),
    ];
    let server = world.node(dir.path(), &settings);
    until("two expire", async || {
        server.log().contains("snapshots_removed=2")
    })
    .await;
    bucket.lock().sort();
    bucket.lock().dedup();
    assert_eq!(
        count(&bucket, "GET", "/snap-"),
        4,
        "those two, the next one and the newest"
    );
    assert_eq!(
        catalog.lock().concat().matches("remove-snapshots").count(),
        2
    );
}
