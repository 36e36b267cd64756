//! The crates in the binary, as a CycloneDX software bill of materials.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use serde_json::json;

use super::files::VERSION;
use crate::process::output;

pub(super) fn describe(root: &Path) -> anyhow::Result<String> {
    let mut cargo = crate::as_from_a_shell();
    cargo.args([
        "tree",
        "--package=watershed-cli",
        "--frozen",
        "--edges=normal,no-proc-macro",
        "--prefix=none",
        "--format={p}|{l}|",
    ]);
    let tree = output(cargo.current_dir(root))?;
    let lock: toml::Table = std::fs::read_to_string(root.join("Cargo.lock"))?.parse()?;
    let locked = lock
        .get("package")
        .and_then(toml::Value::as_array)
        .context("Cargo.lock has no packages")?;
    let mut components = BTreeMap::new();
    for line in tree.lines() {
        let (name, rest) = line
            .split_once(" v")
            .with_context(|| format!("cargo tree: {line}"))?;
        let version = rest.split([' ', '|']).next().unwrap_or_default();
        let mut component = json!({ "type": "library", "name": name, "version": version });
        if let Some(license) = rest.split('|').nth(1).filter(|license| !license.is_empty()) {
            component["licenses"] = json!([{ "expression": license.replace('/', " OR ") }]);
        }
        let package = locked.iter().find(|one| {
            one["name"].as_str() == Some(name) && one["version"].as_str() == Some(version)
        });
        // Crates of this workspace have no checksum and are not in the registry.
        if let Some(checksum) = package.and_then(|package| package.get("checksum")) {
            component["hashes"] = json!([{ "alg": "SHA-256", "content": checksum }]);
            component["purl"] = format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")).into();
        }
        components.insert((name, version), component);
    }
    Ok(serde_json::to_string_pretty(&json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": { "component": { "type": "application", "name": "watershed", "version": VERSION } },
        "components": components.values().collect::<Vec<_>>(),
    }))?)
}
