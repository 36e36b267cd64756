//! Runs the suites in `tests/console` that need no browser, so a machine without Chromium has them too.

use std::fs;
use std::path::Path;

use watershed_tests::needs;

pub(crate) fn run_suite(suite: &str, has_browser: bool, environment: &[(&str, &Path)]) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("console/{suite}.test.mjs"));
    let text = fs::read_to_string(&file).expect("the suite exists");
    assert_eq!(
        text.contains("support/browser.mjs") || text.contains("support/engines.mjs"),
        has_browser,
        "{suite}: a suite with a browser belongs in console.rs, and any other in scripts.rs"
    );
    let status = needs::program("node")
        .arg("--test-reporter=spec")
        .arg(file)
        .env("CARGO_TARGET_DIR", watershed_tests::target())
        .envs(environment.iter().copied())
        .status()
        .expect("node is installed");
    assert!(status.success(), "{suite}.test.mjs failed");
}

fn run(suite: &str) {
    run_suite(suite, false, &[]);
}

fn run_upgrade(suite: &str) {
    let dir = tempfile::tempdir().expect("a folder");
    let released = watershed_tests::released::binary("7679caa", dir.path().join("released"));
    run_suite(suite, false, &[("RELEASED_BINARY", &released)]);
}

#[test]
fn api() {
    run("api");
}

#[test]
fn bugs() {
    run("bugs");
}

#[test]
fn bugs_upgrade() {
    run_upgrade("bugs-upgrade");
}

#[test]
fn bugs_alerts_upgrade() {
    let dir = tempfile::tempdir().expect("a folder");
    for commit in ["7679caa", "0866123"] {
        let released = watershed_tests::released::binary(commit, dir.path().join(commit));
        run_suite(
            "bugs-alerts-upgrade",
            false,
            &[("RELEASED_BINARY", &released)],
        );
    }
}

#[test]
fn bugs_values() {
    run("bugs-values");
}

#[test]
fn drills_replay() {
    run("drills-replay");
}

#[test]
fn lines_upgrade() {
    let dir = tempfile::tempdir().expect("a folder");
    let released = watershed_tests::released::binary("0866123", dir.path().join("released"));
    run_suite("lines-upgrade", false, &[("RELEASED_BINARY", &released)]);
}

#[test]
fn logic() {
    run("logic");
}

#[test]
fn map_matching() {
    run("map-matching");
}

#[test]
fn meters() {
    run("meters");
}

#[test]
fn patterns() {
    run("patterns");
}

#[test]
fn policies() {
    run("policies");
}

#[test]
fn policy_changes() {
    run("policy-changes");
}

#[test]
fn policy_previews() {
    run("policy-previews");
}

#[test]
fn words_upgrade() {
    let dir = tempfile::tempdir().expect("a folder");
    for commit in ["7679caa", "0866123"] {
        let released = watershed_tests::released::binary(commit, dir.path().join(commit));
        run_suite("words-upgrade", false, &[("RELEASED_BINARY", &released)]);
    }
}

#[test]
fn policy_upgrade() {
    run_upgrade("policy-upgrade");
}

#[test]
fn reload() {
    run("reload");
}

#[test]
fn sampling() {
    run("sampling");
}

#[test]
fn sentry_setups() {
    run("sentry-setups");
}

#[test]
fn services() {
    run("services");
}

#[test]
fn workers_outage() {
    run("workers-outage");
}

mod long {
    use super::*;

    #[test]
    fn drills_machine() {
        run("drills-machine");
    }

    #[test]
    fn usage_upgrade() {
        run_upgrade("usage-upgrade");
    }
}
