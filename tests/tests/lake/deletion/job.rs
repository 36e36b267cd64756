//! A deletion as a job: its audit, its total, its cancellation, and the ids that it frees.

use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use watershed_client::tonic::Code;
use watershed_client::{Client, Deletion, Error};
use watershed_test_support::assert_contains;
use watershed_test_support::proxy::Fault;
use watershed_tests::cluster::Cluster;
use watershed_tests::hold::Hold;
use watershed_tests::server::Server;
use watershed_tests::{answered, number, texts, until};

use super::{delete, ids, line, removed, send};
use crate::lake::world::World;

const ADMIN: &str = "an-admin-key-of-the-settings";

/// Twenty rows of `ann` and twenty of `bob`.
fn events() -> impl Iterator<Item = Value> {
    (0..40).map(|n| {
        line(
            &n.to_string(),
            &json!({ "actor_id": (["ann", "bob"][n % 2]) }),
        )
    })
}

async fn stored_job(client: &Client) -> String {
    let jobs = async || answered(async || client.deletions().await).await;
    until("it is stored", async || !jobs().await.is_empty()).await;
    jobs().await.remove(0).id
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_has_a_deletion_that_its_node_does_not_survive() {
    let dir = tempfile::tempdir().unwrap();
    let start = |fail: &str| {
        let settings = [("WATERSHED_ADMIN_KEY", ADMIN), ("FAILPOINTS", fail)];
        let server = Server::start_with(dir.path(), &[], &settings).unwrap();
        let client = Client::builder(&server.grpc).key(ADMIN).connect_lazy();
        (server, client.unwrap().with_tenant("default").unwrap())
    };
    let (server, client) = start("deletion::after_dead_letters=pause");
    send(&client, events()).await;
    let caller = client.clone();
    let deletion = tokio::spawn(async move { caller.delete(Deletion::Actor("ann")).await });
    let id = stored_job(&client).await;
    server.kill();
    deletion.await.unwrap().unwrap_err();

    let (_server, client) = start("");
    until("it ends", async || ids(&client).await.len() == 20).await;
    let sql = "SELECT concat_ws(' ', event_name, actor_id, data.tenant, data.actor, data.deletion) FROM events";
    assert_eq!(
        texts(&client.with_tenant("_audit").unwrap(), sql).await,
        [format!("deletion.started admin_key default ann {id}")]
    );
}

/// The committer ends while it waits at this fail point; the request was sent to another node.
async fn total_after_fail_over(fail_point: &'static str) {
    let dir = tempfile::tempdir().expect("works");
    let hold = Hold::at(fail_point);
    let mut cluster = Cluster::start_with(dir.path(), 3, &[hold.setting()]);
    let nodes = cluster.settled(0).await.nodes;
    let committer = &nodes
        .iter()
        .find(|node| node.controller)
        .expect("works")
        .address;
    let committer = cluster
        .addresses()
        .iter()
        .position(|address| address == committer)
        .expect("works");
    let client = cluster.node((committer + 1) % 3).client().await;
    send(&client, events()).await;
    let caller = client.clone();
    let deletion = tokio::spawn(async move { caller.delete(Deletion::Actor("ann")).await });
    stored_job(&client).await;
    if fail_point.contains("before_end") {
        let count = "SELECT count(*) FROM events";
        until("the rows are gone", async || {
            number(&cluster.node(committer).client().await, count).await == 20
        })
        .await;
    }
    cluster.kill(committer);
    drop(hold);
    let steps = deletion.await.expect("works").expect("works");
    assert!(
        removed(&steps) == 20 && steps[0].files_removed > 0,
        "{steps:?}"
    );
    assert_eq!(send(&client, events()).await, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn total_survives_a_fail_over_after_the_job_is_stored() {
    total_after_fail_over("deletion::after_store").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn total_survives_a_fail_over_after_the_rows_are_gone() {
    total_after_fail_over("deletion::before_end").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_frees_only_the_ids_of_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path(), &[]);
    let hundred = || (0..100).map(|n| line(&n.to_string(), &json!({})));
    let leak = line("leak", &json!({ "log_message": "hunter2" }));
    send(&server.client().await, hundred().chain([leak.clone()])).await;
    assert_contains(
        &delete(&server, &["--search=hunter2", "--since=1h"]).1,
        "\t1 rows removed",
    );
    assert_eq!(send(&server.client().await, hundred()).await, 0);
    server.kill();
    let server = Server::start(dir.path(), &[]);
    assert_eq!(
        send(&server.client().await, hundred().chain([leak])).await,
        1
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_ends_a_waiting_deletion_of_its_own_tenant_only() {
    let dir = tempfile::tempdir().unwrap();
    let hold = Hold::at("deletion::after_dead_letters");
    let server = Server::start_with(dir.path(), &[], &[hold.setting()]).unwrap();
    let client = server.client().await;
    send(&client, events()).await;
    let caller = client.clone();
    let deletion = tokio::spawn(async move { caller.delete(Deletion::All).await });
    let (id, other) = (
        stored_job(&client).await,
        client.clone().with_tenant("other").unwrap(),
    );
    let (foreign, own) = tokio::join!(other.cancel_deletion(&id), client.cancel_deletion(&id));
    assert!(
        matches!(&foreign, Err(Error::Status(status)) if status.code() == Code::NotFound),
        "{foreign:?}"
    );
    assert_eq!(removed(&own.unwrap()), 0);
    assert_contains(&deletion.await.unwrap().unwrap()[0].failed, "cancelled");
    assert_eq!(
        (ids(&client).await.len(), send(&client, events()).await),
        (40, 0)
    );
    client.cancel_deletion(&id).await.unwrap_err();
    drop(hold);
    assert_eq!(
        removed(&client.delete(Deletion::Actor("ann")).await.unwrap()),
        20
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_reports_the_part_that_is_gone_and_frees_its_ids() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let server = world.node(dir.path(), &[]);
    let client = server.client().await;
    // Its file is dropped as a whole, while the other must be written again.
    let alone =
        json!({ "id": "alone", "event_type": "track", "event_name": "a", "actor_id": "ann" });
    let all = || events().chain([alone.clone()]);
    send(&client, all()).await;
    client.delete(Deletion::Actor("archives")).await.unwrap();
    world.s3.plan(|request| {
        (request.method == "PUT" && request.path.ends_with(".parquet"))
            .then_some(Fault::Refused(403))
    });
    let steps = client.delete(Deletion::Actor("ann")).await.unwrap();
    assert_contains(&steps[0].failed, "retried");

    let (listed, _) = server.cli(&["lake", "deletions"]);
    let id = listed.trim_end().rsplit('\t').next().unwrap();
    let (printed, output) = server.cli(&["lake", "deletions", "--cancel", id]);
    assert!(
        output.status.success() && printed.contains("\t1 rows removed"),
        "{output:?}"
    );
    world.s3.plan(|_| None);
    assert_eq!(client.deletions().await.unwrap(), []);
    assert_eq!(
        (ids(&client).await.len(), send(&client, all()).await),
        (40, 1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_frees_the_ids_of_rows_that_left_only_a_dead_letter() {
    let (dir, hold) = (
        tempfile::tempdir().unwrap(),
        Hold::at("deletion::after_dead_letters"),
    );
    let flags = ["--flush-interval=1s", "--set=archive_attempts=1"];
    let fail = format!("lake::refused=return;{}", hold.setting().1);
    let server = Server::start_with(dir.path(), &flags, &[("FAILPOINTS", &fail)]).unwrap();
    let client = server.client().await;
    let given_up = async || {
        let all = client.dead_letters().await.unwrap();
        all.iter().map(|one| one.rows).sum::<u64>()
    };
    send(&client, events()).await;
    until("all rows are given up", async || {
        given_up().await == 40 && ids(&client).await.is_empty()
    })
    .await;
    let caller = client.clone();
    let deletion = tokio::spawn(async move { caller.delete(Deletion::Actor("ann")).await });
    let id = stored_job(&client).await;
    until("some are deleted", async || given_up().await == 20).await;
    client.cancel_deletion(&id).await.unwrap();
    deletion.await.unwrap().unwrap();
    assert_eq!(send(&client, events()).await, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_stages_nothing_for_a_moment_fails_no_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let fail = [("FAILPOINTS", "archive::lead_unconfirmed=2*return")];
    let server =
        Server::start_with(dir.path(), &["--shards=1", "--flush-interval=1h"], &fail).unwrap();
    let client = server.client().await;
    send(&client, events()).await;
    assert_eq!(
        removed(&client.delete(Deletion::Actor("ann")).await.unwrap()),
        20
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_flushes_do_not_starve_a_deletion() {
    let dir = tempfile::tempdir().unwrap();
    // Each flush takes more than two ticks, and the next one is due at once.
    let slow = [("FAILPOINTS", "archive::before_staged=sleep(2200)")];
    let server =
        Server::start_with(dir.path(), &["--shards=1", "--flush-interval=1s"], &slow).unwrap();
    let (client, is_done) = (server.client().await, AtomicBool::new(false));
    let flushes = async || {
        let snapshots = client.lake().snapshots().await.unwrap();
        snapshots
            .iter()
            .filter(|one| one.operation == "append")
            .count()
    };
    send(&client, events()).await;
    let ingest = async {
        let mut ticks = tokio::time::interval(std::time::Duration::from_millis(200));
        for n in (0..600).take_while(|_| !is_done.load(Ordering::Relaxed)) {
            ticks.tick().await;
            send(&client, [line(&format!("more{n}"), &json!({}))]).await;
        }
    };
    let deletion = async {
        until("ticks could pile up", async || flushes().await >= 3).await;
        let before = flushes().await;
        assert_eq!(
            removed(&client.delete(Deletion::Actor("ann")).await.unwrap()),
            20
        );
        is_done.store(true, Ordering::Relaxed);
        flushes().await - before
    };
    let ((), meanwhile) = tokio::join!(ingest, deletion);
    assert!(meanwhile <= 10, "{meanwhile} flushes");
}
