//! Project rules that no linter knows: dependencies between crates and modules, the shape of files, and prose.

mod boundaries;
mod cycles;
mod futures;
mod properties;
mod prose;
mod walks;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// A crate, the workspace crates that it may use, and its restricted libraries.
struct Layer {
    name: &'static str,
    may_use: &'static [&'static str],
    owns: &'static [&'static str],
}

const fn layer(
    name: &'static str,
    may_use: &'static [&'static str],
    owns: &'static [&'static str],
) -> Layer {
    Layer {
        name,
        may_use,
        owns,
    }
}

const LAYERS: &[Layer] = &[
    layer("schema", &[], &["arrow-array"]),
    layer("work", &[], &[]),
    layer("memory", &["work"], &[]),
    layer("supervision", &[], &[]),
    layer("sample", &[], &["opentelemetry-proto"]),
    layer("visitor", &[], &[]),
    layer("grouping", &[], &[]),
    layer("traces", &["schema"], &[]),
    layer("pgtypes", &["schema", "work"], &[]),
    layer("promql", &[], &["promql-parser"]),
    layer("documents", &[], &[]),
    layer("panels", &["schema", "documents"], &[]),
    layer("alerts", &["schema", "panels", "promql", "documents"], &[]),
    layer(
        "policy",
        &["schema", "work", "documents", "traces", "sources"],
        &[],
    ),
    layer("sourcemaps", &["schema", "work", "grouping"], &[]),
    layer("usage", &["schema", "work"], &[]),
    layer(
        "notify",
        &["panels", "alerts", "documents"],
        &["rustls", "tokio-rustls"],
    ),
    layer("series", &["promql"], &[]),
    layer(
        "sources",
        &["schema", "work", "sample", "visitor", "grouping"],
        &["opentelemetry-proto"],
    ),
    layer("import", &["schema", "sources", "visitor"], &["parquet"]),
    layer(
        "cluster",
        &["supervision", "schema"],
        &["openraft", "hashring"],
    ),
    layer(
        "peer",
        &["supervision", "schema"],
        &[
            "ractor",
            "ractor_cluster",
            "rustls",
            "tokio-rustls",
            "aws-lc-rs",
            "rcgen",
        ],
    ),
    layer(
        "hot",
        &["supervision", "schema", "sample", "sources"],
        &["rusqlite"],
    ),
    layer("catalog", &["supervision"], &["rusqlite", "iceberg"]),
    layer(
        "lake",
        &[
            "supervision",
            "schema",
            "grouping",
            "traces",
            "catalog",
            "usage",
        ],
        &["iceberg", "iceberg-catalog-rest", "parquet", "object_store"],
    ),
    layer(
        "execution",
        &[
            "schema",
            "memory",
            "lake",
            "visitor",
            "grouping",
            "traces",
            "promql",
            "series",
            "pgtypes",
            "documents",
            "work",
        ],
        &["datafusion", "object_store"],
    ),
    layer(
        "query",
        &[
            "schema",
            "memory",
            "lake",
            "catalog",
            "execution",
            "traces",
            "promql",
            "series",
            "pgtypes",
            "work",
            "documents",
        ],
        &["datafusion", "object_store", "parquet", "tonic"],
    ),
    layer(
        "reports",
        &[
            "supervision",
            "schema",
            "memory",
            "query",
            "grouping",
            "traces",
            "panels",
            "alerts",
        ],
        &["datafusion"],
    ),
    layer(
        "actors",
        &[
            "supervision",
            "schema",
            "memory",
            "cluster",
            "hot",
            "lake",
            "catalog",
            "usage",
        ],
        &["ractor"],
    ),
    layer(
        "streams",
        &[
            "supervision",
            "schema",
            "memory",
            "hot",
            "lake",
            "query",
            "actors",
        ],
        &[],
    ),
    layer(
        "transport",
        &[
            "supervision",
            "schema",
            "cluster",
            "peer",
            "actors",
            "catalog",
            "lake",
            "memory",
            "sample",
            "sources",
        ],
        &["clap"],
    ),
    layer("client", &["schema"], &["tonic"]),
    layer(
        "pump",
        &["schema"],
        &["postgres-protocol", "rustls", "tokio-rustls", "aws-lc-rs"],
    ),
    layer(
        "storage",
        &["supervision", "schema", "hot", "catalog", "lake", "actors"],
        &["iceberg"],
    ),
    layer(
        "access",
        &[
            "supervision",
            "schema",
            "memory",
            "sources",
            "cluster",
            "hot",
            "lake",
            "actors",
            "storage",
        ],
        &["aws-lc-rs"],
    ),
    layer(
        "backup",
        &[
            "supervision",
            "schema",
            "hot",
            "lake",
            "actors",
            "client",
            "storage",
            "access",
            "policy",
            "sourcemaps",
        ],
        &["tonic", "object_store"],
    ),
    layer(
        "service",
        &[
            "supervision",
            "schema",
            "memory",
            "sources",
            "cluster",
            "hot",
            "lake",
            "query",
            "actors",
            "streams",
            "access",
            "backup",
            "reports",
            "traces",
            "promql",
            "series",
            "panels",
            "alerts",
            "notify",
            "policy",
            "sourcemaps",
            "usage",
            "work",
            "documents",
        ],
        &[],
    ),
    // `streams` and `sources` for their message formats, `client` for the generated gRPC services.
    layer(
        "protocols",
        &[
            "schema",
            "memory",
            "sources",
            "streams",
            "client",
            "access",
            "service",
            "promql",
            "series",
            "panels",
            "pgtypes",
            "policy",
            "documents",
        ],
        &["tonic", "axum", "opentelemetry-proto"],
    ),
    layer(
        "node",
        &[
            "transport",
            "supervision",
            "schema",
            "sample",
            "sources",
            "cluster",
            "lake",
            "query",
            "actors",
            "peer",
            "memory",
            "streams",
            "storage",
            "access",
            "backup",
            "service",
            "protocols",
            "notify",
            "panels",
            "policy",
            "documents",
        ],
        &["tonic", "axum", "rustls", "tokio-rustls"],
    ),
    layer(
        "cli",
        &[
            "supervision",
            "reports",
            "memory",
            "schema",
            "sources",
            "node",
            "storage",
            "backup",
            "client",
            "pump",
            "sample",
            "bench",
            "import",
            "traces",
            "protocols",
            "notify",
            "panels",
            "sourcemaps",
            "documents",
        ],
        &["clap", "tonic", "opentelemetry-proto"],
    ),
    layer(
        "bench",
        &["schema", "sources", "client", "sample"],
        &["clap", "rcgen", "tonic", "opentelemetry-proto"],
    ),
];

