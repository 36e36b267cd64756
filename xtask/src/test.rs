//! `cargo xtask test`: the gate, and with `--all` the long suites of `.config/nextest.toml` too.

#[cfg(test)]
mod names;
mod prerequisites;
mod releases;

use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

use crate::process::output;
use crate::steps::Steps;
use crate::{cargo, prepare};
use prerequisites::Missing;

/// Tests run the binary with its fail points, which do nothing unless `FAILPOINTS` is set.
const WORKSPACE: [&str; 3] = ["--workspace", "--features", "watershed-cli/failpoints"];
/// Random requests for each tier in the gate's tests of tenant isolation.
const GATE_TENANTS_REQUESTS: &str = "20";

#[derive(Default, Clone, Copy)]
pub(crate) struct Options {
    /// Adds the long suites.
    all: bool,
    /// A missing prerequisite is a failure unless `TEST_WITHOUT` names it, and the listed tests are retried.
    ci: bool,
}

impl Options {
    pub(crate) fn parse(flags: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self::default();
        for flag in flags {
            match flag.as_str() {
                "--all" => options.all = true,
                "--ci" => options.ci = true,
                _ => anyhow::bail!("usage: cargo xtask test [--all] [--ci]"),
            }
        }
        Ok(options)
    }
}

/// The runner comes last, so that its closing lines end the output unless a test was left out.
pub(crate) fn run(root: &Path, options: Options) -> anyhow::Result<()> {
    let mut steps = Steps::default();
    let missing = install_and_build(root, options, &mut steps)?;
    let without = std::env::var_os("TEST_WITHOUT").unwrap_or_default();
    let without = without.to_string_lossy();
    let required = (missing.iter()).filter(|one| without.split(',').all(|name| name != one.name));
    let reasons = Vec::from_iter(required.map(|one| format!("{}: {}", one.name, one.reason)));
    if options.ci && !reasons.is_empty() {
        anyhow::bail!("prerequisites are missing:\n  {}", reasons.join("\n  "));
    }
    steps.run("doc tests", || {
        cargo(&[&["test", "--doc", "--quiet"], &WORKSPACE[..]].concat())
    })?;
    if options.all {
        steps.run("client package", || crate::package::check(root))?;
        steps.run("API documentation", || document(root))?;
    }
    steps.report();

    let mut runner = nextest(root, "run", options)?;
    runner.arg("--no-fail-fast");
    runner.args((!options.ci).then_some("--retries=0"));
    if !missing.is_empty() {
        let left_out = Vec::from_iter(missing.iter().map(|one| one.tests));
        runner.args(["-E", &format!("not ({})", left_out.join(" | "))]);
    }
    if !options.all && std::env::var_os("TENANTS_REQUESTS").is_none() {
        runner.env("TENANTS_REQUESTS", GATE_TENANTS_REQUESTS);
    }
    let status = runner.status().context("cannot run nextest")?;
    for Missing { reason, tests, .. } in &missing {
        let mut list = nextest(root, "list", options)?;
        let names = output(list.args(["--cargo-quiet", "--message-format=human", "-E", tests]))?;
        crate::report(&format!(
            "\nSkipped, because {reason}:\n{}",
            names.trim_end()
        ));
    }
    anyhow::ensure!(status.success(), "tests failed");
    Ok(())
}

/// Installing mostly waits for downloads, so it runs beside the build.
fn install_and_build(
    root: &Path,
    options: Options,
    steps: &mut Steps,
) -> anyhow::Result<Vec<Missing>> {
    std::thread::scope(|scope| {
        let installing = scope.spawn(|| prepare::prepare(root, options.all));
        // Together: tests have features of their own, so dependencies would otherwise be built twice.
        let build = ["build", "--bins", "--tests", "--examples"];
        steps.run("build", || cargo(&[&build, &WORKSPACE[..]].concat()))?;
        steps.run("test clients, after the build", || {
            installing
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })?;
    let mut missing = prerequisites::missing(root, options.all);
    if options.all {
        missing.extend(steps.run("released binaries", || releases::provide(root))?);
    }
    Ok(missing)
}

fn nextest(root: &Path, action: &str, options: Options) -> anyhow::Result<Command> {
    // Cargo looks for subcommands on the path, and `prepare` installs this one if it is absent.
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let installed = prepare::target(root).join("foreign/nextest/bin");
    let path = std::env::join_paths(std::env::split_paths(&inherited).chain([installed]))?;
    let mut nextest = crate::as_from_a_shell();
    nextest
        .args(["nextest", action, "--profile=gate"])
        .args(options.all.then_some("--ignore-default-filter"))
        .args(WORKSPACE)
        .env("PATH", path)
        .current_dir(root);
    Ok(nextest)
}

fn document(root: &Path) -> anyhow::Result<()> {
    prepare::run(
        crate::as_from_a_shell()
            .args(["doc", "--workspace", "--no-deps", "--quiet"])
            .env("RUSTDOCFLAGS", "-D warnings")
            .current_dir(root),
    )
}
