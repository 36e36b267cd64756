//! The staged release, and file operations that all package formats use.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::output;

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
pub(super) const IS_MAC: bool = cfg!(target_os = "macos");
/// Permissions that do not depend on the builder's umask.
pub(super) const MODE: &str = "u=rwX,go=rX";

pub(super) struct Release {
    /// The checkout.
    pub(super) root: PathBuf,
    /// A temporary folder.
    pub(super) work: PathBuf,
    /// Holds `bin`, `lib` and `share`.
    pub(super) prefix: PathBuf,
    /// The modification time of all files, in seconds since 1970.
    pub(super) time: String,
    /// The gzip level.
    pub(super) level: u8,
}

impl Release {
    pub(super) fn binary(&self) -> PathBuf {
        self.prefix.join("bin/watershed")
    }

    /// A `tar` command whose output depends only on names and contents.
    pub(super) fn tar(&self, folder: &Path, owner: u32) -> Command {
        let mut tar = Command::new(if IS_MAC { "gtar" } else { "tar" });
        tar.args(["--sort=name", "--numeric-owner", "--mode", MODE]);
        tar.args([
            format!("--owner={owner}"),
            format!("--group={owner}"),
            format!("--mtime=@{}", self.time),
        ]);
        tar.arg("-C").arg(folder);
        tar
    }
}

/// The name that Debian and OCI use.
pub(super) fn architecture() -> anyhow::Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => anyhow::bail!("packages are made for x86_64 and aarch64, not {other}"),
    }
}

pub(super) fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    path.parent().map(fs::create_dir_all).transpose()?;
    Ok(fs::write(path, text)?)
}

/// Copies a file or a folder and follows links.
pub(super) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    to.parent().map(fs::create_dir_all).transpose()?;
    output(Command::new("cp").arg("-RL").arg(from).arg(to)).map(drop)
}
