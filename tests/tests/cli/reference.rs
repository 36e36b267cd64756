//! The pages on settings, metrics and columns are generated from the code. `UPDATE_DOCS=1` rewrites them.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use toml::{Table, Value};
use watershed_schema::{Column, Kind};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const MARK: &str = "<!-- The rest is generated from doc comments; see CONTRIBUTING.md. -->\n";
const METRICS: &str = "crates/node/src/metric_descriptions.rs";

fn sources(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(entries) => entries
            .flatten()
            .map(|entry| sources(&entry.path()))
            .collect(),
        Err(_) => std::fs::read_to_string(path).unwrap_or_default(),
    }
}

fn read(paths: &[&str]) -> String {
    paths
        .iter()
        .map(|path| sources(&Path::new(ROOT).join(path)))
        .collect()
}

/// Returns name, definition and doc comment of each `name: definition` line in the block after `opening`.
fn documented<'a>(source: &'a str, opening: &str) -> Vec<(&'a str, &'a str, String)> {
    let (_, block) = source.split_once(opening).unwrap_or_default();
    let (mut items, mut doc) = (Vec::new(), String::new());
    let is_public = |line: &&str| *line != "}" && line.trim() != "#[serde(skip)]";
    for line in block.lines().take_while(is_public).map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            doc += &text.replace('|', "\\|");
        } else if let Some((name, definition)) = line.split_once(": ") {
            let name = name.rsplit(' ').next().unwrap_or(name);
            assert!(!doc.is_empty(), "{name} has no doc comment");
            items.push((
                name,
                definition.trim_end_matches([',', ';']),
                std::mem::take(&mut doc),
            ));
        }
    }
    items
}

fn assert_current(page: &str, generated: &str) {
    let text = read(&[page]);
    let (introduction, current) = text.split_once(MARK).expect("the page has the mark");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(
            Path::new(ROOT).join(page),
            [introduction, MARK, generated].concat(),
        )
        .expect("writes");
    } else {
        assert_eq!(
            current, generated,
            "{page} is outdated; run this test with UPDATE_DOCS=1"
        );
    }
}

fn settings_table(source: &str, type_name: &str, prefix: &str, defaults: &Table) -> String {
    let opening = |name: &str| format!("struct {} {{", name.rsplit("::").next().unwrap_or(name));
    let fields = documented(source, &opening(type_name));
    for key in defaults.keys() {
        assert!(
            fields.iter().any(|(name, ..)| name == key),
            "{prefix}{key} is not documented"
        );
    }
    let (mut rows, mut sections) = (String::new(), String::new());
    for (name, kind, doc) in fields {
        match defaults.get(name) {
            Some(Value::Table(inner)) if source.contains(&opening(kind)) => {
                let table = settings_table(source, kind, &format!("{prefix}{name}."), inner);
                sections += &format!("\n## `[{prefix}{name}]`\n{table}");
            }
            default => {
                let default = default
                    .map(|value| format!("`{value}`"))
                    .unwrap_or_default();
                rows += &format!("| `{name}` | {default} |{doc} |\n");
            }
        }
    }
    format!("\n| setting | default | meaning |\n|---|---|---|\n{rows}{sections}")
}

#[test]
fn settings_page_is_current() {
    let output = Command::new(watershed_tests::binary())
        .arg("config")
        .env_clear()
        .output();
    let printed = String::from_utf8(output.unwrap().stdout).unwrap();
    let lines = printed.lines().map(|line| match line.split_once('=') {
        Some((name, _)) if line.ends_with("# auto") => format!("{name}= 'auto'\n"),
        _ => format!("{line}\n"),
    });
    let defaults: Table = String::from_iter(lines).parse().unwrap();
    let source = read(&[
        "crates/node/src/config.rs",
        "crates/node/src/config",
        "crates/sources/src",
    ]);
    assert_current(
        "docs/reference/settings.md",
        &settings_table(&source, "Config", "", &defaults),
    );
}

