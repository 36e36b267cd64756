//! Development tasks: lints, tests and packages.

mod deploy;
mod dist;
mod javascript;
mod package;
mod prepare;
mod process;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

const HELP: &str = "cargo xtask <task>

  verify   lint, API documentation and test
  lint     format, clippy, tidy
  tidy     project rules: layers, terms, links
  prepare  installs the foreign clients that tests need, if absent
  deploy   renders and checks the manifests of deploy/k8s
  test     prepares, checks the manifests, then runs all tests
  package  packages the client crate and builds its example outside the workspace
  dist     builds the archive, .deb, container image, checksums and SBOM
  fix      formats and applies clippy's suggestions
";

fn main() -> ExitCode {
    let task = std::env::args().nth(1).unwrap_or_default();
    let done = match task.as_str() {
        "verify" => verify(),
        "lint" => lint(),
        "tidy" => tidy(),
        "prepare" => prepare::prepare(&root()),
        "deploy" => deploy(),
        "test" => test(),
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

fn cargo(arguments: &[&str]) -> anyhow::Result<()> {
    report(&format!("+ cargo {}", arguments.join(" ")));
    let status = as_from_a_shell()
        .args(arguments)
        .current_dir(root())
        .status()?;
    anyhow::ensure!(status.success(), "cargo {} failed", arguments.join(" "));
    Ok(())
}

fn verify() -> anyhow::Result<()> {
    lint()?;
    document()?;
    test()
}

fn lint() -> anyhow::Result<()> {
    cargo(&["fmt", "--all", "--check"])?;
    tidy()?;
    javascript::lint(&root())?;
    prepare::python(&root())?;
    let ruff = prepare::target(&root()).join("foreign/python/bin/ruff");
    prepare::run(Command::new(ruff).args(["check", "--no-cache"]).arg(root()))?;
    cargo(&[
        "clippy",
        "--workspace",
        "--all-targets",
        "--",
        "-D",
        "warnings",
    ])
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

fn document() -> anyhow::Result<()> {
    report("+ cargo doc --workspace --no-deps");
    let status = as_from_a_shell()
        .args(["doc", "--workspace", "--no-deps", "--quiet"])
        .env("RUSTDOCFLAGS", "-D warnings")
        .current_dir(root())
        .status()?;
    anyhow::ensure!(status.success(), "cargo doc failed");
    Ok(())
}

fn deploy() -> anyhow::Result<()> {
    prepare::python(&root())?;
    deploy::check(&root())
}

/// Tests run the binary with its fail points, which do nothing unless `FAILPOINTS` is set.
const FAILPOINTS: &str = "watershed-cli/failpoints";

/// Doc tests first: the last lines are those of the runner of all other tests.
fn test() -> anyhow::Result<()> {
    prepare::prepare(&root())?;
    deploy()?;
    // Together: tests have features of their own, and everything below them would be built once with and once without.
    cargo(&[
        "build",
        "--workspace",
        "--bins",
        "--tests",
        "--examples",
        "--features",
        FAILPOINTS,
    ])?;
    cargo(&[
        "test",
        "--workspace",
        "--doc",
        "--quiet",
        "--features",
        FAILPOINTS,
    ])?;
    package::check(&root())?;
    let nextest = Command::new(env!("CARGO"))
        .args(["nextest", "--version"])
        .output()
        .is_ok_and(|output| output.status.success());
    if nextest {
        cargo(&[
            "nextest",
            "run",
            "--workspace",
            "--no-fail-fast",
            "--features",
            FAILPOINTS,
        ])
    } else {
        cargo(&[
            "test",
            "--workspace",
            "--tests",
            "--no-fail-fast",
            "--features",
            FAILPOINTS,
        ])
    }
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
