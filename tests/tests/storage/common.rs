//! Helpers of the storage tests.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use watershed_client::ShardStatus;
pub(crate) use watershed_test_support::assert_contains;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{answered, curl, texts, until};

pub(crate) type Environment<'a> = [(&'a str, &'a str)];

pub(crate) const ADOPT: (&str, &str) = ("WATERSHED_ADOPT_LAKE", "true");
pub(crate) const NO_ARCHIVING: (&str, &str) = ("WATERSHED_FLUSH_INTERVAL", "1h");
pub(crate) const TRIM_AT_ONCE: [(&str, &str); 2] = [
    ("FAILPOINTS", "trim::without_dedupe_window=return"),
    ("WATERSHED_HOT_RETENTION", "1s"),
];
const DEFAULTS: [(&str, &str); 6] = [
    ("WATERSHED_DRAIN_TIMEOUT", "60s"),
    ("WATERSHED_SHARDS", "1"),
    ("WATERSHED_FLUSH_INTERVAL", "1s"),
    ("WATERSHED_GRPC_ADDR", "127.0.0.1:0"),
    ("WATERSHED_HTTP_ADDR", "127.0.0.1:0"),
    // No command may reach a node that the test did not start.
    ("WATERSHED_ENDPOINT", "http://127.0.0.1:0"),
];

/// A temporary folder.
pub(crate) struct Root(tempfile::TempDir);

impl Root {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }
}

pub(crate) fn start(data_dir: &str, environment: &Environment<'_>) -> Server {
    Server::start_with(Path::new(data_dir), &[], &[&DEFAULTS, environment].concat())
        .expect("the node starts")
}

/// Stops a node, which archives everything first.
pub(crate) fn stop(server: Server) {
    server.terminate();
    assert!(server.ended().success());
}

/// Runs a node until it has archived these spans.
pub(crate) async fn archive(data_dir: &str, environment: &Environment<'_>, numbers: Range<u64>) {
    let server = start(data_dir, environment);
    send(&server, numbers).await;
    await_minimum_version(&server).await;
    stop(server);
}

/// A new cluster records its minimum version soon after its start, which changes a file of its backups.
async fn await_minimum_version(server: &Server) {
    let client = server.client().await;
    answered(async || client.objects().list("dashboard").await).await;
}

/// Runs the command line, expects this exit code, and returns stdout followed by stderr.
#[track_caller]
pub(crate) fn watershed(code: i32, arguments: &[&str], environment: &Environment<'_>) -> String {
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", "60"])
        .arg(watershed_tests::binary())
        .args(arguments);
    let output = command
        .envs(DEFAULTS)
        .envs(environment.iter().copied())
        .output()
        .expect("the binary runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {text}");
    text
}

/// Takes a backup and returns its JSON result.
#[track_caller]
pub(crate) fn backup(server: &Server, arguments: &[&str], environment: &Environment<'_>) -> Value {
    let command = [&["backup", "--json", "--endpoint", &server.grpc], arguments].concat();
    json_of(&watershed(0, &command, environment))
}

/// The result of a command with `--json`, which warnings may follow.
pub(crate) fn json_of(output: &str) -> Value {
    serde_json::from_str(output.lines().next().unwrap_or_default()).expect("JSON")
}

/// Unpacks a `.tar.zst` beside this file.
pub(crate) fn unpack(name: &str, folder: &str) {
    let file = format!("{}/tests/storage/{name}", env!("CARGO_MANIFEST_DIR"));
    let archive = zstd::decode_all(std::fs::File::open(file).expect("the sample")).expect("zstd");
    let tar = format!("{folder}/sample.tar");
    std::fs::write(&tar, archive).expect("writes");
    run("tar", &["-xf", &tar, "-C", folder]);
}

/// Removes a SQLite file with its write-ahead log.
pub(crate) fn remove_database(file: &str) {
    run(
        "rm",
        &["-f", file, &format!("{file}-wal"), &format!("{file}-shm")],
    );
}

