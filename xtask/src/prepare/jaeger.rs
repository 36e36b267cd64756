//! Jaeger's query service from conda-forge, for the build of Jaeger UI that it serves.

use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGE: &str = "jaeger-query=1.31.0";

fn folder(root: &Path) -> PathBuf {
    super::target(root).join("foreign/jaeger")
}

pub(crate) fn is_installed(root: &Path) -> bool {
    folder(root).join("bin/jaeger-query").exists()
}

/// Needs micromamba.
pub(super) fn install(root: &Path) -> anyhow::Result<()> {
    if is_installed(root) {
        return Ok(());
    }
    super::run(
        Command::new("micromamba")
            .args(["create", "--quiet", "--yes", "--no-deps", PACKAGE])
            .args(["--override-channels", "--channel=conda-forge", "--prefix"])
            .arg(folder(root)),
    )
}
