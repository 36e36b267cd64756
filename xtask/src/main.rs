//! Development tasks: lints, tests and packages.

#[cfg(test)]
mod client;
mod dist;
mod javascript;
#[cfg(test)]
mod macos;
mod package;
mod prepare;
mod process;
mod steps;
mod test;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const HELP: &str = "cargo xtask <task>

  test     the gate; --all adds the long tests, --ci fails if a prerequisite is missing
           --part=K/N runs the Kth of N parts
  rotate   SECONDS: for that long, starts the long tests that passed least recently
  lint     format, tidy, licences, advisories, workflows, JavaScript, Python, clippy
  tidy     project rules: layers, terms, links
  doc      builds the API documentation, and fails on a warning
  prepare  installs the gate's programs into the target folder; --all adds those of the long tests
           --system installs Debian's packages on the machine instead, and needs root
  package  packages the client crate and builds its example outside the workspace
  dist     builds the archive, .deb, container image, checksums and SBOM
  fix      formats and applies clippy's suggestions
";

fn main() -> ExitCode {
    let task = std::env::args().nth(1).unwrap_or_default();
    let done = match task.as_str() {
        "lint" => lint(),
        "tidy" => tidy(),
        "doc" => test::document(&root()),
        "prepare" => prepare::task(&root(), std::env::args().skip(2)),
        "test" => test::Options::parse(std::env::args().skip(2))
            .and_then(|options| test::run(&root(), options)),
        "rotate" => test::rotation::run(&root(), std::env::args().nth(2)),
        "dist" => dist::run(&root(), std::env::args().skip(2)),
        "package" => package::check(&root()),
        "fix" => fix(),
        _ => Err(anyhow::anyhow!("{HELP}")),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

#[expect(clippy::print_stderr, reason = "a program for people")]
fn report(line: &str) {
    eprintln!("{line}");
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("invariant: xtask is in the workspace")
        .to_owned()
}

/// Cargo without this package's variables, which would rebuild `ring` and everything above it.
fn as_from_a_shell() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    let reported =
        |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars().filter(|(name, _)| reported(name)) {
        cargo.env_remove(name);
    }
    cargo
}

/// Names a program that compiles the workspace's crates. With clippy, one build also lints.
const WRAPPER: &str = "RUSTC_WORKSPACE_WRAPPER";

/// Cargo for code that is not this workspace's.
fn without_lints() -> Command {
    let mut cargo = as_from_a_shell();
    cargo.env_remove(WRAPPER);
    cargo
}

fn cargo(arguments: &[&str]) -> anyhow::Result<()> {
    report(&format!("+ cargo {}", arguments.join(" ")));
    let status = as_from_a_shell()
        .args(arguments)
        .current_dir(root())
        .status()?;
    anyhow::ensure!(status.success(), "cargo {} failed", arguments.join(" "));
    Ok(())
}

fn lint() -> anyhow::Result<()> {
    let (root, mut steps) = (root(), steps::Steps::default());
    steps.run("format", || cargo(&["fmt", "--all", "--check"]))?;
    steps.run("tidy", tidy)?;
    steps.run("licences and advisories", || dependencies(&root))?;
    steps.run("workflows and their script", || {
        let shellcheck = prepare::unpacked::SHELLCHECK.program(&root)?;
        prepare::run(Command::new(&shellcheck).arg(root.join(dist::TRIAL)))?;
        let mut actionlint = Command::new(prepare::unpacked::ACTIONLINT.program(&root)?);
        actionlint.arg("-shellcheck").arg(shellcheck);
        let files = std::fs::read_dir(root.join(".github/workflows"))?;
        prepare::run(actionlint.args(files.flatten().map(|file| file.path())))
    })?;
    steps.run("JavaScript", || javascript::lint(&root))?;
    steps.run("Python", || {
        prepare::python(&root)?;
        let ruff = prepare::target(&root).join("foreign/python/bin/ruff");
        prepare::run(Command::new(ruff).args(["check", "--no-cache"]).arg(&root))
    })?;
    steps.run("Python's types", || {
        let mypy = std::path::absolute(prepare::target(&root).join("foreign/python/bin/mypy"))?;
        prepare::run(
            Command::new(mypy)
                .arg("--cache-dir=/dev/null")
                .current_dir(&root),
        )
    })?;
    steps.run("figures", || {
        let script = root.join("bench/publish.py");
        prepare::run(Command::new("python3").arg("-B").arg(script).arg("--check"))
    })?;
    if std::env::var_os(WRAPPER).is_some_and(|wrapper| wrapper == "clippy-driver") {
        report("clippy runs in the build of the tests");
    } else {
        steps.run("clippy", || {
            cargo(&["clippy", "--workspace", "--all-targets", "--", "-Dwarnings"])
        })?;
    }
    steps.report();
    Ok(())
}

fn dependencies(root: &Path) -> anyhow::Result<()> {
    let program = prepare::unpacked::CARGO_DENY.program(root)?;
    let deny = |arguments: &[&str]| {
        let mut deny = Command::new(&program);
        deny.args(["--workspace", "--locked"]).args(arguments);
        deny.current_dir(root);
        deny
    };
    prepare::run(&mut deny(&["check", "licenses", "--hide-inclusion-graph"]))?;
    if deny(&["fetch", "db"]).output()?.status.success() {
        prepare::run(&mut deny(&["check", "advisories", "--disable-fetch"]))
    } else {
        report("advisories are NOT checked: RustSec's database cannot be reached");
        Ok(())
    }
}

fn tidy() -> anyhow::Result<()> {
    let faults = tidy::faults(&root())?;
    anyhow::ensure!(
        faults.is_empty(),
        "tidy: {} faults\n{}",
        faults.len(),
        faults.join("\n")
    );
    Ok(())
}

fn fix() -> anyhow::Result<()> {
    javascript::fix(&root())?;
    cargo(&[
        "clippy",
        "--workspace",
        "--all-targets",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
    ])?;
    cargo(&["fmt", "--all"])
}
