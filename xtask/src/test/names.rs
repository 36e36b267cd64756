//! Checks that filters name tests that exist. nextest accepts a name that matches nothing.

use std::fs;
use std::path::{Path, PathBuf};

const FILES_WITH_FILTERS: [&str; 3] = [
    ".config/nextest.toml",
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
    let sources = ["chaos", "crates", "tests/tests", "tests/kubernetes"]
        .map(|name| sources(&crate::root().join(name)));
    let has = |module: &str, part: &str| {
        let file = format!("{}.rs", module.replace("::", "/"));
        sources.iter().flatten().any(|(path, text)| {
            let is_test = path
                .strip_prefix(crate::root())
                .unwrap()
                .iter()
                .any(|name| name == "tests");
            is_test && (module.is_empty() || path.ends_with(&file)) && text.contains(part)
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
        module.is_some_and(|module| has(module, ""))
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
    let text = "test(=views) | test(#crash::*) | test(=crash::views) | test(#gone::*) | test(lost)";
    assert_eq!(unknown(text), ["=crash::views", "#gone::*", "lost"]);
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
