//! Checks that every dependency can be used under a permissive licence.

use std::path::Path;

use anyhow::Context as _;
use serde_json::Value;

use crate::process::output;

/// SPDX identifiers.
const ALLOWED: &[&str] = &[
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CC0-1.0",
    "ISC",
    "MIT",
    "Unicode-3.0",
    "Zlib",
    "bzip2-1.0.6",
];
/// The platforms that packages are made for.
const PLATFORMS: [&str; 2] = [
    "--filter-platform=x86_64-unknown-linux-gnu",
    "--filter-platform=aarch64-unknown-linux-gnu",
];

pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let metadata: Value = serde_json::from_str(&output(
        crate::as_from_a_shell()
            .args(["metadata", "--format-version=1", "--locked"])
            .args(PLATFORMS)
            .current_dir(root),
    )?)?;
    let packages = metadata["packages"]
        .as_array()
        .context("cargo metadata lists no packages")?;
    let refused: Vec<String> = packages
        .iter()
        .filter(|package| !package["license"].as_str().is_some_and(is_allowed))
        .map(|package| format!("{}: {}", package["name"], package["license"]))
        .collect();
    anyhow::ensure!(
        refused.is_empty(),
        "licences that xtask/src/licences.rs does not allow:\n{}",
        refused.join("\n")
    );
    Ok(())
}

/// Evaluates an SPDX expression. Older crates write `/` for `OR`.
fn is_allowed(expression: &str) -> bool {
    let spaced = expression
        .replace('/', " OR ")
        .replace('(', " ( ")
        .replace(')', " ) ");
    evaluate(&mut spaced.split_whitespace())
}

/// Reads up to the closing parenthesis. `AND` binds more tightly than `OR`.
fn evaluate(tokens: &mut std::str::SplitWhitespace<'_>) -> bool {
    let (mut earlier, mut current) = (false, None);
    while let Some(token) = tokens.next() {
        match token {
            ")" => break,
            "AND" => {}
            "OR" => earlier |= current.take() == Some(true),
            // An exception only grants more.
            "WITH" => _ = tokens.next(),
            "(" => current = Some(evaluate(tokens) && current != Some(false)),
            name => current = Some(ALLOWED.contains(&name) && current != Some(false)),
        }
    }
    earlier || current == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_need_one_allowed_choice() {
        for (expression, expected) in [
            ("MIT", true),
            ("", false),
            ("GPL-3.0-only", false),
            ("GPL-3.0-only/MIT", true),
            ("GPL-3.0-only AND MIT", false),
            ("MIT OR ISC AND GPL-3.0-only", true),
            ("(MIT OR ISC) AND GPL-3.0-only", false),
            ("ISC AND (GPL-3.0-only OR MIT) AND Zlib", true),
            ("Apache-2.0 WITH LLVM-exception", true),
        ] {
            assert_eq!(is_allowed(expression), expected, "{expression}");
        }
    }
}
