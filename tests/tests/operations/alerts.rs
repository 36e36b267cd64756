//! The alert rules of `deploy/prometheus`: their tests, their pages and their metrics.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use watershed_tests::needs;

use crate::operations::fleet::{Fleet, assert_contains};

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).expect(name)
}

#[test]
fn promtool_passes_and_each_alert_has_a_test_and_a_page() {
    for arguments in [
        ["check", "rules", "alerts.yml"],
        ["test", "rules", "alerts_test.yml"],
    ] {
        let output = Command::new(needs::foreign("prometheus/usr/bin/promtool"))
            .args(arguments)
            .current_dir(path("deploy/prometheus"))
            .output()
            .expect("promtool: run `cargo xtask prepare`");
        assert!(output.status.success(), "{output:?}");
    }
    let rules = read("deploy/prometheus/alerts.yml");
    for name in rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "))
    {
        assert_contains(&read("deploy/prometheus/alerts_test.yml"), name);
        assert_contains(&read("docs/operate/monitoring.md"), name);
        assert_contains(
            &read(&format!("docs/monitoring/{name}.md")),
            "## What to do",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_use_metrics_that_a_node_exports() {
    let fleet = Fleet::running(1).await;
    let node = &fleet.nodes[0];
    node.cli(&["query", "SELECT no_such_column FROM events"], 1);
    let refused = watershed_tests::curl::post(
        &node.url("/v1/track"),
        &["content-type: application/json"],
        b"{",
    );
    assert_eq!(refused.status, 400);
    let (metrics, rules) = (
        node.get("/metrics").body,
        read("deploy/prometheus/alerts.yml"),
    );
    let names = rules.split(|c: char| !c.is_ascii_lowercase() && c != '_');
    // The certificate's metric needs TLS: see `rolling`.
    for name in names.filter(|name| name.starts_with("watershed_") && !name.contains("certificate"))
    {
        assert_contains(&metrics, &format!("# TYPE {name} "));
    }
}
