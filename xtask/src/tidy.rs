//! Project rules that no linter knows: dependencies between crates and modules, the shape of files, and prose.

mod boundaries;
mod clocks;
mod cycles;
mod futures;
mod layers;
mod manual;
mod needs;
mod properties;
mod prose;
mod walks;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use layers::{FOR_TESTS, LAYERS, Layer, OWNED};

/// Pure crates: no disk, no network in their manifests, no clock in their code.
const PURE: &[&str] = &["schema", "work", "sources"];
const IMPURE: &[&str] = &["tokio", "rusqlite", "tonic", "object_store"];
const CLOCKS: &[&str] = &["Utc::now", "Local::now", "SystemTime", "Instant"];

const EXTENSIONS: &[&str] = &[
    "rs", "md", "proto", "toml", "yaml", "js", "mjs", "ts", "py", "sh",
];
/// Names the terms that it refuses.
const TERMS_FILE: &str = "xtask/src/tidy/prose.rs";
const FILE_LINES_MAX: usize = 500;
/// Generated folders.
const NOT_OURS: &[&str] = &["target", "node_modules"];

/// Everything that breaks a rule, one line each.
pub(crate) fn faults(root: &Path) -> anyhow::Result<Vec<String>> {
    let (mut faults, mut manifests) = (Vec::new(), BTreeMap::new());
    for layer in LAYERS {
        let manifest = fs::read_to_string(root.join("crates").join(layer.name).join("Cargo.toml"))?;
        faults.extend(manifest_faults(layer, &manifest));
        manifests.insert(layer.name, manifest);
    }
    faults.extend(boundaries::dependency_faults(&manifests));
    let (mut sources, mut pages) = (Vec::new(), BTreeMap::new());
    for file in text_files(root)? {
        let name = file.strip_prefix(root)?.display().to_string();
        let text = fs::read_to_string(&file)?;
        if name.ends_with(".rs") {
            faults.extend(file_faults(&name, &text));
            faults.extend(properties::faults(&name, &text));
            faults.extend(boundaries::file_faults(&name, &text));
            faults.extend(walks::fault(&name, &text));
            faults.extend(needs::fault(&name, &text));
        }
        if name != TERMS_FILE {
            faults.extend(prose::violations(root, &name, &text));
        }
        faults.extend(manual::dead_paths(root, &name, &text));
        if name.ends_with(".rs") {
            sources.push((name, text));
        } else if let Some(page) = name.strip_prefix("docs/") {
            pages.insert(page.to_owned(), text);
        }
    }
    faults.extend(manual::faults(&pages));
    let listed = pages.get(clocks::PAGE).map_or("", String::as_str);
    faults.extend(clocks::faults(listed, &sources));
    faults.extend(manual::dead_released_links(root));
    let mut crates = BTreeMap::<_, Vec<_>>::new();
    for (name, text) in &sources {
        if let Some((folder, path)) = name.split_once("/src/") {
            crates
                .entry(folder)
                .or_default()
                .push((path, text.as_str()));
        }
    }
    for (folder, files) in crates {
        faults.extend(cycles::faults(folder, &files));
        let manifest = fs::read_to_string(root.join(folder).join("Cargo.toml"))?;
        faults.extend(unbuilt_tests(folder, &manifest, &files));
    }
    Ok(faults)
}

fn manifest_faults(layer: &Layer, manifest: &str) -> Vec<String> {
    let named: Vec<&str> = manifest
        .lines()
        .filter_map(|line| line.split_once(".workspace").map(|(name, _)| name))
        .collect();
    let of_tests = manifest
        .split_once("[dev-dependencies]")
        .map_or("", |(_, tests)| tests);
    let for_tests = |inside: &str| {
        (inside.starts_with("test-") || FOR_TESTS.contains(&(layer.name, inside)))
            && manifest.matches(&format!("watershed-{inside}")).count()
                == of_tests.matches(&format!("watershed-{inside}")).count()
    };
    let mut faults = Vec::new();
    for name in named {
        let inside = name.strip_prefix("watershed-");
        if inside.is_some_and(|inside| !layer.may_use.contains(&inside) && !for_tests(inside)) {
            faults.push(format!("crates/{}: may not use {name}", layer.name));
        }
        if OWNED.contains(&name) && !layer.owns.contains(&name) {
            faults.push(format!(
                "crates/{}: {name} belongs to other crates",
                layer.name
            ));
        }
        if PURE.contains(&layer.name) && IMPURE.contains(&name) {
            faults.push(format!(
                "crates/{}: is pure and may not use {name}",
                layer.name
            ));
        }
    }
    faults
}

/// Unit tests in a crate whose manifest turns them off would never run.
fn unbuilt_tests(folder: &str, manifest: &str, files: &[(&str, &str)]) -> Vec<String> {
    let mut library = manifest
        .lines()
        .skip_while(|line| *line != "[lib]")
        .take_while(|line| !line.is_empty());
    let is_off = library.any(|line| line == "test = false");
    let is_test = |line: &str| line.contains("#[test]") || line.contains("#[tokio::test");
    (files.iter())
        .filter(|(_, text)| is_off && text.lines().any(is_test))
        .map(|(path, _)| format!("{folder}/src/{path}: the crate has `test = false`, so its tests belong in {folder}/tests"))
        .collect()
}

fn file_faults(name: &str, text: &str) -> Vec<String> {
    let mut faults = Vec::new();
    if !text.starts_with("//!") {
        faults.push(format!(
            "{name}: the first line says what the file is (//!)"
        ));
    }
    let is_pure = PURE
        .iter()
        .any(|layer| name.starts_with(&format!("crates/{layer}/src/")));
    for clock in CLOCKS
        .iter()
        .filter(|clock| is_pure && text.contains(**clock))
    {
        faults.push(format!(
            "{name}: a pure crate has no clock, not {clock} either"
        ));
    }
    faults.extend(futures::faults(name, text));
    let lines = text.lines().count();
    if lines > FILE_LINES_MAX {
        faults.push(format!("{name}: {lines} lines, limit {FILE_LINES_MAX}"));
    }
    if name.ends_with("/mod.rs") {
        faults.push(format!("{name}: module files are foo.rs beside foo/"));
    }
    faults
}

fn text_files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let hidden = path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if path.is_dir()
            && !path.is_symlink()
            && !hidden
            && !NOT_OURS.iter().any(|name| path.ends_with(name))
        {
            files.extend(text_files(&path)?);
        } else if path
            .extension()
            .is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known))
        {
            files.push(path);
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests;
