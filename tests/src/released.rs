//! Binaries and large data samples of earlier releases, which are not in the repository.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

/// A file in the folder that `TEST_RELEASES` names. `cargo xtask test` sets it.
///
/// # Panics
/// When it is absent.
#[must_use]
pub fn file(name: &str) -> PathBuf {
    let is_binary = name.starts_with("watershed-");
    crate::needs::need(if is_binary { "releases" } else { "old-lake" });
    let folder = std::env::var_os("TEST_RELEASES")
        .map_or_else(|| crate::target().join("foreign/releases"), PathBuf::from);
    let file = folder.join(name);
    assert!(
        file.exists(),
        "this test needs {}: set TEST_RELEASES to a folder that has it (see CONTRIBUTING.md)",
        file.display()
    );
    file
}

/// Unpacks the binary of a released commit to `path`.
///
/// # Panics
/// When it is absent or damaged.
#[must_use]
pub fn binary(commit: &str, path: impl Into<PathBuf>) -> PathBuf {
    let (packed, path) = (file(&format!("watershed-{commit}.zst")), path.into());
    let unpacked = File::create(&path).expect("a new file");
    zstd::stream::copy_decode(File::open(packed).expect("readable"), unpacked).expect("zstd");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("our own file");
    path
}
