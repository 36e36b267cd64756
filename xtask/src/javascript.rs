//! Checks of the JavaScript and TypeScript: Biome lints all of it (`biome.jsonc`), and `tsc --strict` checks the types
//! of the client, and of the console (`tsconfig.json`).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::prepare;

pub(crate) fn lint(root: &Path) -> anyhow::Result<()> {
    let tools = install(root)?;
    prepare::run(tool(&tools, "biome", root).args(["ci", "--error-on-warnings"]))?;
    prepare::run(tool(&tools, "tsc", root).args(["--noEmit", "--project", "clients/typescript"]))?;
    // The packages are outside the checkout, where tsc does not look by itself.
    let project = format!(r#"{{"extends": {:?}}}"#, root.join("tsconfig.json"));
    fs::write(tools.join("tsconfig.json"), project)?;
    prepare::run(tool(&tools, "tsc", root).arg("--project").arg(&tools))
}

pub(crate) fn fix(root: &Path) -> anyhow::Result<()> {
    prepare::run(tool(&install(root)?, "biome", root).args(["check", "--write"]))
}

fn install(root: &Path) -> anyhow::Result<PathBuf> {
    let tools = std::path::absolute(prepare::target(root).join("foreign/lint"))?;
    prepare::node(&root.join("tests/foreign/lint/package.json"), &tools)?;
    Ok(tools)
}

fn tool(tools: &Path, name: &str, root: &Path) -> Command {
    let mut command = Command::new(tools.join("node_modules/.bin").join(name));
    command.current_dir(root);
    command
}
