//! The ways from a test to a prerequisite that a machine may lack.
//!
//! Each use is recorded. `cargo xtask test` fails if it would not have skipped the test on a machine
//! without that prerequisite, because such a test passes in CI and fails on a plain clone.

use std::env::var_os;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

/// Records that the running test needs the prerequisite with this name, such as `curl` or `linux`.
pub fn need(name: &str) {
    let variables = ["TEST_NEEDS", "NEXTEST_BINARY_ID", "NEXTEST_TEST_NAME"];
    if let [Some(path), Some(executable), Some(test)] = variables.map(var_os) {
        let line = format!("{name} {} {}\n", executable.display(), test.display());
        let file = File::options().append(true).open(path);
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .expect("the file that TEST_NEEDS names");
    }
}

/// A program on the `PATH`: `curl`, `node` or `python3`.
#[must_use]
pub fn program(name: &str) -> Command {
    need(name);
    Command::new(name)
}

/// A file or folder that `cargo xtask prepare` has installed.
///
/// # Panics
/// When it is absent.
#[must_use]
pub fn foreign(path: &str) -> PathBuf {
    let installed = crate::target().join("foreign");
    let name = path.split('/').next().unwrap_or_default();
    let has = |file| installed.join(name).join(file).exists();
    if has("pyvenv.cfg") {
        need("python3");
    } else if has("package.json") || name == "worker" {
        need("node");
    } else {
        need(name);
    }
    let path = installed.join(path);
    assert!(
        path.exists(),
        "{} is missing: run `cargo xtask prepare --all`",
        path.display()
    );
    path
}

/// A path below `/proc`.
#[must_use]
pub fn proc(path: &str) -> PathBuf {
    need("linux");
    PathBuf::from("/proc").join(path)
}
