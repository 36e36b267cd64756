//! Binaries and data of earlier releases, for the tests of upgrades.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::prerequisites::Prerequisite;
use crate::prepare;

pub(crate) const COMMITS: [&str; 5] = ["0ec39cf", "6210f52", "6d4bc65", "7679caa", "0866123"];
const NEED_BINARIES: &str = "(test(#operations::rolling::*)
    - test(=operations::rolling::long::secret_and_tls_are_rolled_out_without_an_outage))
    | test(=reading::error_statuses::upgrade_keeps_statuses_and_links_and_finds_no_new_error)
    | test(=operations::keys::long::key_committed_by_released_nodes_applies_after_their_upgrade)
    | test(#storage::clock::future::*)
    | test(=storage::clock::cluster::nodes_of_a_release_without_times_raise_no_doubt)
    | test(=scripts::bugs_upgrade)
    | test(=scripts::bugs_alerts_upgrade)
    | test(=scripts::lines_upgrade)
    | test(=scripts::policy_upgrade)
    | test(=scripts::words_upgrade)
    | test(=queries::long::statements_have_the_results_of_each_release)
    | test(=scripts::long::usage_upgrade)
    | test(=promql::random::long::files_of_the_release_answer_as_in_prometheus)
    | test(=operations::long::retries::retry_after_an_upgrade_is_stored_once)
    | test(=operations::catalog::long::tables_move_from_a_shared_catalog_file_of_the_last_release)
    | test(=lake::deletion::persons::long::erasure_beside_an_older_node_is_exact_or_refused)
    | test(=lake::r2::long::tables_of_each_release_are_continued)
    | test(=smoke::long::release_without_checks_of_clocks_loses_events_and_stops_archiving)
    | test(=smoke::long::release_without_checks_of_write_ahead_logs_loses_events)
    | test(#long::upgrade::*) & binary(kubernetes)";
/// A lake of a million rows, too large for the repository.
const BOUNDS_SAMPLE: &str = "data-format-1-bounds.tar.zst";
const NEED_BOUNDS_SAMPLE: &str = "test(#lake::lake_compat::repair::*)";

/// `TEST_RELEASES`, or the folder beside the checkout if it exists, or one in the target folder.
pub(super) fn folder(root: &Path) -> std::io::Result<PathBuf> {
    let named = std::env::var_os("TEST_RELEASES").map(PathBuf::from);
    let beside = || Some(root.join("../shared/compat")).filter(|folder| folder.exists());
    let own = || prepare::target(root).join("foreign/releases");
    std::path::absolute(named.or_else(beside).unwrap_or_else(own))
}

/// With `may_build`, it builds binaries from the git history first.
pub(super) fn provide(
    root: &Path,
    all: bool,
    may_build: bool,
) -> anyhow::Result<Vec<Prerequisite>> {
    let folder = folder(root)?;
    let binary = |commit| format!("watershed-{commit}.zst");
    // Any other folder is the user's.
    if may_build && folder.starts_with(std::path::absolute(prepare::target(root))?) {
        for commit in COMMITS {
            let file = folder.join(binary(commit));
            if !file.exists()
                && let Err(error) = build(root, commit, &file)
            {
                crate::report(&format!("cannot build {commit}: {error:#}"));
            }
        }
    }
    let needing = |name, files: &[String], remedy, tests| {
        let absent = files.iter().find(|file| !folder.join(file).exists());
        let lack = absent.map(|file| format!("{file} is not in {}: {remedy}", folder.display()));
        Prerequisite { name, lack, tests }
    };
    let remedy = "set TEST_RELEASES, or let `cargo xtask test --all` build it";
    let binaries = needing("releases", &COMMITS.map(binary), remedy, NEED_BINARIES);
    let sample = [BOUNDS_SAMPLE.to_owned()];
    let sample = all.then(|| needing("old-lake", &sample, "set TEST_RELEASES", NEED_BOUNDS_SAMPLE));
    Ok([binaries].into_iter().chain(sample).collect())
}

/// Puts the source of a commit into a folder.
pub(crate) fn unpack(root: &Path, commit: &str, folder: &Path) -> anyhow::Result<()> {
    prepare::run(
        Command::new("git")
            .args(["archive", commit, "--output"])
            .arg(folder.join("source.tar"))
            .current_dir(root),
    )?;
    prepare::run(
        Command::new("tar")
            .args(["-xf", "source.tar"])
            .current_dir(folder),
    )
}

fn build(root: &Path, commit: &str, file: &Path) -> anyhow::Result<()> {
    file.parent().map(fs::create_dir_all).transpose()?;
    // Outside the checkout, whose workspace Cargo would find otherwise.
    let work = tempfile::tempdir()?;
    unpack(root, commit, work.path())?;
    prepare::run(
        crate::without_lints()
            .args(["build", "--locked", "--target-dir", "target"])
            .env("CARGO_PROFILE_DEV_DEBUG", "0")
            .current_dir(&work),
    )?;
    prepare::run(
        Command::new("zstd")
            .args(["-q", "target/debug/watershed", "-o"])
            .arg(file)
            .current_dir(&work),
    )
}
