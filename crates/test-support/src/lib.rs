//! Helpers that the tests of several crates share: real servers, faults, data sets and waiting.

#![allow(clippy::missing_errors_doc, reason = "tests unwrap them")]

pub mod clock;
pub mod commit_port;
pub mod compaction;
pub mod iceberg_reader;
pub mod lake;
pub mod needs;
pub mod nemesis;
pub mod node;
pub mod process;
pub mod proxy;
pub mod r2;
pub mod random;
pub mod servers;
pub mod sets;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use watershed_schema::TenantId;

pub use node::binary;
pub use watershed_test_seed::seed;

/// The folder that cargo builds into: programs are in `<target>/<profile>` or below it.
///
/// # Panics
/// When the test was not built by cargo.
#[must_use]
pub fn target() -> PathBuf {
    let test = std::env::current_exe().expect("a test has a path");
    let profile = test.ancestors().find(|up| up.join("build").is_dir());
    let target = profile.and_then(Path::parent);
    target.expect("built by cargo").to_owned()
}

/// Checks that this process may create namespaces and mount file systems.
///
/// # Panics
/// When it may not.
pub fn require_root() {
    needs::need("root");
    let probe = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork"])
        .args(["mount", "-t", "tmpfs", "tmpfs", "/run"])
        .output();
    assert!(
        probe.as_ref().is_ok_and(|output| output.status.success()),
        "this test needs root on Linux, for namespaces and mounts: {probe:?}"
    );
}

/// Polls until `done`.
///
/// # Panics
/// After a minute.
pub async fn until(what: &str, mut done: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    let end = start + Duration::from_secs(60);
    while !done().await {
        assert!(Instant::now() < end, "timed out waiting for: {what}");
        // A check is often a query, which takes the processor from the work that it waits for.
        let pause = start.elapsed() / 5;
        tokio::time::sleep(pause.clamp(Duration::from_millis(50), Duration::from_millis(300)))
            .await;
    }
}

/// The tenant with this valid name.
pub fn tenant(name: &str) -> TenantId {
    TenantId::new(name).expect("a tenant")
}

/// Fails with the whole text unless it contains `part`.
#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// All files below a folder, which must exist.
pub fn walk(folder: &Path) -> Vec<PathBuf> {
    let entries = folder.read_dir().expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                walk(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

/// All Parquet files below a folder.
pub fn data_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = walk(folder);
    files.retain(|path| path.extension() == Some("parquet".as_ref()));
    files
}
