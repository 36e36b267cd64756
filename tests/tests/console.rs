//! Runs the tests of the web console and its HTTP endpoints, which are in `tests/console` and drive Chromium.

use std::path::Path;
use std::process::Command;

fn run(suite: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("console/{suite}.test.mjs"));
    let status = Command::new("node")
        .arg("--test-reporter=spec")
        .arg(file)
        .env("CARGO_TARGET_DIR", watershed_tests::target())
        .status()
        .expect("node is installed");
    assert!(status.success(), "{suite}.test.mjs failed");
}

macro_rules! suites {
    ($($name:ident),+) => {$(
        #[test]
        fn $name() {
            run(stringify!($name));
        }
    )+};
}

suites!(
    accessibility,
    api,
    cluster,
    hostile,
    keys,
    logic,
    replay,
    scale,
    views
);
