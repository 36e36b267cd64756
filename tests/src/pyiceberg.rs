//! Reads the lake in a node's folder with PyIceberg and pyarrow.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use crate::needs;

/// The table as PyIceberg reads it, and the files as pyarrow reads them.
///
/// # Panics
/// When they cannot read it.
#[must_use]
pub fn read_lake(data_dir: &Path) -> serde_json::Value {
    read_table(data_dir, "events")
}

/// The same of another table.
///
/// # Panics
/// When they cannot read it.
#[must_use]
pub fn read_table(data_dir: &Path, table: &str) -> serde_json::Value {
    let lake = data_dir.canonicalize().expect("a folder").join("lake");
    let warehouse = format!("file://{}/warehouse", lake.display());
    let catalog = lake.join("catalog.db");
    run(
        "read_lake.py",
        [catalog.as_os_str(), warehouse.as_ref(), table.as_ref()],
    )
}

/// Runs a script in `foreign` that prints JSON.
///
/// # Panics
/// When it fails.
pub fn run<const N: usize>(script: &str, arguments: [&OsStr; N]) -> serde_json::Value {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("foreign");
    let mut command = Command::new(needs::foreign("python/bin/python"));
    command.arg(folder.join(script)).args(arguments);
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}: run `cargo xtask prepare`"));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).expect("JSON")
}