/// Runs `doctor` on a stopped node and checks that it changes no file.
#[track_caller]
pub(crate) fn doctor(code: i32, data_dir: &str, environment: &Environment<'_>) -> String {
    let before = contents(data_dir);
    let text = watershed(code, &["doctor", "--data-dir", data_dir], environment);
    assert_eq!(contents(data_dir), before, "doctor changes nothing");
    text
}

/// Checks that `doctor` and `serve` both refuse a folder for this reason.
#[track_caller]
pub(crate) fn assert_refused(data_dir: &str, environment: &Environment<'_>, reason: &str) {
    assert_contains(&doctor(1, data_dir, environment), reason);
    assert_contains(
        &watershed(1, &["serve", "--data-dir", data_dir], environment),
        reason,
    );
}

#[track_caller]
pub(crate) fn run(program: &str, arguments: &[&str]) {
    assert!(
        Command::new(program)
            .args(arguments)
            .status()
            .expect("it runs")
            .success(),
        "{program} {arguments:?}"
    );
}

pub(crate) async fn send(server: &Server, numbers: Range<u64>) {
    Exporter::connect(&server.grpc)
        .await
        .until_taken(spans(numbers.start, numbers.end - numbers.start))
        .await;
}

/// The numbers of a tenant's spans, each of which must be stored once.
pub(crate) async fn stored(server: &Server, tenant: &str) -> BTreeSet<u64> {
    let client = server.client().await.with_tenant(tenant).expect("a tenant");
    answered(async || client.query("SELECT count(*) FROM events").await).await;
    let ids = texts(&client, "SELECT span_id FROM events").await;
    let numbers: BTreeSet<u64> = ids
        .iter()
        .map(|id| u64::from_str_radix(id, 16).expect("hexadecimal") - 1)
        .collect();
    assert_eq!(numbers.len(), ids.len(), "each span is stored once");
    numbers
}

pub(crate) async fn assert_stored(server: &Server, numbers: impl Iterator<Item = u64>) {
    assert_eq!(stored(server, "default").await, numbers.collect());
}

pub(crate) async fn shards(server: &Server) -> Vec<ShardStatus> {
    let client = server.client().await;
    answered(async || client.status().await).await.shards
}

pub(crate) async fn until_archived(server: &Server) {
    until("everything is archived", async || {
        shards(server)
            .await
            .iter()
            .all(|shard| shard.archived_seq == shard.tail_seq)
    })
    .await;
}

pub(crate) async fn until_trimmed(server: &Server) {
    until("everything is trimmed", async || {
        shards(server)
            .await
            .iter()
            .all(|shard| shard.trimmed_seq == shard.tail_seq)
    })
    .await;
}

pub(crate) async fn until_readyz(server: &Server, wanted: &str) {
    until(wanted, async || {
        curl::get(&format!("{}/readyz", server.http))
            .body
            .contains(wanted)
    })
    .await;
}

/// All files and folders below a folder.
pub(crate) fn walk(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let entries = folder.as_ref().read_dir().into_iter().flatten().flatten();
    entries
        .flat_map(|entry| walk(entry.path()).into_iter().chain([entry.path()]))
        .collect()
}

pub(crate) fn parquet_files(folder: &str) -> BTreeSet<PathBuf> {
    walk(folder)
        .into_iter()
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "parquet")
        })
        .collect()
}

/// A hash of every file below a folder, except for the large and empty reserve.
pub(crate) fn contents(folder: &str) -> BTreeMap<PathBuf, u64> {
    let hashed = |path: PathBuf| {
        let mut hasher = DefaultHasher::new();
        std::fs::read(&path).ok().hash(&mut hasher);
        (path, hasher.finish())
    };
    walk(folder)
        .into_iter()
        .filter(|path| !path.ends_with("reserve"))
        .map(hashed)
        .collect()
}

/// Checks that only the owner has access to a folder and everything in it.
pub(crate) fn assert_private(folder: &str) {
    use std::os::unix::fs::PermissionsExt as _;
    for path in walk(folder).into_iter().chain([folder.into()]) {
        let mode = path.metadata().expect("it exists").permissions().mode();
        assert_eq!(mode & 0o077, 0, "{}: {mode:o}", path.display());
    }
}
