//! Other stores than S3, and catalogs that want signed requests or only Iceberg's own files.

use std::path::Path;

use watershed_test_support::assert_contains;
use watershed_test_support::proxy::{Fault, Proxy};
use watershed_test_support::servers::azurite::{ACCOUNT, Azurite};
use watershed_test_support::servers::seaweed::WRITER;
use watershed_test_support::servers::{BUCKET, RestCatalog, Seaweed, SignatureProxy};
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{number, until};

/// The settings of a node with a REST catalog, as variables.
struct Settings(Vec<(String, String)>);

impl Settings {
    fn new(catalog: &str, s3: &str) -> Self {
        let mut settings = Self(vec![("AWS_EC2_METADATA_DISABLED".into(), "true".into())]);
        settings.set(&[
            ("flush_interval", "1s"),
            ("archive_attempts", "2"),
            ("lake_catalog", "rest"),
            ("lake_uri", catalog),
            ("lake_s3_endpoint", s3),
            ("lake_s3_region", "us-east-1"),
            ("lake_s3_access_key_id", WRITER.0),
            ("lake_s3_secret_access_key", WRITER.1),
        ]);
        settings
    }

    fn set(&mut self, settings: &[(&str, &str)]) {
        for (name, value) in settings {
            let variable = format!("WATERSHED_{}", name.to_uppercase());
            self.0.push((variable, (*value).to_owned()));
        }
    }

    fn start(&self, dir: &Path, failpoints: &str) -> Option<Server> {
        let variables = self.0.iter().map(|(name, value)| (&**name, &**value));
        let variables = Vec::from_iter(variables.chain([("FAILPOINTS", failpoints)]));
        Server::start_with(dir, &[], &variables)
    }

    /// Returns the output of the command, and whether it succeeded.
    fn run(&self, arguments: &[&str], dir: &Path) -> (String, bool) {
        let output = std::process::Command::new(watershed_tests::binary())
            .args(arguments)
            .env("WATERSHED_DATA_DIR", dir)
            .env("WATERSHED_GRPC_ADDR", "127.0.0.1:0")
            .env("WATERSHED_HTTP_ADDR", "127.0.0.1:0")
            .envs(self.0.clone())
            .output()
            .expect("the binary runs");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        (text, output.status.success())
    }
}

