//! Deletes, cuts and changes each kind of file that a node and its lake hold.
//!
//! The kinds come from a walk over the folder of a node that has used its features, so a new one
//! needs no edit here. The result must be the right answer, or a report that names the file. The
//! test follows the advice in that report, and the node must then work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::process::Command;

use arrow::array::AsArray as _;
use futures::FutureExt as _;
use watershed_test_support::node::Node;
use watershed_tests::otlp::{Exporter, spans};
use watershed_tests::server::Server;
use watershed_tests::{binary, curl, needs, number, until};

use crate::storage::common::*;

const TENANTS: [&str; 2] = ["default", "acme"];
const SETTINGS: [(&str, &str); 4] = [
    ("WATERSHED_SHARDS", "2"),
    ("WATERSHED_LAKE_OWN_TABLES", "acme"),
    ("WATERSHED_HIGH_VOLUME_TENANTS", "default"),
    ("WATERSHED_DISK_RESERVE", "1MiB"),
];
const ERASED: u64 = 7;
const SENT: u64 = 100;
/// Advice may lead to further advice.
const STEPS_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Delete,
    Cut,
    Change,
}

/// The data folder of a killed node, and a copy of it.
struct Sample {
    root: Root,
    data: String,
}

impl Sample {
    async fn new() -> Self {
        let root = Root::new();
        let data = root.path("data");
        let server = start(&data, &SETTINGS);
        let cli = |arguments: &[&str]| {
            watershed(0, &[arguments, &["--endpoint", &server.grpc]].concat(), &[]);
        };
        let send = async |server: &Server, first| {
            for tenant in TENANTS {
                let exporter = Exporter::connect(&server.grpc).await.with_tenant(tenant);
                exporter.until_taken(spans(first, 20)).await;
            }
        };
        let map = r#"{"version":3,"sources":["a.ts"],"sourcesContent":["x"],"names":[],"mappings":"AAAA"}"#;
        fs::create_dir(root.path("dist")).expect("a folder");
        fs::write(root.path("dist/a.js.map"), map).expect("writes");
        for first in [0, 20, 40, 60] {
            send(&server, first).await;
            until_archived(&server).await;
            if first == 20 {
                let search = format!("attributes.n:{ERASED}");
                for tenant in TENANTS {
                    cli(&[
                        "lake",
                        "delete",
                        "--tenant",
                        tenant,
                        "--yes",
                        "--since=2025-01-01T00:00:00Z",
                        "--search",
                        &search,
                    ]);
                }
                let upload = [
                    "sourcemaps",
                    "upload",
                    &root.path("dist"),
                    "--service",
                    "shop",
                ];
                cli(&[&upload[..], &["--release", "1"]].concat());
            }
        }
        stop(server);
        let server = start(&data, &[&SETTINGS[..], &[NO_ARCHIVING]].concat());
        send(&server, 80).await;
        // It fills the caches on disk.
        let client = server.client().await;
        number(
            &client,
            "SELECT count(*) FROM events WHERE trace_id = '00000000000000000000000000000101'",
        )
        .await;
        server.kill();
        run("cp", &["-a", &data, &root.path("intact")]);
        Self { root, data }
    }

    /// The files of each kind, oldest first. A kind is a path without its numbers and ids.
    fn kinds(&self) -> Vec<Vec<PathBuf>> {
        let mut files = Vec::from_iter(walk(&self.data).into_iter().filter(|path| path.is_file()));
        files.sort_by_key(|file| {
            file.metadata()
                .and_then(|it| it.modified())
                .expect("a time")
        });
        let mut kinds = BTreeMap::<_, Vec<_>>::new();
        for file in files {
            let name = file
                .strip_prefix(&self.data)
                .expect("inside")
                .to_string_lossy();
            let parts = name.split(['/', '-', '.', '=']);
            let is_id = |part: &str| part.bytes().all(|it| it.is_ascii_hexdigit()) && part != "db";
            let kind = Vec::from_iter(parts.filter(|part| !is_id(part)).map(str::to_owned));
            kinds.entry(kind).or_default().push(file.clone());
        }
        assert!(kinds.len() >= 20, "{kinds:#?}");
        kinds.into_values().collect()
    }

    /// Goes on after a failed case, so that one run shows all of them.
    async fn check_all(&self, cases: Vec<(PathBuf, Fault)>) {
        let mut failed = Vec::new();
        for (file, fault) in cases {
            let case = AssertUnwindSafe(Box::pin(self.check(&file, fault)));
            failed.extend(case.catch_unwind().await.err().map(|_| (fault, file)));
        }
        assert!(failed.is_empty(), "{failed:#?}");
    }

    async fn check(&self, file: &Path, fault: Fault) {
        // The folder itself stays, so that it is not taken for a copy.
        run("find", &[&self.data, "-mindepth", "1", "-delete"]);
        run("cp", &["-a", &self.root.path("intact/."), &self.data]);
        let mut bytes = fs::read(file).expect("reads");
        let middle = bytes.len() / 2;
        match fault {
            Fault::Delete => fs::remove_file(file).expect("removes"),
            _ if bytes.is_empty() => return,
            Fault::Cut => fs::write(file, &bytes[..middle]).expect("writes"),
            Fault::Change => {
                bytes[middle] ^= 1;
                fs::write(file, bytes).expect("writes");
            }
        }
        println!("{fault:?} {}", file.display());
        let name = file.file_name().expect("a name").to_string_lossy();
        let mut case = Case {
            data: &self.data,
            file,
            // SQLite's two files are one database.
            name: name.trim_end_matches("-wal").trim_end_matches("-shm"),
            is_reported: false,
        };
        let mut flags = Vec::new();
        for _ in 0..=STEPS_MAX {
            let Err(report) = Box::pin(case.attempt(&flags)).await else {
                return;
            };
            println!("{report}");
            flags = case.follow(&report);
        }
        panic!("the advice does not help");
    }
}

