//! Small requests whose work could be the product of two of their parts, beside another tenant's writes.

use std::io::{Cursor, Write as _};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};
use watershed_client::Client;
use watershed_schema::proto::{CreateKeyRequest, SourceMapFile, UploadSourceMapsRequest};
use watershed_test_support::assert_contains;
use watershed_test_support::node::Node;
use watershed_tests::{binary, curl, number, until};

use crate::limits::{JSON, memory, post};

const ADMIN: &str = "the-admin-key-of-a-test";
const AS_ADMIN: &str = "Authorization: Bearer the-admin-key-of-a-test";
const GZIP: &str = "Content-Encoding: gzip";
const ORIGIN: &str = "https://shop.example";
const CONNECTIONS: usize = 4;

/// Sends an input, and returns the status and the body of the response, or what psql prints.
type Input<'a> = Box<dyn Fn() -> String + Sync + 'a>;

fn http<'a>(node: &'a Node, path: String, headers: &[&str], body: Vec<u8>) -> Input<'a> {
    let headers = Vec::from_iter(headers.iter().map(ToString::to_string));
    Box::new(move || {
        let headers = Vec::from_iter(headers.iter().map(String::as_str));
        let response = post(node, &path, &headers, &body);
        format!("{} {}", response.status, response.body)
    })
}

/// Each request has its own public key, whose rate limit would refuse the next.
async fn envelope<'a>(node: &'a Node, admin: &Client, times: usize, item: String) -> Input<'a> {
    let (body, origin) = (
        curl::gzip(format!("{{}}\n{item}\n").as_bytes()),
        format!("Origin: {ORIGIN}"),
    );
    let (mut requests, next) = (Vec::new(), AtomicUsize::new(0));
    for _ in 0..times {
        let public = CreateKeyRequest {
            scopes: vec!["ingest".to_owned()],
            tenants: vec!["pages".to_owned()],
            origins: vec![ORIGIN.to_owned()],
            ..CreateKeyRequest::default()
        };
        let key = admin.keys().create(public).await.unwrap().secret;
        let path = format!("/api/1/envelope/?sentry_key={key}");
        requests.push(http(node, path, &[GZIP, &origin], body.clone()));
    }
    Box::new(move || requests[next.fetch_add(1, Ordering::Relaxed)]())
}

fn psql<'a>(node: &'a Node, sql: &'static str) -> Input<'a> {
    Box::new(move || {
        let url = format!("postgresql://user:{ADMIN}@{}/default", node.postgres());
        let mut psql = Command::new("/usr/lib/postgresql/15/bin/psql");
        let output = psql
            .env_clear()
            .args(["-XAt", &url, "-c", sql])
            .output()
            .unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    })
}

/// A release of 1 MB for 3 000 maps.
fn bundle(node: &Node) -> Input<'_> {
    let file = |at| {
        (
            format!("{at}"),
            json!({ "type": "source_map", "url": format!("~/{at}.js.map") }),
        )
    };
    let manifest = json!({ "release": "r".repeat(1_000_000), "files": Value::from_iter((0..3_000).map(file)) });
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    archive
        .start_file("manifest.json", zip::write::SimpleFileOptions::default())
        .unwrap();
    archive.write_all(manifest.to_string().as_bytes()).unwrap();
    let archive = archive.finish().unwrap().into_inner();
    let checksum = hex::encode(<sha1::Sha1 as sha1::Digest>::digest(&archive));
    let head = format!(
        "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{checksum}\"\r\n\r\n"
    );
    let form = [head.as_bytes(), &archive, b"\r\n--b--\r\n"].concat();
    let path = "/api/0/organizations/shop/chunk-upload/".to_owned();
    http(
        node,
        path,
        &[AS_ADMIN, "Content-Type: multipart/form-data; boundary=b"],
        form,
    )
}

/// 200 terms in rules, and 1 000 lines with a service name of 90 KB.
async fn lines<'a>(node: &'a Node, admin: &Client) -> Input<'a> {
    let rule = |at| {
        let terms = Vec::from_iter((0..10).map(|term| format!("ü*a*{at}*b*{term}")));
        json!({ "name": format!("r{at}"), "where": terms.join(" OR "), "drop": true })
    };
    let policy = json!({ "rules": Value::from_iter((0..20).map(rule)) });
    admin.policies().apply(&policy.to_string()).await.unwrap();
    let name = json!({ "key": "service.name", "value": { "stringValue": "üa".repeat(30_000) } });
    let records = vec![json!({ "body": { "stringValue": "line" } }); 1_000];
    let logs = json!({ "resourceLogs": [{ "resource": { "attributes": [name] }, "scopeLogs": [{ "logRecords": records }] }] });
    http(
        node,
        "/v1/logs".to_owned(),
        &[AS_ADMIN, JSON],
        logs.to_string().into_bytes(),
    )
}

