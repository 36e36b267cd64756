//! A node with a real REST catalog and S3 server, behind proxies that imitate other products.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{number, until};

use super::proxy::{Fault, ProxiedRequest, Proxy};
use super::world::World;

const COUNT: &str = "SELECT count(DISTINCT span_id) FROM events";
const PATIENT: (&str, &str) = ("WATERSHED_LAKE_REQUEST_TIMEOUT", "60s");

async fn send(node: &Server, batch: u64) {
    let exporter = Exporter::connect(&node.grpc).await;
    exporter
        .traces(spans(batch * 10, 10))
        .await
        .expect("acknowledged");
}

async fn archived(node: &Server, rows: i64) {
    let (client, sql) = (node.client().await, format!("{COUNT} WHERE _tier = 'lake'"));
    until("the backlog is empty", async || {
        client.status().await.expect("status").archive_backlog_bytes == 0
    })
    .await;
    until("the events are in the lake", async || {
        number(&client, &sql).await == rows
    })
    .await;
}

/// Records the requests that pass a proxy.
fn record(
    proxy: &Proxy,
    mut plan: impl FnMut(&ProxiedRequest) -> Option<Fault> + Send + 'static,
) -> Arc<Mutex<Vec<ProxiedRequest>>> {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&requests);
    proxy.plan(move |request| {
        log.lock().push(request.clone());
        plan(request)
    });
    requests
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_obeyed_and_commits_have_requirements() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    let (mut writes, mut throttled) = (0, None::<Instant>);
    let requests = record(&world.rest, move |request| {
        if request.method != "POST" {
            return None;
        }
        if throttled.is_some_and(|since| since.elapsed() < Duration::from_secs(2)) {
            return Some(Fault::Refused(429));
        }
        writes += 1;
        (writes % 20 == 0).then(|| {
            throttled = Some(Instant::now());
            Fault::Throttled(2)
        })
    });
    let own = ("WATERSHED_LAKE_OWN_TABLES", "default,a,b,c,d,e,f,g,h,i,j,k");
    let node = world.node(dir.path(), &[own, PATIENT]);
    send(&node, 0).await;
    archived(&node, 10).await;
    let faults: Vec<_> = world.rest.injected().into_keys().collect();
    assert_eq!(faults, ["throttled"], "no request came too early");
    let mut commits = 0;
    for request in requests
        .lock()
        .iter()
        .filter(|request| request.method == "POST")
    {
        let body: Value = serde_json::from_slice(&request.body).unwrap();
        assert!(!body.to_string().contains("commit.retry"));
        if body.get("updates").is_some() {
            let requirements = body["requirements"].to_string();
            assert!(requirements.contains("assert-table-uuid"), "{body}");
            assert!(requirements.contains("assert-ref-snapshot-id"), "{body}");
            commits += 1;
        }
    }
    assert!(commits > 24, "{commits}");
}

#[tokio::test(flavor = "multi_thread")]
async fn encoded_prefix_is_not_encoded_again() {
    let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
    world.rest.plan(|request| {
        Some(match request.path.strip_prefix("/v1/main%7Cwh/") {
            Some(rest) => Fault::Edited {
                path: format!("/v1/{rest}"),
                edit: |_| {},
            },
            None if request.path.starts_with("/v1/config") => Fault::Edited {
                path: request.path.clone(),
                edit: |config| config["defaults"]["prefix"] = json!("main%7Cwh"),
            },
            None => Fault::Refused(404),
        })
    });
    let node = world.node(dir.path(), &[PATIENT]);
    send(&node, 0).await;
    archived(&node, 10).await;
    let (printed, _) = node.cli(&["lake", "delete", "--tenant", "default"]);
    assert_eq!(number(&node.client().await, COUNT).await, 0, "{printed}");
}

fn keys(id: &str) -> Value {
    json!({"s3.access-key-id": id, "s3.secret-access-key": "test"})
}

