//! Keys on three nodes: creation, revocation under load, restarts and lag.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tonic::Code;
use watershed_client::Client;
use watershed_tests::cluster::Cluster;
use watershed_tests::{answered, until};

use crate::access::common::{
    ADMIN, TRACK, WITH_ADMIN, client, code, create, http, id, rights, send, status,
};

/// The first result that is not a request to retry.
pub(crate) async fn decided(client: &Client) -> Code {
    let mut code = Code::Unavailable;
    until("a decision", async || {
        code = send(client).await;
        code != Code::Unavailable
    })
    .await;
    code
}

pub(crate) async fn settled(admin: &Client) {
    until("every group has three voters", async || {
        admin.cluster().describe().await.is_ok_and(|cluster| {
            cluster.next_step.is_empty() && cluster.replicas.iter().all(|one| one.voters.len() == 3)
        })
    })
    .await;
}

async fn start(dir: &tempfile::TempDir) -> (Cluster, Client) {
    let cluster = Cluster::start_with(dir.path(), 3, &[WITH_ADMIN, ("WATERSHED_SHARDS", "1")]);
    let admin = client(cluster.node(0), ADMIN);
    settled(&admin).await;
    (cluster, admin)
}

#[tokio::test]
async fn key_works_on_all_nodes_until_a_second_after_its_revocation() {
    let dir = tempfile::tempdir().unwrap();
    let (mut cluster, admin) = start(&dir).await;
    let key = create(&client(cluster.node(1), ADMIN), rights("ingest", "acme")).await;
    let clients = [0, 1, 2].map(|place| client(cluster.node(place), &key));
    assert_eq!(join_all(clients.iter().map(decided)).await, [Code::Ok; 3]);
    let (accepted, revoked_at) = (Cell::new(0), Cell::new(None::<Instant>));
    let load = async |client: &Client| loop {
        let is_late = revoked_at
            .get()
            .is_some_and(|at| at.elapsed() > Duration::from_secs(1));
        match decided(client).await {
            Code::Ok if !is_late => accepted.set(accepted.get() + 1),
            code => return code,
        }
    };
    let revoke = async {
        until("there is load", async || accepted.get() > 100).await;
        answered(async || admin.keys().revoke(id(&key)).await).await;
        revoked_at.set(Some(Instant::now()));
    };
    let (codes, ()) = tokio::join!(join_all(clients.iter().chain(&clients).map(load)), revoke);
    assert_eq!(codes, [Code::Unauthenticated; 6]);

    cluster.kill(0);
    let admin = client(cluster.node(1), ADMIN);
    let missed = create(&admin, rights("ingest", "acme")).await;
    cluster.start_again();
    assert_eq!(decided(&client(cluster.node(0), &missed)).await, Code::Ok);
    assert_eq!(
        decided(&client(cluster.node(0), &key)).await,
        Code::Unauthenticated
    );
    until("another node knows the last use", async || {
        let keys = answered(async || admin.keys().list().await).await;
        keys.iter()
            .any(|key| key.id == id(&missed) && key.last_used_at_ms > 0)
    })
    .await;
}

#[tokio::test]
async fn lagging_node_neither_refuses_a_new_key_nor_accepts_a_revoked_one() {
    let dir = tempfile::tempdir().unwrap();
    let (mut cluster, admin) = start(&dir).await;
    let old = create(&admin, rights("ingest,query", "acme")).await;
    assert_eq!(decided(&client(cluster.node(2), &old)).await, Code::Ok);
    cluster.node(2).signal("-STOP");
    until("the others give up the connection", async || {
        let nodes = answered(async || admin.cluster().describe().await)
            .await
            .nodes;
        nodes
            .iter()
            .any(|node| node.address == cluster.addresses()[2] && !node.reachable)
    })
    .await;
    let new = create(&admin, rights("ingest,query", "acme")).await;
    answered(async || admin.keys().revoke(id(&old)).await).await;
    cluster.kill(0);
    cluster.kill(1);
    cluster.node(2).signal("-CONT");

    // The status needs no quorum, so only access control can refuse it.
    let lagging = cluster.node(2);
    let check = async |key: &str| code(client(lagging, key).status().await);
    let track = http()
        .post(format!("{}/v1/track", lagging.http))
        .bearer_auth(&new)
        .body(TRACK);
    assert_eq!(
        tokio::join!(check(ADMIN), check(&new), check(&old), status(track)),
        (Code::Ok, Code::Unavailable, Code::Unavailable, 503)
    );
    cluster.start_again();
    assert_eq!(decided(&client(cluster.node(2), &new)).await, Code::Ok);
    assert_eq!(
        decided(&client(cluster.node(2), &old)).await,
        Code::Unauthenticated
    );
}