#[test]
fn metrics_page_is_current_and_complete() {
    let source = read(&[METRICS]);
    let metrics = documented(&source, "describe! {");
    let code = read(&[
        "crates/node/src",
        "crates/protocols/src",
        "crates/service/src",
        "crates/backup/src",
        "crates/access/src",
        "crates/storage/src",
        "crates/streams/src",
        "crates/query/src",
        "crates/execution/src",
        "crates/actors/src",
        "crates/supervision/src",
        "crates/lake/src/cache.rs",
        "crates/lake/src/cache",
        "crates/lake/src/maintenance",
        "crates/lake/src/storage",
    ]);
    let literals = code
        .match_indices("\"watershed_")
        .filter_map(|(at, _)| code[at + 1..].split('"').next());
    let used: BTreeSet<&str> = literals
        .filter(|name| {
            name.bytes()
                .all(|byte| byte == b'_' || byte.is_ascii_lowercase())
        })
        .collect();
    let described: BTreeSet<&str> = metrics.iter().map(|(name, ..)| *name).collect();
    assert_eq!(
        &used ^ &described,
        BTreeSet::new(),
        "differences between the code and {METRICS}"
    );
    let rows: String = metrics
        .iter()
        .map(|(name, definition, doc)| {
            let (kind, labels) = definition.split_once(" by ").unwrap_or((definition, ""));
            format!("| `{name}` | {kind} | {labels} |{doc} |\n")
        })
        .collect();
    assert_current(
        "docs/reference/node-metrics.md",
        &format!("\n| metric | type | labels | meaning |\n|---|---|---|---|\n{rows}"),
    );
}

/// The headings of the registry's groups of columns.
const GROUPS: &[(&str, &str)] = &[
    ("CoreIdentity", "Identity"),
    ("CausalityChain", "Traces and sessions"),
    ("Actor", "Actor"),
    ("Resource", "Resource"),
    ("Timing", "Time"),
    ("Outcome", "Outcome"),
    ("FlexiblePayloads", "Payloads"),
    ("ServiceInfra", "Service and infrastructure"),
    ("HttpContext", "HTTP"),
    ("Rpc", "RPC"),
    ("MessagingQueue", "Messaging"),
    ("DatabaseCdc", "Databases"),
    ("Logging", "Logs"),
    ("OtelMetrics", "Metrics"),
    ("GeoLocation", "Location"),
    ("ClientDevice", "Client and device"),
    ("WebMarketing", "Pages and campaigns"),
    ("WebVitals", "Web vitals"),
    ("SessionReplay", "Session replay"),
    ("SnippetProxy", "Resource timing"),
    ("DoSpecific", "Domain events and actions"),
    ("BusinessEpcis", "Supply chain (EPCIS)"),
    ("PartitionInternal", "Storage"),
];

#[test]
fn columns_page_is_current() {
    let mut tables = String::new();
    for (group, heading) in GROUPS {
        tables += &format!("\n## {heading}\n\n| column | type | meaning |\n|---|---|---|\n");
        let specs = Column::ALL.iter().map(|column| column.spec());
        for spec in specs.filter(|spec| spec.group == *group) {
            let kind = match spec.kind {
                Kind::Text => "text",
                Kind::Json | Kind::Payload => "JSON",
                Kind::Int | Kind::Int32 => "integer",
                Kind::Float => "double",
                Kind::Bool => "boolean",
                Kind::Bytes => "bytes",
                Kind::Time => "timestamp",
            };
            let required = if spec.required { ", not null" } else { "" };
            tables += &format!("| `{}` | {kind}{required} | {} |\n", spec.name, spec.doc);
        }
    }
    let rows = tables.matches("\n| `").count();
    assert_eq!(rows, Column::ALL.len(), "a group has no heading");
    assert_current("docs/reference/columns.md", &tables);
}
