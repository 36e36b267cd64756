//! Checks the manual: short guides, a complete index, and the paths that programs print.

use std::collections::BTreeMap;
use std::path::Path;

use super::prose::resolves;

const GUIDES: &[&str] = &["start/", "send/", "use/", "operate/"];
/// As `wc -w` counts them, so with code and tables.
const GUIDE_WORDS_MAX: usize = 800;
const ALL_GUIDES_WORDS_MAX: usize = 25_000;

const INDEX: &str = "README.md";
/// Pages with an index of their own: the start of their names, that index, and the start of its links.
const LISTS: &[(&str, &str, &str)] = &[
    ("monitoring/", "operate/monitoring.md", "../monitoring/"),
    (
        "internals/decisions/",
        "internals/architecture.md",
        "decisions/",
    ),
    ("upgrades/from-", "upgrades/README.md", "from-"),
];
/// Paths below `docs` in the responses, protos, clients and alert rules of releases.
const RELEASED: &str = include_str!("released_links.txt");

/// `pages` has the texts by their paths below `docs`.
pub(super) fn faults(pages: &BTreeMap<String, String>) -> Vec<String> {
    let (mut faults, mut total) = (Vec::new(), 0);
    for (name, text) in pages {
        if GUIDES.iter().any(|folder| name.starts_with(folder)) {
            let words = text.split_whitespace().count();
            total += words;
            if words > GUIDE_WORDS_MAX {
                faults.push(format!(
                    "docs/{name}: {words} words, limit {GUIDE_WORDS_MAX}; move details to the reference"
                ));
            }
        }
        let list = LISTS.iter().find(|(start, ..)| name.starts_with(start));
        let (start, index, link) = list.copied().unwrap_or(("", INDEX, ""));
        let link = format!("]({link}{})", &name[start.len()..]);
        let is_listed = pages.get(index).is_some_and(|text| text.contains(&link));
        let forwards = text.starts_with("Moved to ") && RELEASED.lines().any(|path| path == name);
        if name != INDEX && !is_listed && !forwards {
            faults.push(format!("docs/{name}: is not listed in docs/{index}"));
        }
    }
    if total > ALL_GUIDES_WORDS_MAX {
        faults.push(format!(
            "docs: the guides have {total} words, limit {ALL_GUIDES_WORDS_MAX}"
        ));
    }
    faults
}

pub(super) fn dead_released_links(root: &Path) -> Vec<String> {
    let index = root.join("docs").join(INDEX);
    let dead = RELEASED.lines().filter(|link| !resolves(&index, link));
    dead.map(|link| format!("docs/{link}: a release names it, so leave a page that forwards"))
        .collect()
}

/// Finds pages that a comment or a string names and that do not exist. A path in a folder that the
/// manual lacks is another project's.
pub(super) fn dead_paths(root: &Path, name: &str, text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"/.-_#".contains(c));
    let index = root.join("docs").join(INDEX);
    words
        .filter_map(|word| word.trim_matches(['.', '/']).strip_prefix("docs/"))
        .filter(|link| link.contains(".md") && !resolves(&index, link))
        .filter(|link| {
            index
                .with_file_name(link)
                .parent()
                .is_some_and(Path::exists)
        })
        .map(|link| format!("{name}: docs/{link} does not exist"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The faults of `count` listed pages in a folder.
    fn faults_of(folder: &str, count: usize, words: usize) -> usize {
        let (mut pages, mut index) = (BTreeMap::new(), String::new());
        for number in 0..count {
            index += &format!("[a]({folder}/{number}.md)");
            pages.insert(format!("{folder}/{number}.md"), "word ".repeat(words));
        }
        pages.insert(INDEX.to_owned(), index);
        faults(&pages).len()
    }

    #[test]
    fn long_guides_are_found() {
        assert_eq!(faults_of("use", 1, 800), 0);
        assert_eq!(faults_of("use", 1, 801), 1);
        assert_eq!(faults_of("send", 50, 500), 0);
        assert_eq!(faults_of("send", 50, 501), 1);
        assert_eq!(faults_of("reference", 50, 801), 0);
    }

    #[test]
    fn unlisted_pages_are_found() {
        for (name, text, expected) in [
            ("reference/a.md", "# A", 1),
            ("monitoring/WatershedNodeDown.md", "# A", 1),
            ("a.md", "Moved to b.", 1),
            ("sql.md", "Moved to b.", 0),
        ] {
            let pages = BTreeMap::from([(name.to_owned(), text.to_owned())]);
            assert_eq!(faults(&pages).len(), expected, "{name}");
        }
    }

    #[test]
    fn dead_paths_are_found() {
        let count = |page| dead_paths(&crate::root(), "a.rs", &format!("See docs/{page}.")).len();
        assert_eq!(
            ["README.md", "use/a.md", "README.md#a"].map(count),
            [0, 1, 1]
        );
        let empty = tempfile::tempdir().unwrap();
        assert_eq!(
            dead_released_links(empty.path()).len(),
            RELEASED.lines().count()
        );
    }
}
