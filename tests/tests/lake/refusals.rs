//! Catalogs and buckets that refuse or throttle requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use watershed_lake::integrity::S3_TABLES_WARNING;
use watershed_lake::storage::{Files, S3};
use watershed_test_support::assert_contains;
use watershed_test_support::proxy::{Fault, ProxiedRequest, Proxy};
use watershed_test_support::r2::catalog_error;
use watershed_test_support::servers::{BUCKET, RestCatalog, Seaweed, s3_at};
use watershed_tests::server::Server;
use watershed_tests::{curl, number, until};

use crate::lake::r2::{COUNT, archived, doctor, send};
use crate::lake::world::World;

const PATIENT: (&str, &str) = ("WATERSHED_LAKE_REQUEST_TIMEOUT", "30s");

fn posts(request: &ProxiedRequest, text: &str) -> bool {
    request.method == "POST" && String::from_utf8_lossy(&request.body).contains(text)
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_writes_have_the_catalogs_reason_and_pause_no_read() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let quota = catalog_error(409, "QuotaExceeded", "too many tables");
    world
        .rest
        .plan(move |request| posts(request, "stage-create").then(|| quota.clone()));
    let node = world.node(dir.path(), &[PATIENT]);
    send(&node, 0).await;
    let ready = format!("{}/readyz", node.http);
    until("the reason is reported", async || {
        curl::get(&ready)
            .body
            .contains("QuotaExceeded: too many tables")
    })
    .await;

    // A lost race is no refusal, and a refused hint does not take the others with it.
    let mut race = Some(catalog_error(400, "ConcurrentUpdateError", "lost"));
    world.rest.plan(move |request| {
        if posts(request, "add-sort-order") {
            return Some(catalog_error(400, "BadRequestException", "no orders"));
        }
        race.take_if(|_| posts(request, "write.metadata.metrics"))
    });
    archived(&node, 10).await;
    assert_eq!(node.log().matches("refuses a hint").count(), 1);
    let table = format!(
        "http://{}/v1/namespaces/watershed/tables/events",
        world.rest.address
    );
    assert_contains(&curl::get(&table).body, "write.metadata.metrics.default");

    let limit = catalog_error(429, "TooManyRequestsException", "slow down");
    world
        .rest
        .plan(move |request| (request.method == "POST").then(|| limit.clone()));
    send(&node, 10).await;
    let throttled = || world.rest.injected().get("refused with 429").copied();
    until("a commit is throttled", async || throttled().is_some()).await;
    assert_eq!(number(&node.client().await, COUNT).await, 20);
    let (_, listed) = node.cli(&["lake", "snapshots"]);
    assert!(listed.status.success(), "{listed:?}");
    assert_eq!(throttled(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn bucket_is_retried_until_the_timeout_and_a_throttled_write_pauses_no_read() {
    let (seaweed, path) = (Seaweed::start(), format!("s3://{BUCKET}/file"));
    let proxy = Proxy::start(seaweed.address, |_| Some(Fault::Refused(503))).await;
    let io = |seconds| {
        Files::new(S3 {
            retry_timeout: Duration::from_secs(seconds),
            ..s3_at(proxy.address)
        })
        .io()
    };
    let (brief, started) = (io(8), Instant::now());
    let requests = (0..20).map(async |_| {
        let error = brief.exists(&path).await.unwrap_err();
        assert!(started.elapsed() >= Duration::from_secs(8), "{error}");
    });
    futures::future::join_all(requests).await;
    let attempts = proxy.injected()["refused with 503"];
    assert!(attempts < 20 * 16, "the pauses do not grow: {attempts}");

    proxy.plan(|request| (request.method == "PUT").then_some(Fault::Throttled(120)));
    let patient = io(120);
    let file = patient.new_output(&path).unwrap();
    let reads = async {
        until("the write is throttled", async || {
            proxy.injected().contains_key("throttled")
        })
        .await;
        for _ in 0..3 {
            assert!(!patient.exists(&path).await.unwrap());
        }
    };
    tokio::select! {
        result = file.write("x".into()) => panic!("{result:?}"),
        result = tokio::time::timeout(Duration::from_secs(60), reads) => result.unwrap(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_uploads_are_encrypted_and_logged_in_summary() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let uploads = Arc::new(Mutex::new(Vec::new()));
    let (seen, mut attempts) = (Arc::clone(&uploads), BTreeMap::<String, u32>::new());
    world.s3.plan(move |request| {
        let mut seen = (request.method == "PUT").then(|| seen.lock())?;
        seen.push(request.headers.get("x-amz-server-side-encryption").cloned());
        let attempt = attempts.entry(request.path.clone()).or_default();
        *attempt += 1;
        (*attempt % 3 != 0).then_some(Fault::Refused(503))
    });
    let started = Instant::now();
    let node = world.node(
        dir.path(),
        &[PATIENT, ("AWS_SERVER_SIDE_ENCRYPTION", "AES256")],
    );
    send(&node, 0).await;
    archived(&node, 10).await;
    let headers = BTreeSet::from_iter(uploads.lock().clone());
    assert_eq!(headers, [Some("AES256".to_owned())].into());
    let lines = node.log().matches("503 Service Unavailable").count() as u64;
    assert!(
        (1..=1 + started.elapsed().as_secs() / 30).contains(&lines),
        "{lines}"
    );
}

/// No deletes (`S3TablesCatalog.java` in awslabs/s3-tables-catalog), no listing (trinodb/trino#25481) and
/// no second write of a key (StarRocks/starrocks#75824). The response for the first data file is lost.
fn table_bucket() -> impl FnMut(&ProxiedRequest) -> Option<Fault> {
    let (mut keys, mut lost) = (BTreeSet::new(), Some(Fault::Applied(500)));
    move |ProxiedRequest { method, path, .. }| match method.as_str() {
        _ if method == "DELETE" || path.contains("?delete") => Some(Fault::Refused(403)),
        "GET" if path.contains("list-type") => Some(Fault::Refused(405)),
        "PUT" if !keys.insert(path.clone()) => Some(Fault::Refused(412)),
        "PUT" => lost.take_if(|_| path.ends_with(".parquet")),
        _ => None,
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn s3_tables_is_archived_to_and_adopted_with_a_warning() {
        let seaweed = Seaweed::with_warehouse("s3://events--table-s3/rest");
        seaweed.create_bucket("events--table-s3");
        let catalog = RestCatalog::start(&seaweed);
        let proxy = Proxy::start(seaweed.address, table_bucket()).await;
        let [uri, endpoint] = [catalog.address, proxy.address].map(|at| format!("http://{at}"));
        let variables = [
            ("WATERSHED_FLUSH_INTERVAL", "1s"),
            ("WATERSHED_LAKE_CATALOG", "rest"),
            ("WATERSHED_LAKE_URI", &uri),
            ("WATERSHED_LAKE_S3_ENDPOINT", &endpoint),
            ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", "test"),
            ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", "test"),
        ];
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let node = Server::start_with(first.path(), &[], &variables).unwrap();
        send(&node, 0).await;
        archived(&node, 10).await;
        assert!(proxy.injected().contains_key("refused with 412"));
        assert_contains(&node.log(), S3_TABLES_WARNING);
        node.kill();
        assert_contains(&doctor(first.path(), &variables, 0), S3_TABLES_WARNING);

        let node =
            Server::start_with(second.path(), &["--set", "adopt_lake=true"], &variables).unwrap();
        assert_contains(
            &doctor(first.path(), &variables, 1),
            "belongs to another owner",
        );
        send(&node, 10).await;
        archived(&node, 20).await;
        let ready = format!("{}/readyz", node.http);
        until("the warning is reported", async || {
            curl::get(&ready).body.contains(S3_TABLES_WARNING)
        })
        .await;
    }
}
