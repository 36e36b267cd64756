//! Checks that `cargo run` and the tests share their build. A dependency to which tests add a
//! feature is compiled twice, and so is everything that depends on it.

use std::collections::BTreeSet;

/// Each crate with its features.
fn resolved(flags: &[&str]) -> BTreeSet<String> {
    let mut tree = crate::as_from_a_shell();
    tree.args(["tree", "--locked", "--prefix=none", "--format={p} {f}"]);
    let crates = crate::process::output(tree.args(flags).current_dir(crate::root())).unwrap();
    let name = |line: &str| line.trim_end_matches("(*)").trim_end().to_owned();
    crates.lines().map(name).collect()
}

#[test]
fn tests_add_no_feature_to_a_dependency_of_the_program() {
    let program = resolved(&["--edges=normal,build"]);
    let tests = resolved(&["--edges=normal,build,dev", "--workspace"]);
    assert!(program.iter().any(|name| name.starts_with("tokio ")));
    let twice = Vec::from_iter(program.difference(&tests));
    assert!(
        twice.is_empty(),
        "enable the features of the tests in crates/cli/Cargo.toml: {twice:#?}"
    );
}
