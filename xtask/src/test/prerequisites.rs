//! The things that some tests need and a machine may lack. Such a test fails if it is run without
//! them, so `cargo xtask test` leaves it out and names it.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::prepare::{self, Program, alertmanager, jaeger, kubernetes, prometheus};

/// Tests that cannot run here.
pub(super) struct Missing {
    pub(super) reason: String,
    /// A filter in nextest's syntax.
    pub(super) tests: &'static str,
}

/// Tests that create namespaces or mount file systems.
const NEED_ROOT: &str = "binary(smoke) | test(#documented::*) | test(#packages::*)
    | binary(alerts) & test(#faults::*)
    | test(=disk::node_killed_on_a_full_disk_starts_and_frees_space)
    | test(=disk::retry_is_recognised_after_early_trimming_and_a_restart)
    | test(=disk::write_that_waits_for_space_has_an_unknown_outcome)
    | test(=endpoints::a_full_disk_refuses_loses_nothing_and_comes_back)
    | test(=files::a_full_disk_loses_nothing_and_recovers)
    | test(=modes::exposed_node_warns_until_it_has_a_key_and_logs_no_key)
    | test(=retries::replica_that_caught_up_by_a_snapshot_recognises_retries)";
const NEED_CHROMIUM: &str = "(binary(console) - test(=api) - test(=logic))
    | test(#browser::*) | test(#segment_browser::*) | test(#shop::*)
    | test(=jaeger::ui_shows_search_trace_and_dependencies)
    | test(=browsers::chromium_reads_only_from_allowed_origins)
    | test(=clients::snippet_works_only_from_the_allowed_origin)
    | test(=libraries::web_sdk_packed_rrweb_and_analytics_js_send_from_another_origin)
    | test(=stream::a_browser_that_loses_the_network_comes_back_and_misses_nothing)";
const NEED_POSTGRESQL: &str = "test(#channel_binding::*) | test(#databases::*) | test(#shop::*)
    | binary(ingest) & (test(#debezium::*) | test(#postgres::*) | test(#pump::*))
    | binary(reading) & test(#postgres::*)
    | binary(console) & test(=shop)
    | test(=tls::pump_follows_sslmode_and_sends_with_key_over_tls)";
const NEED_JAVA: &str = "binary(ingest) & test(#debezium::*) | test(#debezium_mysql::*)
    | test(=databases::debezium_values_look_as_in_the_database)";
const NEED_PROMETHEUS: &str = "test(=alerts::promtool_passes_and_each_alert_has_a_test_and_a_page)
    | test(=promtool::live_rules_agree) | test(=promtool::random_rules_over_the_past_agree)
    | test(=promtool::templates_agree)
    | test(=management::api_of_prometheus_has_the_responses_of_prometheus)
    | test(=prometheus::real_prometheus_writes_with_both_versions)";

const PROGRAMS: &[(&Program, &str)] = &[
    (&prepare::IPROUTE, NEED_ROOT),
    (&prepare::CHROMIUM, NEED_CHROMIUM),
    (&prepare::POSTGRESQL, NEED_POSTGRESQL),
    (&prepare::JAVA, NEED_JAVA),
    (
        &prepare::JDBC,
        "test(=postgres::jdbc_reads_metadata_and_rows)",
    ),
    (&prepare::MARIADB, "test(#debezium_mysql::*)"),
    (
        &prepare::PACKAGING,
        "test(#packages::*) | test(#upgrade::*) & binary(kubernetes)",
    ),
];

/// Looks at the machine after `prepare` has installed what it could.
pub(super) fn missing(root: &Path, all: bool) -> Vec<Missing> {
    let mut missing = Vec::new();
    if let Some(error) = namespace_error() {
        missing.push(Missing {
            reason: format!("namespaces and mounts need root on Linux ({error})"),
            tests: NEED_ROOT,
        });
    }
    if let Some(lack) = namespace_error().or_else(|| kubernetes::lack(root)) {
        missing.push(Missing {
            reason: format!("Kubernetes cannot run here: {lack}"),
            tests: "binary(kubernetes) - test(#manifests::*)",
        });
    }
    if !jaeger::is_installed(root) {
        missing.push(Missing {
            reason: "Jaeger UI is installed with micromamba, after Debian's packages".to_owned(),
            tests: "test(=jaeger::ui_shows_search_trace_and_dependencies)",
        });
    }
    let scripts = std::env::var_os("TEST_PROMQL")
        .map_or_else(|| root.join("../shared/data/promqltest"), PathBuf::from);
    if !scripts.exists() {
        missing.push(Missing {
            reason: format!("Prometheus's test scripts are not in {}", scripts.display()),
            tests: "test(=conformance::scripts_of_prometheus_pass_except_as_listed)",
        });
    }
    for (program, tests) in PROGRAMS {
        if program.is_wanted(all) {
            let packages = program.packages.join(" ");
            missing.push(Missing {
                reason: format!("Debian 12's packages are not installed: {packages}"),
                tests,
            });
        }
    }
    for (name, is_installed, tests) in [
        (
            "Prometheus",
            prometheus::is_installed(root),
            NEED_PROMETHEUS,
        ),
        (
            "Alertmanager",
            alertmanager::is_installed(root),
            "test(=formats::alertmanagers_get_alerts_and_webhooks_get_their_format)
            | binary(console) & test(=shop)",
        ),
        (
            "nginx",
            prepare::nginx_path(root).exists(),
            "binary(console) & test(=proxy)",
        ),
    ] {
        if !is_installed {
            let reason =
                format!("{name} is unpacked from Debian's package, which needs apt and root");
            missing.push(Missing { reason, tests });
        }
    }
    missing
}

fn namespace_error() -> Option<String> {
    let probe = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork"])
        .args(["mount", "-t", "tmpfs", "tmpfs", "/run"])
        .output();
    match probe {
        Ok(output) if output.status.success() => None,
        Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Err(error) => Some(format!("unshare: {error}")),
    }
}
