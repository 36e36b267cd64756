//! The TypeScript client, in the copy that `cargo xtask prepare` has built.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use watershed_tests::server::Server;
use watershed_tests::{browser, needs};

use super::node;

fn folder() -> PathBuf {
    needs::foreign("worker/clients/typescript")
}

fn script(server: &Server, arguments: &[&str]) -> Command {
    let mut command = needs::program("node");
    command.args(arguments).current_dir(folder());
    command
        .env("WATERSHED_URL", &server.http)
        .env("WATERSHED_VERSION", env!("CARGO_PKG_VERSION"));
    command
}

fn passes(file: &str) {
    let (server, _dir) = node(&[]);
    let output = script(&server, &["--test", "--test-reporter=spec", file])
        .output()
        .expect("node runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && report.contains('✔'), "{report}");
}

#[test]
fn sends() {
    passes("test/sending.test.mjs");
}

#[test]
fn each_event_is_stored_once_or_reported() {
    passes("test/delivery.test.mjs");
}

#[test]
fn reads() {
    passes("test/reading.test.mjs");
}

#[test]
fn package_is_small_typed_and_runs_in_workerd() {
    passes("test/package.test.mjs");
}

#[test]
fn events_over_a_restart_and_lost_responses_arrive_once_and_in_order() {
    let (server, dir) = node(&[]);
    let mut sender = script(&server, &["test/restart.mjs"]);
    let mut sender = sender
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(sender.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "restart");
    server.kill();
    let server = Server::start(dir.path(), &[]);
    writeln!(sender.stdin.as_ref().unwrap(), "{}", server.http).unwrap();
    let figures: Value = serde_json::from_str(&lines.next().expect("the script succeeds")).unwrap();
    assert!(sender.wait().unwrap().success());
    assert_eq!(figures["stored"], 10_000);
    assert!(
        figures["dropped"].as_u64() > Some(5) && figures["reconnects"].as_u64() > Some(5),
        "{figures}"
    );
}

#[test]
fn page_of_another_origin_sends_with_a_public_key() {
    let (server, _dir) = node(&[]);
    let create = |flags: &str, admin: &str| {
        let mut command = Command::new(watershed_tests::binary());
        command
            .args(["keys", "create"])
            .args(flags.split(' '))
            .env("WATERSHED_ENDPOINT", &server.grpc);
        let output = command
            .envs((!admin.is_empty()).then_some(("WATERSHED_KEY", admin)))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    };
    let admin = create("--tenant * --scope admin", "");
    let public = create("--tenant acme --scope ingest --origin *", &admin);
    let query = create("--tenant acme --scope query", &admin);
    let dist = folder().join("dist");
    let seen = browser::run(
        "client.mjs",
        &[&server.http, dist.to_str().unwrap(), &public, &query],
    );
    assert_eq!(
        (&seen["names"], &seen["refused"]),
        (&json!(["Signup", "identify"]), &json!(403))
    );
    assert_eq!(seen["users"][0]["group"], "u1");
}
