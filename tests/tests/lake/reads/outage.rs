//! Queries while the bucket or the catalog fails: a complete result from the hot tier, or 503.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::sync::Semaphore;
use watershed_test_support::assert_contains;
use watershed_test_support::proxy::Fault;
use watershed_tests::cluster::Cluster;
use watershed_tests::curl::{self, Answer};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{texts, until};

use super::{Setting, TRIMS, archived, client, event, nodes, send, settings};
use crate::lake::world::World;

const UNCACHED: [Setting; 2] = [
    ("WATERSHED_LAKE_CACHE", "0"),
    ("WATERSHED_LAKE_DATA_CACHE", "0"),
];
const NO_RETRIES: Setting = ("WATERSHED_LAKE_S3_RETRIES", "0");

fn since(minutes: u32) -> String {
    format!(
        "SELECT id FROM events WHERE event_name = 'Click' AND timestamp > now() - INTERVAL '{minutes} minutes'"
    )
}

fn post(node: &Server, tenant: &str, path: &str, body: &Value) -> Answer {
    let headers = [
        "content-type: application/json",
        &format!("x-scope-orgid: {tenant}"),
    ];
    curl::post(
        &format!("{}{path}", node.http),
        &headers,
        body.to_string().as_bytes(),
    )
}

#[track_caller]
fn assert_unavailable(node: &Server, tenant: &str, sql: &str) {
    let response = post(
        node,
        tenant,
        "/v1/sql",
        &json!({ "sql": format!("{sql} ORDER BY 1") }),
    );
    assert_eq!(response.status, 503, "{sql}: {response:?}");
}

fn point(node: &Server, value: u8, minutes: i64) {
    let time = (chrono::Utc::now().timestamp() + minutes * 60) * 1_000_000_000;
    let points = json!([{ "timeUnixNano": time.to_string(), "asDouble": value }]);
    let metrics = json!([{ "name": "level", "gauge": { "dataPoints": points } }]);
    let body = json!({ "resourceMetrics": [{ "scopeMetrics": [{ "metrics": metrics }] }] });
    assert_eq!(post(node, "default", "/v1/metrics", &body).status, 200);
}

fn hangs() -> Fault {
    Fault::Held(Arc::new(Semaphore::new(0)))
}