/// Each input with a part of its response.
async fn inputs<'a>(
    node: &'a Node,
    admin: &Client,
    times: usize,
) -> Vec<(Input<'a>, &'static str)> {
    let tags = Value::from_iter((0..20_000).map(|at| (format!("t{at}"), "")));
    let transaction = json!({ "tags": tags, "spans": vec![json!({}); 60_000] }).to_string();
    let frames = vec![r#"{"":1}"#; 2_000_000].join(",");
    let event = format!(
        r#"{{"exception":{{"values":[{{"type":"E","stacktrace":{{"frames":[{frames}]}}}}]}}}}"#
    );
    let path = "SELECT (repeat('[', 1000000) || repeat(']', 1000000))::json #> string_to_array(repeat('0,', 500000), ',')";
    vec![
        (
            lines(node, admin).await,
            "ms of CPU time, the limit for its size",
        ),
        (
            envelope(
                node,
                admin,
                times,
                format!("{{\"type\":\"event\"}}\n{event}"),
            )
            .await,
            "200 ",
        ),
        (
            envelope(
                node,
                admin,
                times,
                format!("{{\"type\":\"transaction\"}}\n{transaction}"),
            )
            .await,
            "400 ",
        ),
        (bundle(node), "release: has 1000000 bytes, limit 512"),
        (
            psql(
                node,
                "SELECT regexp_like(repeat('a',1000), repeat('(a?)',7000))",
            ),
            "limit 33554432",
        ),
        (psql(node, path), "read more than 67108864 bytes"),
    ]
}

/// Four connections send each input so many times in all.
pub(crate) async fn send_beside_writes(times: usize) {
    let (dir, mut program) = (tempfile::tempdir().unwrap(), Command::new(binary()));
    program.env("WATERSHED_ADMIN_KEY", ADMIN);
    let settings = [
        "memory_budget=256MiB",
        "query_deadline=2m",
        "pg_addr=127.0.0.1:0",
    ];
    let flags = Vec::from_iter(settings.iter().flat_map(|setting| ["--set", setting]));
    let node = Node::start(program, &dir.path().join("data"), &flags).unwrap();
    let admin = Client::builder(&node.grpc)
        .key(ADMIN)
        .connect_lazy()
        .unwrap();
    let (inputs, next) = (inputs(&node, &admin, times).await, AtomicUsize::new(0));
    let send = || {
        while let Some((send, expected)) = inputs.get(next.fetch_add(1, Ordering::Relaxed) / times)
        {
            assert_contains(&send(), expected);
        }
    };
    let writes = std::thread::scope(|scope| {
        let (senders, mut writes) = ([(); CONNECTIONS].map(|()| scope.spawn(send)), 0);
        while !senders.iter().all(|sender| sender.is_finished()) {
            let headers = [AS_ADMIN, "X-Scope-OrgID: other"];
            let written = post(
                &node,
                "/v1/track",
                &headers,
                br#"{"userId":"u","event":"Clicked"}"#,
            );
            assert_eq!(written.status, 200, "{written:?}");
            assert_eq!(curl::get(&format!("{}/livez", node.http)).status, 200);
            writes += 1;
        }
        writes
    });
    // A node that answers only between the slow requests gets far fewer through.
    assert!(writes >= 10 * times, "{writes}");
    let other = admin.clone().with_tenant("other").unwrap();
    assert_eq!(
        number(&other, "SELECT count(*) FROM events").await,
        i64::try_from(writes).unwrap()
    );

    let files = vec![SourceMapFile::default(); 50_003];
    let upload = UploadSourceMapsRequest {
        files,
        ..Default::default()
    };
    let refusal = admin.source_maps().upload(upload).await.unwrap_err();
    assert_contains(&refusal.to_string(), "files: too many, limit 50000");
    let peak_mib = node.peak_memory_mib().unwrap();
    assert!(peak_mib < 512, "{peak_mib} MiB");
    until("the memory is returned", async || {
        memory(&node, "ingest") == 0
    })
    .await;
}

// The test blocks its thread, while its client must answer the pings of the node.
#[tokio::test(flavor = "multi_thread")]
async fn products_are_stored_or_refused_and_delay_no_other_tenant() {
    send_beside_writes(2).await;
}

/// The events of such a request are far larger than the memory that its size has reserved.
#[tokio::test]
async fn expanding_request_is_measured_against_the_budget() {
    let (_dir, node) = crate::limits::start(&["memory_budget=64MiB"]);
    let send = |records: usize| {
        let metrics = vec![json!({ "name": "LCP", "value": 1 }); records];
        let body = json!({ "note": "x".repeat(100_000), "metrics": metrics });
        post(&node, "/v1/vitals", &[], body.to_string().as_bytes())
    };
    let refused = send(600);
    assert_eq!(refused.status, 400);
    assert_contains(&refused.body, "needs more than 33554432 bytes of memory");
    assert_contains(&send(100).body, r#""accepted":100"#);
    until("the memory is returned", async || {
        memory(&node, "ingest") == 0
    })
    .await;
}
