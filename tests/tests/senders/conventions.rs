//! Compares the attribute table with the registry of the semantic conventions, as published in
//! `@opentelemetry/semantic-conventions`. `--nocapture` lists every unmapped name with its reason.

use std::collections::BTreeMap;

use watershed_schema::conventions::ATTRIBUTES;
use watershed_tests::needs;

/// Paragraphs of a reason and the names that it covers. A trailing `*` makes a name a prefix.
const UNMAPPED: &str = include_str!("unmapped_attributes.txt");
/// Names that SDKs and Cloudflare send but the package does not list.
const UNLISTED: [&str; 8] = [
    "browser.user_agent",
    "cloud.zone",
    "messaging.source.name",
    "cloudflare.asn",
    "cloudflare.colo",
    "geo.country.code",
    "geo.locality.region",
    "geo.timezone",
];

/// Attribute names, each with its replacement if it was renamed.
fn registry() -> BTreeMap<String, Option<String>> {
    let package = needs::foreign("node/node_modules/@opentelemetry/semantic-conventions/dist");
    let mut names = BTreeMap::new();
    for file in [
        "trace/SemanticAttributes",
        "resource/SemanticResourceAttributes",
        "stable_attributes",
        "experimental_attributes",
    ] {
        let text = std::fs::read_to_string(package.join(format!("{file}.d.mts")))
            .expect("run `cargo xtask prepare`");
        for item in text.split("/**") {
            let Some((comment, declaration)) = item.split_once("declare const ") else {
                continue;
            };
            let is_attribute = ["ATTR_", "SEMATTRS_", "SEMRESATTRS_"]
                .iter()
                .any(|prefix| declaration.starts_with(prefix));
            if let Some(name) = declaration
                .lines()
                .next()
                .unwrap()
                .split('"')
                .nth(1)
                .filter(|_| is_attribute)
            {
                let replacement = comment
                    .split_once("@deprecated Replaced by `")
                    .and_then(|(_, rest)| rest.split_once('`'));
                // A name that was split into several has no single replacement.
                let replacement = replacement
                    .filter(|(_, rest)| !rest.starts_with(" and"))
                    .map(|(name, _)| name);
                names.insert(name.to_owned(), replacement.map(str::to_owned));
            }
        }
    }
    assert!(names.len() > 700, "{}", names.len());
    names
}

fn reason(name: &str) -> Option<&'static str> {
    let covers = |pattern: &str| {
        pattern
            .strip_suffix('*')
            .map_or(pattern == name, |prefix| name.starts_with(prefix))
    };
    let mut paragraphs = UNMAPPED
        .split("\n\n")
        .filter_map(|paragraph| paragraph.split_once('\n'));
    paragraphs
        .find(|(_, names)| names.split_whitespace().any(covers))
        .map(|(reason, _)| reason)
}

#[test]
fn every_registry_attribute_is_mapped_or_explained() {
    let (registry, table) = (registry(), BTreeMap::from_iter(ATTRIBUTES.iter().copied()));
    let mut problems = Vec::new();
    for (name, replacement) in &registry {
        let column = table.get(name.as_str());
        match (column, reason(name)) {
            (None, None) => problems.push(format!("{name} has neither a column nor a reason")),
            (None, Some(reason)) => println!("{name}: {reason}"),
            _ => {}
        }
        if let Some(new) = replacement
            .as_deref()
            .filter(|new| registry.contains_key(*new) && table.get(new) != column)
        {
            problems.push(format!(
                "{name} and its replacement {new} differ in their column"
            ));
        }
    }
    let unknown = table
        .keys()
        .filter(|name| !registry.contains_key(**name) && !UNLISTED.contains(name));
    problems.extend(unknown.map(|name| format!("{name} is not in the registry")));
    assert!(problems.is_empty(), "{problems:#?}");
}