async fn assert_recent(node: &Server, expected: &[&str]) {
    let client = node.client().await;
    for order in ["", "ORDER BY timestamp DESC LIMIT 10"] {
        let mut ids = texts(&client, &format!("{} {order}", since(30))).await;
        ids.sort();
        assert_eq!(ids, expected);
    }
    let url = format!(
        "{}/prometheus/api/v1/query?query=sum_over_time(level%5B30m%5D)",
        node.http
    );
    assert_contains(&curl::get(&url).body, r#","7"]"#);
    let sql = "SELECT count(*) AS clicks FROM events WHERE event_name = 'Click'";
    let panels =
        json!({ "since": "30m", "panels": [{ "display": "table", "query": { "sql": sql } }] });
    let panel: Value =
        serde_json::from_str(&post(node, "default", "/v1/panels", &panels).body).unwrap();
    assert_eq!(
        panel["data"]["rows"],
        json!([{ "clicks": expected.len() }]),
        "{panel}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn shards_that_were_left_are_asked_only_in_an_outage() {
    const CHECKS: &str = "watershed_query_shard_checks_total";
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let settings = settings(&world, &[UNCACHED[0], UNCACHED[1], NO_RETRIES]);
    let node = Server::start_with(dir.path(), &["--shards", "4"], &settings).unwrap();
    let acme = client(&node, "acme").await;
    acme.cluster().spread("acme", 4).await.unwrap();
    let old = Vec::from_iter((0..40).map(|id| event(&id.to_string(), -10)));
    send(&node, "acme", &old).await;
    acme.cluster().spread("acme", 1).await.unwrap();
    acme.delete_rows(Some("0")).await.unwrap();
    send(&node, "acme", &[event("new", 0)]).await;
    send(&node, "shop", &[event("other", 0)]).await;
    archived(&[&node], false).await;
    assert_eq!(texts(&acme, &since(30)).await.len(), 40);
    let checks = async || {
        let before = node.metric(CHECKS);
        assert_eq!(texts(&acme, &since(5)).await, ["new"]);
        node.metric(CHECKS) - before
    };
    // On a busy machine, a read of the bucket may take as long as in an outage.
    until("one shard is asked", async || checks().await == 1.0).await;
    world.s3.plan(|_| Some(Fault::Refused(503)));
    assert_eq!(checks().await, 4.0);
    assert_unavailable(&node, "acme", &since(30));
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_tier_shows_no_deleted_row() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let settings = settings(&world, &[UNCACHED[0], UNCACHED[1], NO_RETRIES]);
    let start = || Server::start_with(dir.path(), &[], &settings).unwrap();
    let mut node = start();
    send(&node, "acme", &[event("victim", -10), event("kept", -10)]).await;
    let acme = client(&node, "acme").await;
    acme.delete_rows(Some("victim")).await.unwrap();
    assert_eq!(
        texts(
            &acme,
            "SELECT person_id FROM events WHERE event_name = 'Click'"
        )
        .await,
        ["kept"]
    );
    send(&node, "acme", &[event("new", 0)]).await;
    archived(&[&node], false).await;
    world.s3.plan(|_| Some(Fault::Refused(503)));
    assert_eq!(
        texts(&acme, &since(5).replacen("id", "person_id", 1)).await,
        ["new"]
    );
    for restarts in [false, true] {
        if restarts {
            node.kill();
            node = start();
        }
        assert_unavailable(&node, "acme", &since(30));
        assert_eq!(
            texts(&client(&node, "acme").await, &since(5)).await,
            ["new"]
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_errors_are_unavailable_on_every_route() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let more = [&TRIMS[..], &UNCACHED, &[NO_RETRIES]].concat();
    let node = Server::start_with(dir.path(), &[], &settings(&world, &more)).unwrap();
    for tenant in ["default", "acme"] {
        send(&node, tenant, &[event("a", -1), event("b", -2)]).await;
    }
    point(&node, 1, -1);
    Exporter::connect(&node.grpc)
        .await
        .until_taken(spans(0, 3))
        .await;
    archived(&[&node], true).await;
    let traces = texts(&node.client().await, "SELECT max(trace_id) FROM events").await;
    let trace = format!("/v1/traces/{}", traces[0]);
    let requests = [
        (
            "/v1/sql",
            Some(json!({ "sql": "SELECT max(id || 'x') FROM events" })),
        ),
        (
            "/v1/sql",
            Some(json!({ "sql": "SELECT person_id FROM events WHERE actor_id = 'a' ORDER BY 1" })),
        ),
        (
            "/v1/analytics/track",
            Some(json!({ "event": "Click", "since": "1h", "by": "actor_id" })),
        ),
        ("/v1/search?q=Click&since=1h", None),
        ("/v1/fields?since=1h", None),
        ("/prometheus/api/v1/query?query=level", None),
        (&trace, None),
    ];
    for (path, body) in requests {
        // The bucket fails ever later in the query.
        for served in (0..).map(|step| step * (step + 1) / 2) {
            let mut count = 0;
            world.s3.plan(move |_| {
                count += 1;
                (count > served).then_some(Fault::Refused(503))
            });
            let response = match &body {
                Some(body) => post(&node, "default", path, body),
                None => curl::get(&format!("{}{path}", node.http)),
            };
            if response.status == 200 && served > 0 {
                break;
            }
            assert!(
                response.status == 503 && served < 100,
                "{path} after {served}: {response:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn query_that_waits_for_the_lake_gives_way() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let more = [
        &TRIMS[..],
        &UNCACHED,
        &[("WATERSHED_QUERY_CONCURRENCY", "1")],
    ]
    .concat();
    let node = Server::start_with(dir.path(), &[], &settings(&world, &more)).unwrap();
    send(&node, "default", &[event("old", -60)]).await;
    archived(&[&node], true).await;
    world
        .s3
        .plan(|request| (request.method == "GET" && request.path.contains(".parquet")).then(hangs));
    let client = node.client().await;
    let recent = async {
        until("the first query waits", async || {
            !world.s3.injected().is_empty()
        })
        .await;
        post(&node, "default", "/v1/sql", &json!({ "sql": since(5) }))
    };
    let all = since(90);
    let (waiting, recent) = tokio::join!(client.query(&all), recent);
    assert_eq!(recent.status, 200, "{recent:?}");
    assert_contains(&waiting.unwrap_err().to_string(), "the lake is unavailable");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn every_node_answers_what_its_hot_tier_covers() {
        let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
        // One of four nodes has no replica of the shard.
        let mut cluster = Cluster::start_with(dir.path(), 4, &settings(&world, &TRIMS));
        cluster.settled(0).await;
        send(cluster.node(0), "default", &[event("old", -60)]).await;
        send(cluster.node(0), "ahead", &[event("future", 60)]).await;
        point(cluster.node(0), 1, -60);
        archived(&nodes(&cluster), true).await;
        cluster.set_environment(&settings(&world, &UNCACHED));
        let restart = async |cluster: &mut Cluster| {
            (0..4).for_each(|place| cluster.kill(place));
            cluster.start_again();
            cluster.settled(0).await;
        };
        restart(&mut cluster).await;
        send(cluster.node(0), "default", &[event("archived", -1)]).await;
        send(cluster.node(0), "ahead", &[event("foreign", -1)]).await;
        point(cluster.node(0), 7, -1);
        archived(&nodes(&cluster), false).await;

        world
            .s3
            .plan(|request| request.path.contains(".parquet").then(hangs));
        send(cluster.node(0), "default", &[event("late", -20)]).await;
        for node in nodes(&cluster) {
            assert_recent(node, &["archived", "late"]).await;
        }

        world.s3.plan(|_| Some(Fault::Refused(503)));
        world.rest.plan(|_| Some(Fault::Refused(503)));
        restart(&mut cluster).await;
        for node in nodes(&cluster) {
            assert_recent(node, &["archived", "late"]).await;
            assert_unavailable(node, "default", &since(90));
            assert_unavailable(node, "ahead", &since(30));
        }
    }
}
