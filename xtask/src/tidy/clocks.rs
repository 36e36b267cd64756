//! Checks that the manual lists each module that reads the wall clock, and no other.

use std::collections::BTreeSet;

/// Below `docs/`.
pub(super) const PAGE: &str = "reference/clocks.md";
/// The heading of the page's last section, which has the modules.
const SECTION: &str = "## In the code";
/// The libraries' ways to the wall clock, and ours.
const READS: &[&str] = &[
    "SystemTime::now",
    "Utc::now",
    "Local::now",
    "UNIX_EPOCH.elapsed",
    "now_us()",
    "now_ms()",
    "now_s()",
    ".trusted_us()",
    ".cautious_us()",
];

/// `service/ruler` for `crates/service/src/ruler.rs`; `None` for tests and their helpers.
fn module(name: &str) -> Option<String> {
    let (folder, path) = name.strip_prefix("crates/")?.split_once("/src/")?;
    let path = path.strip_suffix(".rs")?;
    let is_test = folder.starts_with("test-") || path.split('/').any(|part| part == "tests");
    (!is_test).then(|| format!("{folder}/{path}"))
}

fn reads_clock(text: &str) -> bool {
    let code = text.split("#[cfg(test)]\nmod tests {").next();
    let mut lines = code.unwrap_or_default().lines();
    lines.any(|line| {
        !line.trim_start().starts_with("//") && READS.iter().any(|read| line.contains(read))
    })
}

/// One line for each module that is missing from the page, or is there in vain.
pub(super) fn faults(page: &str, sources: &[(String, String)]) -> Vec<String> {
    let section = page.split_once(SECTION).unwrap_or_default().1;
    let rows = section.lines().filter(|line| line.starts_with('|'));
    let listed = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
    let listed = BTreeSet::from_iter(listed.map(str::to_owned));
    let readers = sources.iter().filter(|(_, text)| reads_clock(text));
    let readers = BTreeSet::from_iter(readers.filter_map(|(name, _)| module(name)));
    let missing = readers.difference(&listed).map(|module| {
        format!("docs/{PAGE}: `{module}` reads the wall clock: list it, and describe what a jump does to it")
    });
    let stale = (listed.difference(&readers))
        .map(|module| format!("docs/{PAGE}: `{module}` does not read the wall clock: remove it"));
    missing.chain(stale).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_and_stale_modules_are_found() {
        let page = "`hot/log`\n## In the code\n| a use | `lake/table`, `lake/gone` |";
        let sources = [
            ("crates/lake/src/table.rs", "let now = Utc::now();"),
            ("crates/hot/src/log.rs", "at_us: now_us(),"),
            ("crates/hot/src/log/tests.rs", "now_us()"),
            (
                "crates/hot/src/file.rs",
                "// Not now_us().\n#[cfg(test)]\nmod tests {\nnow_us()",
            ),
        ];
        let sources = sources.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let faults = faults(page, &sources);
        assert_eq!(faults.len(), 2, "{faults:?}");
        assert!(faults[0].contains("`hot/log` reads"), "{faults:?}");
        assert!(faults[1].contains("`lake/gone` does not"), "{faults:?}");
    }
}