/// Archives small files that are joined and then deleted. Returns the requests to the bucket.
async fn archive_with_vended_credentials(edit: fn(&mut Value)) -> Vec<ProxiedRequest> {
    let (world, dir) = (World::start().await, tempfile::tempdir().expect("a folder"));
    // A client without credentials turns to the instance metadata service: this mock.
    let metadata = Proxy::start(world.s3.address, |_| Some(Fault::Refused(404))).await;
    let endpoint = format!("http://{}", metadata.address);
    world.rest.plan(move |request| {
        let is_load = request.method == "GET" && request.path.contains("/tables/");
        is_load.then(|| Fault::Edited {
            path: request.path.clone(),
            edit,
        })
    });
    let requests = record(&world.s3, |_| None);
    let settings = [
        PATIENT,
        ("AWS_METADATA_ENDPOINT", endpoint.as_str()),
        ("WATERSHED_LAKE_VENDED_CREDENTIALS", "true"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", ""),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", ""),
        ("WATERSHED_FLUSH_INTERVAL", "1h"),
        ("WATERSHED_SHARDS", "4"),
        ("WATERSHED_HIGH_VOLUME_TENANTS", "default"),
    ];
    let node = world.node(dir.path(), &settings);
    let exporter = Exporter::connect(&node.grpc).await;
    exporter.traces(spans(0, 200)).await.expect("acknowledged");
    // A deletion archives all shards in one commit first.
    let (printed, output) = node.cli(&["lake", "delete", "--tenant", "other"]);
    assert!(output.status.success(), "{printed}");
    archived(&node, 200).await;
    assert_eq!(
        metadata.injected().len(),
        0,
        "the metadata service was contacted"
    );
    let requests = requests.lock().clone();
    let deletes = |request: &ProxiedRequest| {
        (request.method == "DELETE" || request.path.contains("?delete"))
            && (request.path.clone() + &String::from_utf8_lossy(&request.body)).contains(".parquet")
    };
    assert!(requests.iter().any(deletes), "joined files are deleted");
    requests
}

fn assert_signed_by(request: &ProxiedRequest, key: &str) {
    let header = request.authorization.as_deref().unwrap_or_default();
    assert!(
        header.contains(&format!("Credential={key}/")),
        "{}: {header}",
        request.path
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn vended_credentials_delete_joined_files() {
    for request in archive_with_vended_credentials(|table| table["config"] = keys("vended")).await {
        assert_signed_by(&request, "vended");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn storage_credentials_with_the_longest_prefix_win() {
    let requests = archive_with_vended_credentials(|table| {
        let location = table["metadata"]["location"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        table["config"] = keys("config");
        table["storage-credentials"] = json!([
            {"prefix": "s3://", "config": keys("any")},
            {"prefix": format!("{location}/metadata/"), "config": keys("metadata")},
            {"prefix": location, "config": keys("table")},
        ]);
    });
    for request in requests.await {
        let is_metadata = request.path.contains("/metadata/");
        assert_signed_by(&request, if is_metadata { "metadata" } else { "table" });
    }
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn node_starts_and_serves_while_the_catalog_hangs_or_is_down() {
        let (world, dir) = (World::start().await, tempfile::tempdir().unwrap());
        let gate = Arc::new(Semaphore::new(0));
        let held = Fault::Held(Arc::clone(&gate));
        world.rest.plan(move |_| Some(held.clone()));
        let node = world.node(dir.path(), &[PATIENT]);
        send(&node, 0).await;
        assert_eq!(number(&node.client().await, COUNT).await, 10);
        world.calm();
        gate.add_permits(100);
        archived(&node, 10).await;
        node.kill();

        world.rest.plan(|_| Some(Fault::CutBefore));
        let node = world.node(dir.path(), &[PATIENT]);
        send(&node, 1).await;
        let client = node.client().await;
        assert_eq!(number(&client, COUNT).await, 20, "no partial result");
        until("the status has the reason", async || {
            client
                .status()
                .await
                .unwrap()
                .archive_failing
                .contains("catalog")
        })
        .await;
        world.calm();
        archived(&node, 20).await;
    }
}
