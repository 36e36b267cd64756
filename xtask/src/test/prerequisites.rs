//! The things that some tests need and a machine may lack. Such a test fails if it is run without
//! them, so `cargo xtask test` leaves it out and names it.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::common;
use crate::prepare::system::{self, Program};
use crate::prepare::{kubernetes, unpacked};

pub(super) struct Prerequisite {
    /// As `TEST_WITHOUT` and the tests' `need` name it.
    pub(super) name: &'static str,
    /// If it is missing here, the way to get it.
    pub(super) lack: Option<String>,
    /// A filter in nextest's syntax.
    pub(super) tests: &'static str,
}

/// Tests that create namespaces or mount file systems.
const NEED_ROOT: &str =
    "test(#smoke::*) | test(#cli::documented::*) | test(#cli::long::packages::*)
    | test(#alerts::long::faults::*) | test(#operations::long::full::*)
    | test(=storage::retention::long::size_limit_frees_a_full_disk_and_reads_never_fail)
    | test(=storage::disk::backup_to_a_read_only_folder_names_the_path_and_the_cause)
    | test(=storage::disk::node_killed_on_a_full_disk_starts_and_frees_space)
    | test(=storage::disk::retry_is_recognised_after_early_trimming_and_a_restart)
    | test(=storage::disk::write_that_waits_for_space_has_an_unknown_outcome)
    | test(=ingest::endpoints::a_full_disk_refuses_loses_nothing_and_comes_back)
    | test(=files::a_full_disk_loses_nothing_and_recovers)
    | test(=access::modes::exposed_node_warns_until_it_has_a_key_and_logs_no_key)
    | test(=storage::retries::replica_that_caught_up_by_a_snapshot_recognises_retries)";
const NEED_CHROMIUM: &str = "test(#console::*)
    | test(#ingest::browser::*) | test(#ingest::segment_browser::*) | test(#ingest::long::shop::*)
    | test(=reading::jaeger::long::ui_shows_search_trace_and_dependencies)
    | test(=limits::browsers::chromium_reads_only_from_allowed_origins)
    | test(=client::typescript::page_of_another_origin_sends_with_a_public_key)
    | test(=access::clients::snippet_works_only_from_the_allowed_origin)
    | test(=senders::libraries::web_sdk_packed_rrweb_and_analytics_js_send_from_another_origin)
    | test(=reading::stream::long::a_browser_that_loses_the_network_comes_back_and_misses_nothing)";
const NEED_ENGINES: &str = "test(#console::long::firefox::*) | test(#console::long::webkit::*)
    | test(=console::long::engines) | test(=console::long::bugs_engines) | test(=console::long::drills)";
const NEED_POSTGRESQL: &str = "test(#access::channel_binding::*) | test(#senders::databases::*)
    | test(#ingest::long::shop::*) | test(#ingest::long::debezium::*) | test(#ingest::postgres::*)
    | test(#ingest::pump::*) | test(#reading::postgres::*)
    | test(=console::connect) | test(=console::long::shop) | test(=console::long::drills)
    | test(=scripts::long::drills_machine) | test(=console::long::drills_queries)
    | test(=limits::requests::postgres_inserts_no_more_than_its_limit)
    | test(=access::tls::pump_follows_sslmode_and_sends_with_key_over_tls)";
const NEED_JAVA: &str = "test(#ingest::long::debezium::*) | test(#ingest::long::debezium_mysql::*)
    | test(=senders::databases::long::debezium_values_look_as_in_the_database)";
const NEED_PROMETHEUS: &str = "test(#promql::programs::*) | test(#promql::random::*)
    | test(=operations::alerts::promtool_passes_and_each_alert_has_a_test_and_a_page)
    | test(=alerts::promtool::long::live_rules_agree) | test(=alerts::promtool::templates_agree)
    | test(=alerts::promtool::random_rules_over_the_past_agree)
    | test(=alerts::management::api_of_prometheus_has_the_responses_of_prometheus)
    | test(=senders::prometheus::real_prometheus_writes_with_both_versions)";
const NEED_ALERTMANAGER: &str = "test(=console::long::shop)
    | test(=alerts::formats::alertmanagers_get_alerts_and_webhooks_get_their_format)";

const PROGRAMS: &[(&Program, &str)] = &[
    (&system::IPROUTE, NEED_ROOT),
    (&system::CHROMIUM, NEED_CHROMIUM),
    (&system::ENGINES, NEED_ENGINES),
    (&system::POSTGRESQL, NEED_POSTGRESQL),
    (&system::JAVA, NEED_JAVA),
    (
        &system::JDBC,
        "test(=reading::postgres::long::jdbc_reads_metadata_and_rows)",
    ),
    (&system::MARIADB, "test(#ingest::long::debezium_mysql::*)"),
    (
        &system::PACKAGING,
        "test(#cli::long::packages::*) | test(#long::upgrade::*) & binary(kubernetes)",
    ),
];

/// Looks at the machine after `prepare` has installed all but the `failed` ones.
pub(super) fn list(root: &Path, all: bool, failed: &[&str]) -> Vec<Prerequisite> {
    let mut list = common::list(root, failed);
    let mut add = |name, lack, tests| list.push(Prerequisite { name, lack, tests });
    let no_root = namespace_error()
        .map(|error| format!("namespaces and mounts need root on Linux ({error})"));
    add("root", no_root.clone(), NEED_ROOT);
    let lack = no_root.or_else(|| kubernetes::lack(root)).filter(|_| all);
    add(
        "kubernetes",
        lack.map(|lack| format!("Kubernetes cannot run here: {lack}")),
        "binary(kubernetes) - test(#manifests::*)",
    );
    let scripts = std::env::var_os("TEST_PROMQL")
        .map_or_else(|| root.join("../shared/data/promqltest"), PathBuf::from);
    add(
        "promqltest",
        (!scripts.exists()).then(|| {
            format!(
                "Prometheus's test scripts are not in {}: set TEST_PROMQL",
                scripts.display()
            )
        }),
        "test(=conformance::scripts_of_prometheus_pass_except_as_listed)",
    );
    let flag = if all { " --all" } else { "" };
    let absent = |names: &str| {
        format!(
            "{names} must be installed: as root on Debian 12, run `cargo xtask prepare --system{flag}`"
        )
    };
    for (program, tests) in PROGRAMS {
        let reason = program
            .is_wanted(all)
            .then(|| absent(&program.packages.join(", ")));
        add(program.packages[0], reason, tests);
    }
    let reason = (!system::has_templates()).then(|| absent("Alertmanager's templates"));
    add(unpacked::ALERTMANAGER.name, reason, NEED_ALERTMANAGER);
    let reason = (all && !system::has_mac_target())
        .then(|| format!("run `rustup target add {}`", system::MAC_TARGET));
    add("rust-for-mac", reason, "test(#macos::long::*)");
    let long = [
        (unpacked::NGINX, "test(=console::long::proxy)"),
        (unpacked::MACHINE, "test(=scripts::long::drills_machine)"),
        (unpacked::COLLECTOR, "test(#ingest::long::collector::*)"),
        (
            unpacked::TRAEFIK,
            "test(=console::long::drills) | test(=console::long::drills_queries)",
        ),
        (unpacked::GECKODRIVER, NEED_ENGINES),
        (unpacked::OLD_GLIBC, "test(#dist::glibc::long::*)"),
        (
            unpacked::VALKEY,
            "test(=console::long::desk) | test(=console::long::desk_sentry)",
        ),
        (
            unpacked::JAEGER,
            "test(=reading::jaeger::long::ui_shows_search_trace_and_dependencies)",
        ),
    ];
    let gate = [
        (unpacked::POSTGRESQL, "test(#ingest::pump::*)"),
        (unpacked::PROMETHEUS, NEED_PROMETHEUS),
        (unpacked::ALERTMANAGER, NEED_ALERTMANAGER),
    ];
    for (server, tests) in gate.into_iter().chain(long.into_iter().filter(|_| all)) {
        add(server.name, server.lack(root), tests);
    }
    list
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
