//! The commands of `deploy/k8s/README.md`: its indented lines, by heading.

use std::collections::BTreeMap;

const TEXT: &str = include_str!("../../../deploy/k8s/README.md");

pub(crate) fn sections() -> BTreeMap<&'static str, String> {
    let mut sections = BTreeMap::<_, String>::new();
    let (mut heading, mut in_fence) = ("", false);
    for line in TEXT.lines() {
        in_fence ^= line.starts_with("```");
        if in_fence {
            continue;
        }
        if line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']);
        } else if let Some(command) = line.strip_prefix("    ") {
            sections.entry(heading).or_default().extend([command, "\n"]);
        }
    }
    sections
}

pub(crate) fn commands(heading: &str) -> String {
    sections()
        .remove(heading)
        .unwrap_or_else(|| panic!("the manual has no commands under {heading:?}"))
}