/// Crates that only their owners may name.
const OWNED: &[&str] = &[
    "opentelemetry-proto",
    "openraft",
    "hashring",
    "rusqlite",
    "iceberg",
    "iceberg-catalog-rest",
    "parquet",
    "object_store",
    "datafusion",
    "postgres-protocol",
    "ractor",
    "ractor_cluster",
    "rustls",
    "tokio-rustls",
    "aws-lc-rs",
    "rcgen",
    "tonic",
    "axum",
    "clap",
];

/// Dependencies that only tests may have: (crate, dependency).
const FOR_TESTS: &[(&str, &str)] = &[
    ("query", "reports"),
    ("documents", "promql"),
    ("cluster", "hot"),
    ("lake", "sample"),
    ("lake", "sources"),
];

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
    let mut sources = Vec::new();
    for file in text_files(root)? {
        let name = file.strip_prefix(root)?.display().to_string();
        let text = fs::read_to_string(&file)?;
        if name.ends_with(".rs") {
            faults.extend(file_faults(&name, &text));
            faults.extend(properties::faults(&name, &text));
            faults.extend(boundaries::file_faults(&name, &text));
            faults.extend(walks::fault(&name, &text));
        }
        if name != TERMS_FILE {
            faults.extend(prose::violations(root, &name, &text));
        }
        if name.ends_with(".rs") {
            sources.push((name, text));
        }
    }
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
