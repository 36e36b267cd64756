//! Long tests, which the gate leaves to the rotation.

use std::ffi::OsStr;

use serde_json::json;
use watershed_tests::server::Server;
use watershed_tests::{binary, pyiceberg, released};

/// The commits in the table of versions, oldest first.
fn releases() -> Vec<&'static str> {
    let rows = include_str!("../../../docs/upgrades/README.md")
        .lines()
        .rev();
    let versions = rows.filter(|row| row.starts_with("| 0."));
    Vec::from_iter(versions.filter_map(|row| row.split('`').nth(1)))
}

#[test]
fn statements_have_the_results_of_each_release() {
    const WITHOUT_POSTGRES: [&str; 2] = ["0ec39cf", "6210f52"];
    let dir = tempfile::tempdir().unwrap();
    let unpacked = |commit| (commit, released::binary(commit, dir.path().join(commit)));
    let programs = releases().into_iter().map(unpacked);
    let (mut servers, mut nodes) = (Vec::new(), Vec::new());
    for (name, program) in programs.chain([("main", binary())]) {
        let has_postgres = !WITHOUT_POSTGRES.contains(&name);
        let mut flags = vec!["--shards", "1", "--flush-interval", "1h"];
        if has_postgres {
            flags.extend(["--pg-addr", "127.0.0.1:0"]);
        }
        let data = dir.path().join(format!("data-{name}"));
        let server = Server::start_binary(&program, &data, &flags, &[]).expect("starts");
        nodes.push(json!([
            name,
            server.http,
            has_postgres.then(|| server.postgres())
        ]));
        servers.push(server);
    }
    let nodes = json!(nodes).to_string();
    let counts = pyiceberg::run("compare_releases.py", [&nodes, "300"].map(OsStr::new));
    for commit in releases() {
        let protocols = ["HTTP", "PostgreSQL"];
        for protocol in &protocols[..2 - usize::from(WITHOUT_POSTGRES.contains(&commit))] {
            let compared = counts[format!("{commit} {protocol}")].as_u64();
            assert!(compared > Some(1_500), "{commit} {protocol}: {counts}");
        }
    }
}
