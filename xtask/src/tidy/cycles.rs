//! Finds top-level modules of a crate that import each other in a circle.
//!
//! It reads paths that begin with `crate::`. A name that the crate's root re-exports counts for the
//! module that defines it. Unit tests may import anything.

use std::collections::{BTreeMap, BTreeSet};

/// The modules that each top-level module imports.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// One line for each group of modules in a cycle. `files` are paths below `src/`, and their text.
pub(super) fn faults(folder: &str, files: &[(&str, &str)]) -> Vec<String> {
    let imports = imports(files);
    let reached: Imports<'_> = (imports.keys())
        .map(|module| (*module, reachable(&imports, module)))
        .collect();
    let cycle = |(module, others): (&&str, &BTreeSet<&str>)| {
        let mutual = others
            .iter()
            .filter(|other| reached[*other].contains(module));
        let names: Vec<_> = mutual.copied().collect();
        (!names.is_empty()).then(|| {
            let names = names.join(", ");
            format!("{folder}: these modules import each other in a circle: {names}")
        })
    };
    let cycles: BTreeSet<_> = reached.iter().filter_map(cycle).collect();
    cycles.into_iter().collect()
}

fn imports<'a>(files: &[(&'a str, &'a str)]) -> Imports<'a> {
    let module_of = |path: &'a str| path.split(['/', '.']).next().unwrap_or(path);
    let (roots, files): (Vec<_>, Vec<_>) =
        (files.iter().copied()).partition(|(path, _)| matches!(*path, "lib.rs" | "main.rs"));
    let mut owners: BTreeMap<_, _> = (files.iter())
        .map(|(path, _)| (module_of(path), module_of(path)))
        .collect();
    for item in roots
        .iter()
        .flat_map(|(_, text)| code(text).split("use ").skip(1))
    {
        let item = item.split(';').next().unwrap_or_default();
        let mut names = names(item).skip_while(|name| matches!(*name, "crate" | "self"));
        if let Some(module) = names.next().and_then(|name| owners.get(name).copied()) {
            for name in names {
                owners.entry(name).or_insert(module);
            }
        }
    }
    let mut imports = Imports::new();
    for (path, text) in files {
        let (module, is_test) = (module_of(path), path.ends_with("tests.rs"));
        let text = if is_test { "" } else { code(text) };
        let mut used = first_segments(text, "crate::");
        if !path.contains('/') {
            used.extend(first_segments(text, "super::"));
        }
        let used = used
            .into_iter()
            .filter_map(|name| owners.get(name).copied());
        (imports.entry(module).or_default()).extend(used.filter(|other| *other != module));
    }
    imports
}

/// The text before the unit tests.
fn code(text: &str) -> &str {
    let parts = text.split_once("#[cfg(test)]\nmod tests {");
    parts.map_or(text, |(code, _)| code)
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|char: char| !char.is_alphanumeric() && char != '_')
        .filter(|name| !name.is_empty())
}

/// The names that follow `prefix` outside comments: `a` of `crate::a::b`, `a` and `c` of `crate::{a::b, c}`.
pub(super) fn first_segments<'a>(text: &'a str, prefix: &str) -> Vec<&'a str> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices(prefix) {
        let line = text[..at].rsplit('\n').next().unwrap_or_default();
        if line.trim_start().starts_with("//") {
            continue;
        }
        let rest = &text[at + prefix.len()..];
        let list = rest
            .strip_prefix('{')
            .and_then(|list| list.split(';').next());
        match list {
            Some(list) => found.extend(list.split(',').filter_map(|item| names(item).next())),
            None => found.extend(names(rest).next()),
        }
    }
    found
}

fn reachable<'a>(imports: &Imports<'a>, from: &str) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    let mut pending: Vec<_> = imports[from].iter().copied().collect();
    while let Some(module) = pending.pop() {
        if seen.insert(module) {
            pending.extend(&imports[module]);
        }
    }
    seen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycle_through_a_submodule_and_a_reexport_is_found() {
        let files = [
            ("lib.rs", "mod a;\npub use a::{One, Two};\n"),
            ("a.rs", "use crate::{d, b::Thing};\n"),
            ("b.rs", "mod inner;\n"),
            ("b/inner.rs", "fn f() { crate::c::g() }\n"),
            ("c.rs", "use super::Two;\n"),
            ("d.rs", ""),
        ];
        assert_eq!(
            faults("src", &files),
            ["src: these modules import each other in a circle: a, b, c"]
        );
    }

    #[test]
    fn comments_and_tests_make_no_cycle() {
        let files = [
            ("a.rs", "use crate::b;\n"),
            (
                "b.rs",
                "/// [`crate::a`]\n#[cfg(test)]\nmod tests {\nuse crate::a;\n}\n",
            ),
            ("b/tests.rs", "use crate::a;\n"),
        ];
        assert_eq!(faults("src", &files), [""; 0]);
    }
}
