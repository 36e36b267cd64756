//! Compares the Rust client with that of each release: its items, their types, and the libraries that those name.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;

use crate::process::output;
use crate::test::releases::{COMMITS, unpack};
use crate::{prepare, root, without_lints};

/// The client exports all of the second.
const CRATES: [&str; 2] = ["watershed_client", "watershed_schema"];
/// Items that 0.1.4 had already removed or changed, by their released names: two messages between nodes,
/// a field of an error, an enum, and traits that prost derives only for some fields.
const REMOVED: &str = r"(?x) Peer(Doomed|Upkeep) | Rows::said | enum\ Value< # tidy: allow
    | (Copy|Eq|Hash)\ for\ (Archived|ControlCommand|CountRowsToDeleteResponse|RecentIds|RetentionPreview|RulePreview|StoredPolicy)$
    | (ControlCommand|RecentIds|RetentionPreview|RulePreview|StoredPolicy)::hash<";

/// A package outside the workspace, with the examples and the lock file of a checkout.
struct Program(tempfile::TempDir);

/// The public items of each of the [`CRATES`], as `public_api` prints them.
type Items = [Vec<String>; 2];

fn target() -> PathBuf {
    std::path::absolute(prepare::target(&root()).join("client")).unwrap()
}

impl Program {
    fn of(checkout: &Path) -> Self {
        let program = Self(tempfile::tempdir().unwrap());
        let own = |name| program.0.path().join(name);
        fs::copy(checkout.join("Cargo.lock"), own("Cargo.lock")).unwrap();
        let examples = checkout.join("crates/client/examples");
        std::os::unix::fs::symlink(examples, own("examples")).unwrap();
        program.depend_on(checkout, "");
        program
    }

    fn depend_on(&self, checkout: &Path, more: &str) {
        let manifest = format!(
            "package = {{ name = 'program', edition = '2024' }}
            profile.dev = {{ debug = false, incremental = false }}
            [dependencies]
            watershed-client.path = '{0}/crates/client'
            watershed-schema.path = '{0}/crates/schema'
            {more}",
            checkout.display()
        );
        fs::write(self.0.path().join("Cargo.toml"), manifest).unwrap();
    }

    fn cargo(&self, arguments: &str) -> Command {
        let mut cargo = without_lints();
        cargo.args(arguments.split(' ')).current_dir(&self.0);
        cargo.env("CARGO_TARGET_DIR", target());
        cargo
    }

    fn items(&self) -> Items {
        CRATES.map(|name| {
            let mut cargo = self.cargo("rustdoc --quiet --lib --package");
            cargo.arg(name.replace('_', "-"));
            cargo.args(["--", "-Zunstable-options", "--output-format=json"]);
            output(cargo.env("RUSTC_BOOTSTRAP", CRATES.join(","))).unwrap();
            let json = target().join(format!("doc/{name}.json"));
            let api = public_api::Builder::from_rustdoc_json(json).omit_blanket_impls(true);
            let api = api.build().unwrap();
            api.items().map(ToString::to_string).collect()
        })
    }

    /// The other crates that these items name.
    fn libraries(&self, items: &Items) -> BTreeSet<(String, String)> {
        let named = Regex::new(r"(?:[^:\w]|pub use \w+::)(\w+)").unwrap();
        let named = (items.iter().flatten()).flat_map(|item| named.captures_iter(item));
        let named = BTreeSet::from_iter(named.map(|found| found[1].to_owned()));
        let mut all = self.packages(u8::MAX);
        all.retain(|(name, _)| named.contains(&name.replace('-', "_")));
        all
    }

    /// The client's dependencies down to this depth, each with the part of its version that Cargo keeps.
    fn packages(&self, depth: u8) -> BTreeSet<(String, String)> {
        let mut cargo = self.cargo("tree --quiet --edges=normal --prefix=none");
        cargo.args(["--package=watershed-client", &format!("--depth={depth}")]);
        let package = Regex::new(r"(?m)^(\S+) v(0\.\d+|\d+)").unwrap();
        (package.captures_iter(&output(&mut cargo).unwrap()))
            .map(|found| (found[1].to_owned(), found[2].to_owned()))
            .filter(|(name, _)| !name.starts_with("watershed"))
            .collect()
    }
}