fn cli(server: &Server, arguments: &[&str]) -> String {
    let (printed, output) = server.cli(arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    printed
}

async fn send(server: &Server, first: u64) {
    let exporter = Exporter::connect(&server.grpc).await;
    exporter.traces(spans(first, 10)).await.expect("taken");
}

async fn archived(server: &Server, rows: i64) {
    let (client, sql) = (server.client().await, "SELECT count(*) FROM events");
    let in_lake = format!("{sql} WHERE _tier != 'hot'");
    until("the rows are archived", async || {
        number(&client, &in_lake).await >= rows
    })
    .await;
    assert_eq!(number(&client, sql).await, rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn signed_requests_create_and_fill_a_table() {
    let (seaweed, dir) = (Seaweed::start(), tempfile::tempdir().expect("a folder"));
    let catalog = RestCatalog::start(&seaweed);
    let signer = [
        "s3tables",
        "eu-west-1",
        WRITER.0,
        WRITER.1,
        "a/session+token=",
    ];
    let proxy = SignatureProxy::start(catalog.address, signer);
    // SeaweedFS knows no session token that it has not issued.
    seaweed.create_bucket("open");
    let bucket = Proxy::start(seaweed.address, |_| Some(Fault::Anonymous)).await;
    let [uri, s3] = [proxy.address, bucket.address].map(|address| format!("http://{address}"));
    let mut settings = Settings::new(&uri, &s3);
    let location = "s3://open/rest";
    settings.set(&[
        ("lake_warehouse", "arn:aws:s3tables:eu-west-1:1:bucket/lake"),
        ("lake_location", &format!("{location}/")),
        ("lake_s3_session_token", signer[4]),
        ("lake_signing_name", signer[0]),
    ]);
    let (report, _) = settings.run(&["doctor"], dir.path());
    assert_contains(&report, "403");
    settings.set(&[("lake_signing_region", signer[1])]);
    let server = settings.start(dir.path(), "").expect("starts");
    send(&server, 0).await;
    archived(&server, 10).await;
    let files = cli(&server, &["lake", "files", "--json"]);
    assert_contains(&files, &format!("{location}/watershed/events/data/"));
}

/// Archives, compacts, restarts, deletes, and restores a backup from the same store.
async fn store_keeps_the_lake_and_a_backup(bucket: &str, variables: Vec<(String, String)>) {
    let dir = tempfile::tempdir().expect("a folder");
    let [data, restored] = ["data", "restored"].map(|name| dir.path().join(name));
    let with_lake = |prefix: &str| {
        let (mut settings, warehouse) = (Settings(variables.clone()), format!("{bucket}/{prefix}"));
        settings.set(&[("flush_interval", "1s"), ("lake_warehouse", &warehouse)]);
        settings
    };
    let (settings, backup) = (with_lake("first"), format!("{bucket}/backups"));
    let server = settings.start(&data, "").expect("starts");
    for batch in 0..3 {
        send(&server, batch * 10).await;
        archived(&server, 10 + batch.cast_signed() * 10).await;
    }
    let maintained = cli(&server, &["lake", "maintain"]);
    assert_contains(&maintained, "3 files removed\t1 added");
    let files = cli(&server, &["lake", "files"]);
    assert_contains(&files, &format!("{bucket}/first/"));
    let (printed, is_saved) = settings.run(&["backup", &backup, "--endpoint", &server.grpc], &data);
    assert!(is_saved, "{printed}");
    server.kill();

    let server = settings.start(&data, "").expect("starts");
    let distinct = "SELECT count(DISTINCT span_id) FROM events WHERE _tier != 'hot'";
    assert_eq!(number(&server.client().await, distinct).await, 30);
    cli(&server, &["lake", "delete", "--tenant", "default"]);
    archived(&server, 0).await;

    let settings = with_lake("second");
    let (printed, is_restored) = settings.run(&["restore", &backup], &restored);
    assert!(is_restored, "{printed}");
    archived(&settings.start(&restored, "").expect("starts"), 30).await;
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn table_bucket_of_seaweedfs_keeps_rows_its_owner_and_dead_letters() {
        let (seaweed, dir) = (
            Seaweed::with_warehouse(""),
            tempfile::tempdir().expect("a folder"),
        );
        seaweed.create_table_bucket("tables");
        let [data, stranger, backup] =
            ["data", "stranger", "backup"].map(|name| dir.path().join(name));
        let mut settings = Settings::new(
            &format!("http://{}", seaweed.catalog_address()),
            &seaweed.url(),
        );
        settings.set(&[
            ("lake_prefix", "tables"),
            ("lake_signing_name", "s3"),
            ("lake_own_tables", "acme"),
        ]);
        let server = settings
            .start(&data, "lake::refused=return")
            .expect("starts");
        let client = server.client().await;
        send(&server, 0).await;
        let given_up = async || client.dead_letters().await.expect("a list").len() == 1;
        until("the rows are given up", given_up).await;
        let backup = backup.to_str().expect("text");
        cli(&server, &["backup", backup]);
        server.kill();

        let (refusal, is_started) = settings.run(&["doctor"], &stranger);
        assert!(!is_started);
        assert_contains(&refusal, "belongs to another owner");

        let server = settings.start(&data, "").expect("starts");
        assert_contains(
            &cli(&server, &["lake", "maintain"]),
            "orphans\t0 snapshots\t0 files",
        );
        cli(&server, &["lake", "dead-letters", "replay"]);
        for batch in 1..3 {
            send(&server, batch * 10).await;
            archived(&server, 10 + batch.cast_signed() * 10).await;
        }
        assert_contains(
            &cli(&server, &["lake", "maintain"]),
            "3 files removed\t1 added",
        );
        archived(&server, 30).await;
        cli(&server, &["lake", "delete", "--tenant", "default"]);
        archived(&server, 0).await;

        // The dead letter moves to the usual location in an ordinary lake.
        let (ordinary, restored) = (Settings(Vec::new()), dir.path().join("restored"));
        let (printed, is_restored) = ordinary.run(&["restore", backup], &restored);
        assert!(is_restored, "{printed}");
        let server = ordinary.start(&restored, "").expect("starts");
        cli(&server, &["lake", "dead-letters", "replay"]);
        archived(&server, 10).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn azure_keeps_the_lake_and_a_backup() {
        let azurite = Azurite::start();
        let container = format!("abfss://{BUCKET}@{ACCOUNT}.dfs.core.windows.net");
        store_keeps_the_lake_and_a_backup(&container, azurite.variables()).await;
    }

    /// Google's client uses the XML API, which is that of S3 in all but authentication and conditions.
    #[tokio::test(flavor = "multi_thread")]
    async fn client_of_google_keeps_the_lake_and_a_backup() {
        let seaweed = Seaweed::start();
        seaweed.create_bucket("open");
        let proxy = Proxy::start(seaweed.address, |_| Some(Fault::Anonymous)).await;
        let account = serde_json::json!({
            "gcs_base_url": format!("http://{}", proxy.address),
            "disable_oauth": true,
            "client_email": "",
            "private_key": "",
            "private_key_id": "",
        });
        let variables = vec![
            ("GOOGLE_SERVICE_ACCOUNT_KEY".to_owned(), account.to_string()),
            ("GOOGLE_ALLOW_HTTP".to_owned(), "true".to_owned()),
        ];
        store_keeps_the_lake_and_a_backup("gs://open", variables).await;
    }
}
