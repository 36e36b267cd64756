//! PyIceberg, DuckDB and ClickHouse attach to a node's Iceberg REST API.

use std::process::Command;

use serde_json::{Value, json};
use watershed_client::{Client, CreateKeyRequest};
use watershed_test_support::assert_contains;
use watershed_test_support::servers::seaweed::{READER, Seaweed, WRITER};
use watershed_tests::server::Server;
use watershed_tests::{needs, number, texts, until};

const ADMIN: &str = "the-admin-key-of-a-test";
const ENGINES: [&str; 3] = ["pyiceberg", "duckdb", "clickhouse"];
const IDS: &str = "SELECT span_id FROM events ORDER BY 1";

struct Readers {
    url: String,
    s3: Value,
}

impl Readers {
    /// The ids that the engine printed, or its error.
    fn read(&self, engine: &str, key: &str, table: &str) -> Result<Vec<String>, String> {
        let output = Command::new(needs::foreign("readers/bin/python"))
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/foreign/read_rest.py"))
            .args([engine, &self.url, key, &self.s3.to_string(), table])
            .output()
            .expect("run `cargo xtask prepare`");
        serde_json::from_slice(&output.stdout)
            .map_err(|error| format!("{error}: {}", String::from_utf8_lossy(&output.stderr)))
    }

    async fn agree(&self, key: &str, table: &str, ours: &Client, rows: usize) {
        let ids = texts(ours, IDS).await;
        assert_eq!(ids.len(), rows);
        for engine in ENGINES {
            assert_eq!(self.read(engine, key, table), Ok(ids.clone()), "{engine}");
        }
    }
}

/// Archives one span of a user.
async fn archive(client: &Client, span: u64, user: &str) {
    let user = json!({ "key": "user.id", "value": { "stringValue": user } });
    let span = json!({
        "traceId": format!("{span:032x}"), "spanId": format!("{span:016x}"), "name": "GET",
        "startTimeUnixNano": "1760000000000000000", "endTimeUnixNano": "1760000001000000000",
        "attributes": [user],
    });
    let body = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": [span] }] }] });
    let sent = client.send("/v1/traces", body.to_string().into()).await;
    sent.expect("taken").check().expect("accepted");
    let hot = "SELECT count(*) FROM events WHERE _tier = 'hot'";
    until("it is archived", async || number(client, hot).await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn attached_engines_read_the_rows_of_our_sql() {
    let (seaweed, dir) = (Seaweed::start(), tempfile::tempdir().expect("a folder"));
    let endpoint = seaweed.url();
    let environment = [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("WATERSHED_ADMIN_KEY", ADMIN),
        ("WATERSHED_FLUSH_INTERVAL", "1s"),
        ("WATERSHED_LAKE_OWN_TABLES", "acme,globex"),
        ("WATERSHED_LAKE_WAREHOUSE", "s3://lake/watershed"),
        ("WATERSHED_LAKE_S3_ENDPOINT", &endpoint),
        ("WATERSHED_LAKE_S3_REGION", "us-east-1"),
        ("WATERSHED_LAKE_S3_ACCESS_KEY_ID", WRITER.0),
        ("WATERSHED_LAKE_S3_SECRET_ACCESS_KEY", WRITER.1),
    ];
    let server = Server::start_with(dir.path(), &[], &environment).expect("starts");
    let admin = Client::builder(&server.grpc).key(ADMIN).connect_lazy();
    let admin = admin.expect("valid settings");
    let [shared, acme] =
        ["default", "acme"].map(|name| admin.clone().with_tenant(name).expect("a name"));
    let key = async |tenants: &str| {
        let request = CreateKeyRequest {
            scopes: vec!["query".to_owned()],
            tenants: vec![tenants.to_owned()],
            ..CreateKeyRequest::default()
        };
        admin.keys().create(request).await.expect("a key").secret
    };
    let (for_all, for_acme) = (key("*").await, key("acme").await);
    let mut readers = Readers {
        url: format!("{}/iceberg", server.http),
        s3: json!({
            "endpoint": endpoint, "region": "us-east-1",
            "access_key_id": READER.0, "secret_access_key": READER.1,
        }),
    };

    archive(&acme, 9, "ann").await;
    for (span, user) in [(1, "ann"), (2, "bob"), (3, "ann")] {
        archive(&shared, span, user).await;
    }
    readers.agree(&for_all, "events", &shared, 3).await;
    readers.agree(&for_acme, "events_acme", &acme, 1).await;
    let cli = |arguments: &[&str]| {
        let file = dir.path().join("key");
        std::fs::write(&file, ADMIN).expect("a file");
        let (printed, output) =
            server.cli(&[arguments, &["--key-file", &file.to_string_lossy()]].concat());
        assert!(output.status.success(), "{output:?}");
        printed
    };
    assert_contains(&cli(&["lake", "maintain"]), "3 files removed\t1 added");
    readers.agree(&for_all, "events", &shared, 3).await;
    cli(&["lake", "delete", "--tenant", "default", "--actor", "bob"]);
    readers.agree(&for_all, "events", &shared, 2).await;

    for (engine, table) in ENGINES.iter().zip(["events_globex", "events", "events"]) {
        let error = readers.read(engine, &for_acme, table).expect_err(engine);
        let says = |part| error.contains(part);
        assert!(
            ["NoSuchTableError", "does not exist", "UNKNOWN_TABLE"]
                .into_iter()
                .any(says),
            "{error}"
        );
    }
    for path in [
        "config",
        "namespaces/watershed",
        "namespaces/watershed/tables/events",
    ] {
        let request = reqwest::Client::new().get(format!("{}/v1/{path}", readers.url));
        let request = request.header("x-iceberg-access-delegation", "vended-credentials");
        let response = request.bearer_auth(ADMIN).send().await.expect("a response");
        let response = response.error_for_status().expect("a success");
        let text = format!("{response:?}") + &response.text().await.expect("text");
        assert!(!text.contains(WRITER.1), "{text}");
    }
    readers.s3["secret_access_key"] = json!("wrong");
    let error = readers
        .read("duckdb", &for_all, "events")
        .expect_err("refused");
    assert_contains(&error, "403");
}
