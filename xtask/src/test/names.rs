//! Checks that filters name tests that exist. nextest accepts a name that matches nothing.

use std::fs;
use std::path::{Path, PathBuf};

const LONG: &str = r"/\blong::/";
const FILES_WITH_FILTERS: [&str; 4] = [
    ".config/nextest.toml",
    "xtask/src/test/common.rs",
    "xtask/src/test/prerequisites.rs",
    "xtask/src/test/releases.rs",
];

/// The Rust files below a folder, with their text.
fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension() == Some("rs".as_ref()) {
            found.push((path.clone(), fs::read_to_string(path).unwrap()));
        }
    }
    found
}

/// The arguments of `test(…)` in `text` that are neither an existing test nor an existing module.
fn unknown(text: &str) -> Vec<String> {
    let sources = [
        "chaos",
        "crates",
        "tests/tests",
        "tests/kubernetes",
        "xtask",
    ]
    .map(|name| sources(&crate::root().join(name)));
    let in_tests = |path: &Path| {
        let below_root = path.strip_prefix(crate::root()).unwrap();
        below_root
            .iter()
            .any(|name| name == "tests" || name == "xtask")
    };
    let has = |module: &str, part: &str| {
        // A module `long` may be inside its parent's file.
        let parent = module
            .strip_suffix("::long")
            .or((module == "long").then_some(""));
        let is_file = |path: &Path, module: &str| {
            module.is_empty() || path.ends_with(format!("{}.rs", module.replace("::", "/")))
        };
        sources.iter().flatten().any(|(path, text)| {
            let inline = parent.filter(|parent| is_file(path, parent));
            let (outer, inner) = text.split_once("mod long {").unwrap_or((text, ""));
            let is_inline = inline.is_some() && !inner.is_empty() && inner.contains(part);
            in_tests(path) && (is_inline || is_file(path, module) && outer.contains(part))
        })
    };
    let exists = |matcher: &str| {
        if let Some(path) = matcher.strip_prefix('=') {
            let (module, name) = path.rsplit_once("::").unwrap_or(("", path));
            return has(module, &format!("fn {name}()"));
        }
        let module = matcher
            .strip_prefix('#')
            .and_then(|glob| glob.strip_suffix("::*"));
        matcher == LONG || module.is_some_and(|module| has(module, ""))
    };
    text.lines()
        .filter(|line| !line.starts_with(['#', '/']))
        .flat_map(|line| line.split("test(").skip(1))
        .filter_map(|rest| rest.split(')').next())
        .filter(|matcher| !exists(matcher))
        .map(str::to_owned)
        .collect()
}

#[test]
fn filters_name_tests_that_exist() {
    for file in FILES_WITH_FILTERS {
        let unknown = unknown(&fs::read_to_string(crate::root().join(file)).unwrap());
        assert!(unknown.is_empty(), "{file}: no such test: {unknown:?}");
    }
}

#[test]
fn wrong_names_and_patterns_are_found() {
    let right = "test(=console::views) | test(#lake::crash::*) | test(=console::long::shop)";
    assert_eq!(unknown(right), [""; 0]);
    let wrong = [
        "=lake::crash::views",
        "=console::shop",
        "=console::long::views",
        "#gone::*",
        "lost",
    ];
    assert_eq!(
        unknown(&wrong.map(|name| format!("test({name})")).join("|")),
        wrong
    );
}

#[test]
fn retried_tests_are_listed_one_by_one() {
    let text = fs::read_to_string(crate::root().join(FILES_WITH_FILTERS[0])).unwrap();
    let config: toml::Table = text.parse().unwrap();
    for (name, profile) in config["profile"].as_table().unwrap() {
        assert!(profile.get("retries").is_none(), "{name} retries all tests");
        let overrides = profile.get("overrides").and_then(toml::Value::as_array);
        let retried = overrides
            .into_iter()
            .flatten()
            .filter(|one| one.get("retries").is_some());
        for part in retried.flat_map(|one| one["filter"].as_str().unwrap().split('|')) {
            assert!(part.trim().starts_with("test(="), "not one test: {part}");
        }
    }
}