/// The items without what may change: the names of parameters, and the modules that define types.
fn signatures(items: &[String]) -> BTreeSet<String> {
    let rules = [
        (r"\b(\w+::)(?:[a-z_0-9]+::)+([A-Z])", "$1$2"),
        (r"([( ])[a-z_0-9]+: ", "$1"),
        (r"watershed_(client|schema)::", ""),
    ];
    let rules = rules.map(|(from, to)| (Regex::new(from).unwrap(), to));
    let plain = |item: &String| {
        (rules.iter()).fold(item.clone(), |item, (from, to)| {
            from.replace_all(&item, *to).into_owned()
        })
    };
    // Programs cannot name this trait.
    let items = items.iter().filter(|item| !item.contains("::Freeze for"));
    items.map(plain).collect()
}

/// The changes that can break a program. Protobuf's messages may gain fields.
fn breaks(old: &Items, new: &Items) -> Vec<String> {
    let [before, after] = [old, new].map(|items| signatures(&items.concat()));
    let mut all = Vec::from_iter(before.difference(&after).cloned());
    let declared = Regex::new(r"pub (?:struct|enum|trait|mod|use|type) ([\w:]+)").unwrap();
    let paths = |items: &[String]| -> BTreeSet<String> {
        let found = items.iter().filter_map(|item| declared.captures(item));
        found.map(|found| found[1].to_owned()).collect()
    };
    all.extend(paths(&old[0]).difference(&paths(&new[0])).cloned());
    // A program may list all members of a type, unless that is non-exhaustive or has no public one.
    let member = Regex::new(r"^pub (\w+)::").unwrap();
    let [before, after] = [old, new].map(|items| signatures(&items[0]));
    for added in after.difference(&before) {
        if let Some(found) = member.captures(added)
            && before.iter().any(|item| item.starts_with(&found[0]))
            && (["struct", "enum"].iter())
                .any(|kind| before.contains(&format!("pub {kind} {}", &found[1])))
        {
            all.push(format!("new: {added}"));
        }
    }
    all
}

#[test]
fn changed_types_moved_items_and_new_variants_are_breaks() {
    let old = [
        "pub enum watershed_client::Start",
        "pub watershed_client::Start::Now",
        "pub fn watershed_client::open(url: &str) -> tonic::status::Status",
    ];
    let count = |from: &str, to: &str| {
        let new = old.join("\n").replace(from, to);
        let new = new.lines().map(str::to_owned).collect();
        let old = old.map(str::to_owned).into();
        breaks(&[old, Vec::new()], &[new, Vec::new()]).len()
    };
    assert_eq!(count("url:", "address:"), 0);
    assert_eq!(count("status::", "reply::"), 0);
    assert_eq!(count("Now", "Now\npub struct watershed_client::Other"), 0);
    assert_eq!(count("&str", "u64"), 1);
    assert_eq!(count("client::Start", "client::start::Start"), 1);
    assert_eq!(count("Now", "Now\npub watershed_client::Start::Later"), 1);
}

fn compare_with(commit: &str) {
    let release = tempfile::tempdir().unwrap();
    unpack(&root(), commit, release.path()).unwrap();
    let (today, program) = (Program::of(&root()), Program::of(release.path()));
    let (old, removed) = (program.items(), Regex::new(REMOVED).unwrap());
    let mut found = breaks(&old, &today.items());
    found.retain(|item| !removed.is_match(item));
    assert!(found.is_empty(), "{found:#?}");

    let libraries = program.libraries(&old);
    assert!(libraries.iter().any(|(name, _)| name == "arrow-array"));
    // A program without a lock file gets the versions of the last release.
    if COMMITS.last() == Some(&commit) {
        assert_eq!(today.libraries(&old), libraries);
    }
    // As a program does, the examples depend on some of those libraries themselves.
    let own = |(name, version)| {
        format!("{name} = {{ version = '{version}', default-features = false }}\n")
    };
    let more = String::from_iter(program.packages(1).into_iter().map(own));
    program.depend_on(&root(), &more);
    assert_eq!(program.libraries(&old), libraries);
    output(&mut program.cargo("check --quiet --examples")).unwrap();
}

mod long {
    use super::{COMMITS, compare_with};

    const _: () = assert!(COMMITS.len() == 5, "each release needs a test");

    #[test]
    fn programs_of_release_1_keep_their_types() {
        compare_with(COMMITS[0]);
    }

    #[test]
    fn programs_of_release_2_keep_their_types() {
        compare_with(COMMITS[1]);
    }

    #[test]
    fn programs_of_release_3_keep_their_types() {
        compare_with(COMMITS[2]);
    }

    #[test]
    fn programs_of_release_4_keep_their_types() {
        compare_with(COMMITS[3]);
    }

    #[test]
    fn programs_of_release_5_keep_their_types() {
        compare_with(COMMITS[4]);
    }
}
