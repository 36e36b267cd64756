//! `cargo xtask test`: the gate, and with `--all` the tests in modules named `long` too.

#[cfg(test)]
mod features;
#[cfg(test)]
mod names;
mod prerequisites;
mod releases;
pub(crate) mod rotation;

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

use crate::process::output;
use crate::steps::Steps;
use crate::{cargo, prepare};
use prerequisites::Missing;

/// Most tests wait for timers and elections more than they compute.
const TESTS_PER_CORE: usize = 2;
/// The examples that tests run. `--all` and `--ci` also build the others, and the benchmarks.
const EXAMPLES: [&str; 8] = [
    "erase",
    "manage",
    "publish",
    "query",
    "service",
    "subscribe",
    "trace",
    "write_path",
];

#[derive(Default, Clone, Copy)]
pub(crate) struct Options {
    /// Adds the long tests.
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
    steps.run("doc tests", || {
        cargo(&["test", "--doc", "--quiet", "--workspace"])
    })?;
    if options.all {
        steps.run("client package", || crate::package::check(root))?;
        steps.run("API documentation", || document(root))?;
    }
    steps.report();

    let mut runner = nextest(root, "run", options)?;
    runner.args(["--no-fail-fast", "-E", &runnable(&missing)]);
    runner.args((!options.ci).then_some("--retries=0"));
    let readers = list(root, options, &releases::readers())?;
    runner.env("TEST_RELEASE_READERS", readers.join("\n"));
    let threads = std::thread::available_parallelism()?.get() * TESTS_PER_CORE;
    if std::env::var_os("NEXTEST_TEST_THREADS").is_none() {
        runner.arg(format!("--test-threads={threads}"));
    }
    if options.all {
        runner.env("TEST_SEED", seed());
    }
    let status = runner.status().context("cannot run nextest")?;
    for Missing { reason, tests, .. } in &missing {
        let names = list(root, options, tests)?.join("\n    ");
        if !names.is_empty() {
            crate::report(&format!("\nSkipped, because {reason}:\n    {names}"));
        }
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
        let mut build = vec!["build", "--workspace", "--timings", "--bins", "--tests"];
        if options.all || options.ci {
            build.extend(["--examples", "--bench=*"]);
        } else {
            build.extend(EXAMPLES.iter().flat_map(|name| ["--example", name]));
        }
        steps.run("build", || cargo(&build))?;
        steps.run("test clients, after the build", || {
            installing
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    })?;
    let mut missing = prerequisites::missing(root, options.all);
    // CI's time is limited, and each release is a cold build.
    let may_build = options.all && !options.ci;
    missing.extend(steps.run("released binaries", || releases::provide(root, may_build))?);

    let without = std::env::var_os("TEST_WITHOUT").unwrap_or_default();
    let without = without.to_string_lossy();
    let required = (missing.iter()).filter(|one| without.split(',').all(|name| name != one.name));
    let reasons = Vec::from_iter(required.map(|one| format!("{}: {}", one.name, one.reason)));
    if options.ci && !reasons.is_empty() {
        anyhow::bail!("prerequisites are missing:\n  {}", reasons.join("\n  "));
    }
    Ok(missing)
}

/// The filter for the tests that lack nothing.
fn runnable(missing: &[Missing]) -> String {
    let left_out = missing.iter().map(|one| one.tests).chain(["none()"]);
    format!("not ({})", Vec::from_iter(left_out).join(" | "))
}

/// The seed of a long run: `TEST_SEED`, or a new one.
fn seed() -> String {
    let seed = std::env::var_os("TEST_SEED").map_or_else(
        || (RandomState::new().hash_one(()) >> 32).to_string(),
        |seed| seed.to_string_lossy().into_owned(),
    );
    crate::report(&format!("TEST_SEED={seed} repeats this run's random tests"));
    seed
}

/// Each test as its executable and its name, with a space between them.
fn list(root: &Path, options: Options, filter: &str) -> anyhow::Result<Vec<String>> {
    let mut list = nextest(root, "list", options)?;
    let names = output(list.args(["--cargo-quiet", "--message-format=oneline", "-E", filter]))?;
    Ok(names.lines().map(str::to_owned).collect())
}

fn nextest(root: &Path, action: &str, options: Options) -> anyhow::Result<Command> {
    // Cargo looks for subcommands on the path, and `prepare` installs this one if it is absent.
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let installed = prepare::target(root).join("foreign/nextest/bin");
    let path = std::env::join_paths(std::env::split_paths(&inherited).chain([installed]))?;
    let profile = if options.all { "long" } else { "gate" };
    let mut nextest = crate::as_from_a_shell();
    nextest
        .args(["nextest", action, "--profile", profile])
        // Without `--tests`, Cargo builds all examples.
        .args(["--workspace", "--tests"])
        .env("PATH", path)
        .env("TEST_RELEASES", releases::folder(root)?)
        // Python would otherwise compile its libraries at every start, and spin a thread on each core.
        .env_remove("PYTHONDONTWRITEBYTECODE")
        .env("OPENBLAS_NUM_THREADS", "1")
        .current_dir(root);
    Ok(nextest)
}

pub(crate) fn document(root: &Path) -> anyhow::Result<()> {
    prepare::run(
        crate::as_from_a_shell()
            .args(["doc", "--workspace", "--no-deps", "--keep-going", "--quiet"])
            .env("RUSTDOCFLAGS", "-D warnings")
            .current_dir(root),
    )
}
