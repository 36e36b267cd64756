//! Finds tests that reach a prerequisite past `watershed_test_support::needs`, which records it.

/// Without white space.
const WAYS: &[&str] = &[
    r#"Command::new("curl")"#,
    r#"Command::new("node")"#,
    r#"Command::new("python3")"#,
    r#"target().join("foreign"#,
    r#""{}/foreign/python"#,
    r#"("/proc/"#,
];
const KILL: &str = r#"Command::new("kill")"#;

/// One line if the file runs `kill`, or is part of the gate's tests and has such a way.
pub(super) fn fault(name: &str, text: &str) -> Option<String> {
    let is_test = name.starts_with("tests/") || name.contains("/tests/");
    // Long tests are skipped without any of these. Two crates cannot use the helpers.
    let is_exempt = [
        "/long",
        "tests/kubernetes/",
        "crates/catalog/",
        "crates/peer/",
        "src/released.rs",
    ]
    .iter()
    .any(|part| name.contains(part));
    let code = String::from_iter(text.split_whitespace());
    if code.contains(KILL) && name != "xtask/src/tidy/needs.rs" {
        return Some(format!(
            "{name}: a minimal system lacks the program `kill`; use `process::signal`"
        ));
    }
    let way = WAYS.iter().find(|way| code.contains(**way))?;
    (is_test && !is_exempt).then(|| format!("{name}: use the module `needs` instead of {way}"))
}

#[test]
fn direct_ways_are_found() {
    let text = "let python = target()\n    .join(\"foreign/python/bin/python\");";
    assert!(fault("tests/tests/cli/import.rs", text).is_some());
    assert!(fault("crates/lake/tests/lake/a.rs", r#"Command::new("node")"#).is_some());
    assert!(fault("crates/peer/tests/cluster/a.rs", KILL).is_some());
    assert_eq!(fault("xtask/src/prepare.rs", text), None);
    assert_eq!(
        fault("tests/src/curl.rs", r#"needs::program("curl")"#),
        None
    );
}