struct Case<'a> {
    data: &'a str,
    file: &'a Path,
    name: &'a str,
    is_reported: bool,
}

impl Case<'_> {
    /// Uses a node, and returns the first report of a problem.
    async fn attempt(&mut self, flags: &[String]) -> Result<(), String> {
        let mut program = Command::new(binary());
        program.envs(SETTINGS).env("WATERSHED_FLUSH_INTERVAL", "1s");
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        let node = Node::start(program, Path::new(self.data), &flags);
        let node = node.map_err(|error| error.to_string())?;
        let client = watershed_client::Client::connect(&node.grpc)
            .await
            .expect("connects");
        let readiness = || curl::get(&format!("{}/readyz", node.http)).body;
        let mut answers = Vec::new();
        for tenant in TENANTS {
            let client = client.clone().with_tenant(tenant).expect("a tenant");
            let rows = client.query("SELECT span_id, * EXCEPT (span_id) FROM events WHERE service_name IS DISTINCT FROM 'shop-http'").await;
            answers.push(rows.map_err(|error| error.to_string())?);
        }
        self.is_reported |= (node.log() + &readiness()).contains(self.name);
        answers.iter().for_each(|rows| self.check_answer(rows));

        let count =
            "SELECT count(*) FROM events WHERE service_name = 'shop-http' AND event_type = 'trace'";
        let before = number(&client, count).await;
        let script = format!("{}/foreign/send_otlp.py", env!("CARGO_MANIFEST_DIR"));
        let mut python = Command::new(needs::foreign("python/bin/python"));
        let sent = python.args([&script, "http", &node.http, "3"]).output();
        assert!(sent.expect("run `cargo xtask prepare`").status.success());
        let mut failure = None;
        until("archiving ends or fails", async || {
            let status = client.status().await.ok();
            let cause = status.as_ref().map(|it| it.archive_failing.clone());
            failure = cause.filter(|cause| cause.contains(self.name));
            failure.is_some()
                || status
                    .is_some_and(|all| all.shards.iter().all(|it| it.archived_seq == it.tail_seq))
        })
        .await;
        failure.map_or(Ok(()), Err)?;
        assert_eq!(number(&client, count).await, before + 6);
        for command in [&["lake", "maintain"][..], &["sourcemaps", "list"]] {
            self.run(&[command, &["--endpoint", &node.grpc]].concat())?;
        }
        drop(node);
        self.run(&["doctor", "--data-dir", self.data])
    }

    fn run(&self, arguments: &[&str]) -> Result<(), String> {
        let output = Command::new(binary())
            .args(arguments)
            .envs(SETTINGS)
            .envs(["WATERSHED_GRPC_ADDR", "WATERSHED_HTTP_ADDR"].map(|name| (name, "127.0.0.1:0")))
            .env("WATERSHED_ENDPOINT", "http://127.0.0.1:0")
            .output()
            .expect("runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        output.status.success().then_some(()).ok_or(text)
    }

    /// Events may be missing only if the file had some, and its loss was reported.
    fn check_answer(&self, rows: &[arrow::array::RecordBatch]) {
        let ids = rows
            .iter()
            .flat_map(|batch| batch.column(0).as_string::<i32>().iter());
        let ids = Vec::from_iter(
            ids.map(|id| u64::from_str_radix(id.expect("an id"), 16).expect("hex") - 1),
        );
        let (found, right) = (
            BTreeSet::from_iter(ids.iter().copied()),
            BTreeSet::from_iter((0..SENT).filter(|n| *n != ERASED)),
        );
        assert!(
            found.len() == ids.len() && found.is_subset(&right),
            "{ids:?}"
        );
        let has_events = self.name.ends_with(".parquet") || self.name.starts_with("shard-");
        let lost = Vec::from_iter(right.difference(&found));
        assert!(
            lost.is_empty() || has_events && self.is_reported,
            "lost: {lost:?}"
        );
    }

    /// Does what the report says, and returns the flags of the next start.
    fn follow(&mut self, report: &str) -> Vec<String> {
        self.is_reported |= report.contains(self.name);
        assert!(self.is_reported, "the report does not name the file");
        let removes = ["delete it", "move it away"]
            .iter()
            .any(|it| report.contains(it));
        if removes {
            remove_database(&self.file.with_file_name(self.name).to_string_lossy());
        }
        let words = report.split([' ', '`', ',', ';', '\n']);
        let settings = BTreeSet::from_iter(words.filter(|word| word.ends_with("=true")));
        assert!(removes || !settings.is_empty(), "the report has no advice");
        let flags = settings.into_iter().flat_map(|setting| ["--set", setting]);
        flags.map(str::to_owned).collect()
    }
}

mod long {
    use super::*;

    async fn oldest_and_newest(fault: Fault) {
        let sample = Box::pin(Sample::new()).await;
        let ends = |files: Vec<PathBuf>| [files[0].clone(), files[files.len() - 1].clone()];
        let files = BTreeSet::from_iter(sample.kinds().into_iter().flat_map(ends));
        let cases = files.into_iter().map(|file| (file, fault)).collect();
        sample.check_all(cases).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn deleted_file_of_any_kind_has_a_way_out() {
        Box::pin(oldest_and_newest(Fault::Delete)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn cut_file_of_any_kind_has_a_way_out() {
        Box::pin(oldest_and_newest(Fault::Cut)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn changed_file_of_any_kind_has_a_way_out() {
        Box::pin(oldest_and_newest(Fault::Change)).await;
    }
}
