//! The project follows its rules, and the rules find what breaks them.

use super::layers::layer;
use super::*;

#[test]
fn the_project_is_tidy() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("in the workspace");
    let faults = faults(root).expect("readable");
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn a_wrong_neighbour_is_found() {
    let layer = layer("schema", &[], &[]);
    let faults = manifest_faults(
        &layer,
        "watershed-hot.workspace = true\nrusqlite.workspace = true\nbytes.workspace = true\n",
    );
    assert_eq!(faults.len(), 3, "{faults:?}");
}

#[test]
fn a_file_without_a_sentence_is_found() {
    assert_eq!(file_faults("a.rs", "fn main() {}\n").len(), 1);
    assert_eq!(
        file_faults(
            "a.rs",
            &format!("//! Long.\n{}", "\n".repeat(FILE_LINES_MAX))
        )
        .len(),
        1
    );
}

#[test]
fn a_unit_test_that_is_never_built_is_found() {
    let files = [("a.rs", "#[test]\nfn a() {}"), ("b.rs", "fn b() {}")];
    let count = |manifest| unbuilt_tests("crates/a", manifest, &files).len();
    assert_eq!(count("[lib]\ntest = false\n"), 1);
    assert_eq!(
        count("[lib]\ndoctest = false\n\n[[bin]]\ntest = false\n"),
        0
    );
}
