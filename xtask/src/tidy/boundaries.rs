//! Keeps features out of the core, also through other crates, and some jobs in one place each.

use std::collections::{BTreeMap, BTreeSet};

/// A crate, and those that it may not depend on in any way. Its tests may.
const APART: &[(&str, &[&str])] = &[
    (
        "actors",
        &["alerts", "panels", "promql", "policy", "sources"],
    ),
    ("policy", &["panels", "promql"]),
    ("query", &["sources"]),
    ("reports", &["sources"]),
];

/// The crates of the server that use the client, and the names that they may take. None is SQL.
const OF_CLIENT: &[(&str, &[&str])] = &[
    ("protocols", &["services", "Start"]),
    ("backup", &["services", "Client", "Error"]),
];

/// Code that repeats a mechanism, the file that may have it, and the name to use.
const ONCE: &[(&str, &str, &str)] = &[
    (
        "humantime::parse_duration",
        "documents/tests/durations.rs",
        "watershed_documents::duration",
    ),
    (
        r#", "''")"#,
        "schema/src/sql.rs",
        "watershed_schema::sql::literal",
    ),
    (
        "const DAY_US",
        "schema/src/lib.rs",
        "watershed_schema::DAY_US",
    ),
];

/// One line for each forbidden dependency. `manifests` has the `Cargo.toml` of each crate.
pub(super) fn dependency_faults(manifests: &BTreeMap<&str, String>) -> Vec<String> {
    let mut faults = Vec::new();
    for (name, forbidden) in APART {
        let (mut seen, mut paths) = (BTreeSet::new(), vec![(*name, (*name).to_owned())]);
        while let Some((last, path)) = paths.pop() {
            if forbidden.contains(&last) {
                faults.push(format!("crates/{name}: may not depend on {last}: {path}"));
                continue;
            }
            let used = manifests
                .get(last)
                .into_iter()
                .flat_map(|text| dependencies(text));
            let new = used.filter(|next| seen.insert(*next));
            paths.extend(new.map(|next| (next, format!("{path} -> {next}"))));
        }
    }
    faults
}

/// The crates of the workspace that a manifest names outside `[dev-dependencies]`.
fn dependencies(manifest: &str) -> impl Iterator<Item = &str> {
    let tables = manifest.split("\n[");
    let tables = tables.filter(|table| !table.starts_with("dev-dependencies]"));
    let lines = tables.flat_map(str::lines);
    lines.filter_map(|line| line.strip_prefix("watershed-")?.split(['.', ' ']).next())
}

/// One line for each repeated mechanism in a Rust file, and for each name that it may not take from the client.
pub(super) fn file_faults(name: &str, text: &str) -> Vec<String> {
    let Some(path) = name.strip_prefix("crates/") else {
        return Vec::new();
    };
    let repeated = (ONCE.iter()).filter(|(code, home, _)| path != *home && text.contains(code));
    let mut faults = Vec::from_iter(repeated.map(|(.., wanted)| format!("{name}: use {wanted}")));
    for (_, allowed) in
        (OF_CLIENT.iter()).filter(|(user, _)| path.starts_with(&format!("{user}/src/")))
    {
        let taken = super::cycles::first_segments(text, "watershed_client::");
        let taken = taken.into_iter().filter(|one| !allowed.contains(one));
        faults.extend(
            taken.map(|one| format!("{name}: the server may not take {one} from the client")),
        );
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependency_through_another_crate_is_found() {
        let manifests = [
            (
                "actors",
                "[package]\n[dependencies]\nwatershed-lake.workspace = true\n[dev-dependencies]\nwatershed-alerts.workspace = true\n",
            ),
            (
                "lake",
                "[package]\n[dependencies]\nwatershed-panels = { workspace = true }\n",
            ),
        ];
        let manifests = BTreeMap::from(manifests.map(|(name, text)| (name, text.to_owned())));
        assert_eq!(
            dependency_faults(&manifests),
            ["crates/actors: may not depend on panels: actors -> lake -> panels"]
        );
    }

    #[test]
    fn sql_of_the_client_is_found() {
        let text = "use watershed_client::{Search, Start};\n";
        assert_eq!(
            file_faults("crates/protocols/src/a.rs", text),
            ["crates/protocols/src/a.rs: the server may not take Search from the client"]
        );
        assert_eq!(file_faults("crates/cli/src/a.rs", text), [""; 0]);
    }

    #[test]
    fn second_mechanism_is_found() {
        for (code, home, _) in ONCE {
            assert_eq!(file_faults("crates/lake/src/a.rs", code).len(), 1, "{code}");
            assert_eq!(file_faults(&format!("crates/{home}"), code), [""; 0]);
        }
    }
}
