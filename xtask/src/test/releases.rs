//! Binaries and data of earlier releases for the long suites.
//!
//! They are in the folder that `TEST_RELEASES` names, by default `foreign/releases` in the target
//! folder. A binary that is absent is built from the git history.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::prerequisites::Missing;
use crate::prepare;

const COMMITS: [&str; 3] = ["0ec39cf", "6210f52", "6d4bc65"];
const NEED_BINARIES: &str = "(test(#rolling::*)
    - test(=rolling::secret_and_tls_are_rolled_out_without_an_outage))
    | test(=keys::key_committed_by_released_nodes_applies_after_their_upgrade)
    | test(=r2::tables_of_each_release_are_continued)
    | test(#upgrade::*) & binary(kubernetes)";
/// A lake of a million rows, too large for the repository.
const BOUNDS_SAMPLE: &str = "data-format-1-bounds.tar.zst";
const NEED_BOUNDS_SAMPLE: &str = "test(#lake_compat::repair::*)";

/// Builds what it can, and returns the rest.
pub(super) fn provide(root: &Path) -> anyhow::Result<Vec<Missing>> {
    let folder = std::path::absolute(std::env::var_os("TEST_RELEASES").map_or_else(
        || prepare::target(root).join("foreign/releases"),
        PathBuf::from,
    ))?;
    let mut missing = Vec::new();
    for commit in COMMITS {
        let file = folder.join(format!("watershed-{commit}.zst"));
        if !file.exists()
            && let Err(error) = build(root, commit, &file)
        {
            missing.push(Missing {
                name: "releases",
                reason: format!(
                    "{} is absent and cannot be built: {error:#}",
                    file.display()
                ),
                tests: NEED_BINARIES,
            });
        }
    }
    if !folder.join(BOUNDS_SAMPLE).exists() {
        missing.push(Missing {
            name: "releases",
            reason: format!("{BOUNDS_SAMPLE} is not in {}", folder.display()),
            tests: NEED_BOUNDS_SAMPLE,
        });
    }
    Ok(missing)
}

fn build(root: &Path, commit: &str, file: &Path) -> anyhow::Result<()> {
    file.parent().map(fs::create_dir_all).transpose()?;
    // Outside the checkout, whose workspace Cargo would find otherwise.
    let work = tempfile::tempdir()?;
    prepare::run(
        Command::new("git")
            .args(["archive", commit, "--output"])
            .arg(work.path().join("source.tar"))
            .current_dir(root),
    )?;
    prepare::run(
        Command::new("tar")
            .args(["-xf", "source.tar"])
            .current_dir(&work),
    )?;
    prepare::run(
        crate::as_from_a_shell()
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
