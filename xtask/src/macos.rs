//! Checks of the build for macOS that need no Mac.

use crate::prepare::system::MAC_TARGET as TARGET;
use crate::process::output;
use crate::{prepare, root, without_lints};

mod long {
    use super::*;

    #[test]
    fn only_linux_has_background_threads_of_jemalloc() {
        for (target, has_threads) in [(TARGET, false), ("x86_64-unknown-linux-gnu", true)] {
            let mut cargo = without_lints();
            cargo.args(["tree", "--locked", "--workspace", "--target", target]);
            cargo.args(["--invert=tikv-jemalloc-sys", "--depth=0", "--format={f}"]);
            let features = output(cargo.current_dir(root())).unwrap();
            let mut names = features.trim().split(',');
            let found = names.any(|name| name == "background_threads");
            assert_eq!(found, has_threads, "{target}: {features}");
        }
    }

    /// Without Apple's SDK no C is compiled, and nothing is linked.
    #[test]
    fn workspace_passes_cargo_check() {
        let mut cargo = without_lints();
        cargo.args([
            "check",
            "--locked",
            "--quiet",
            "--workspace",
            "--all-targets",
        ]);
        cargo.args(["--keep-going", "--target", TARGET, "--config"]);
        cargo.arg(format!("target.{TARGET}.jemalloc.rustc-cfg=['prefixed']"));
        cargo.env("CARGO_TARGET_DIR", prepare::target(&root()).join("macos"));
        cargo.env("CARGO_INCREMENTAL", "0");
        cargo.envs(["CC", "AR"].map(|tool| (format!("{tool}_{TARGET}"), "true")));
        output(cargo.current_dir(root())).unwrap();
    }
}
