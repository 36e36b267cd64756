//! `cargo xtask test`: the gate, and with `--all` the tests in modules named `long` too.

mod common;
#[cfg(test)]
mod features;
#[cfg(test)]
mod names;
mod prerequisites;
pub(crate) mod releases;
pub(crate) mod rotation;

use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

use crate::process::output;
use crate::steps::Steps;
use crate::{cargo, prepare};
use prerequisites::Prerequisite;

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
    /// Runs only the Kth of N parts of the tests.
    part: Option<(u16, u16)>,
}

impl Options {
    pub(crate) fn parse(flags: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self::default();
        for flag in flags {
            match (flag.as_str(), flag.strip_prefix("--part=")) {
                ("--all", _) => options.all = true,
                ("--ci", _) => options.ci = true,
                (_, Some(text)) => options.part = Some(part(text)?),
                _ => anyhow::bail!("usage: cargo xtask test [--all] [--ci] [--part=K/N]"),
            }
        }
        Ok(options)
    }
}

/// nextest would refuse a wrong one only after the build.
fn part(text: &str) -> anyhow::Result<(u16, u16)> {
    (text.split_once('/'))
        .and_then(|(part, parts)| part.parse().ok().zip(parts.parse().ok()))
        .filter(|(part, parts)| (1..=*parts).contains(part))
        .with_context(|| format!("--part is `{text}`, and must be K/N with K from 1 to N"))
}

/// The runner comes last, so that its closing lines end the output unless a test was left out.
pub(crate) fn run(root: &Path, options: Options) -> anyhow::Result<()> {
    let mut steps = Steps::default();
    let prerequisites = install_and_build(root, options, options.all, &mut steps)?;
    steps.run("doc tests", || {
        cargo(&["test", "--doc", "--quiet", "--workspace"])
    })?;
    if options.all {
        steps.run("client package", || crate::package::check(root))?;
        steps.run("API documentation", || document(root))?;
    }
    steps.report();

    let mut runner = nextest(root, "run", options)?;
    runner.args(["--no-fail-fast", "-E", &runnable(&prerequisites)]);
    runner.args((!options.ci).then_some("--retries=0"));
    if let Some((part, parts)) = options.part {
        // A hash of its name puts a test into the same part on machines that skip different tests.
        runner.arg(format!("--partition=hash:{part}/{parts}"));
    }
    let needs = std::path::absolute(prepare::target(root).join("needs-of-tests.txt"))?;
    fs::write(&needs, "")?;
    runner.env("TEST_NEEDS", &needs);
    let threads = std::thread::available_parallelism()?.get() * TESTS_PER_CORE;
    if std::env::var_os("NEXTEST_TEST_THREADS").is_none() {
        runner.arg(format!("--test-threads={threads}"));
    }
    if options.all {
        runner.env("TEST_SEED", seed());
    }
    let status = runner.status().context("cannot run nextest")?;
    for (one, lack) in missing(&prerequisites) {
        let names = list(root, options, one.tests)?.join("\n    ");
        if !names.is_empty() {
            crate::report(&format!(
                "\nSkipped without {}: {lack}\n    {names}",
                one.name
            ));
        }
    }
    let needs = fs::read_to_string(needs)?;
    let unlisted = unlisted(&needs, &prerequisites, |tests| list(root, options, tests))?;
    anyhow::ensure!(
        unlisted.is_empty(),
        "these tests would fail without a prerequisite: name them in xtask/src/test\n  {}",
        unlisted.join("\n  ")
    );
    anyhow::ensure!(status.success(), "tests failed");
    Ok(())
}

/// Installs first, to report before the build what will be skipped.
fn install_and_build(
    root: &Path,
    options: Options,
    may_build_releases: bool,
    steps: &mut Steps,
) -> anyhow::Result<Vec<Prerequisite>> {
    let failed = steps.run("test programs", || prepare::prepare(root, options.all))?;
    let mut prerequisites = prerequisites::list(root, options.all, &failed);
    prerequisites.extend(steps.run("released binaries", || {
        releases::provide(root, options.all, may_build_releases)
    })?);

    let without = std::env::var_os("TEST_WITHOUT").unwrap_or_default();
    let without = without.to_string_lossy();
    let mut required = Vec::new();
    let lacks = missing(&prerequisites).map(|(one, lack)| (one.name, lack));
    for (name, lack) in BTreeSet::from_iter(lacks) {
        if options.ci && without.split(',').all(|waived| waived != name) {
            required.push(format!("{name}: {lack}"));
        } else {
            crate::report(&format!("Tests that need {name} will be skipped: {lack}"));
        }
    }
    anyhow::ensure!(
        required.is_empty(),
        "prerequisites are missing:\n  {}",
        required.join("\n  ")
    );

    // Together: tests have features of their own, so dependencies would otherwise be built twice.
    let mut build = vec!["build", "--workspace", "--timings", "--bins", "--tests"];
    if options.all || options.ci {
        build.extend(["--examples", "--bench=*"]);
    } else {
        build.extend(EXAMPLES.iter().flat_map(|name| ["--example", name]));
    }
    steps.run("build", || cargo(&build))?;
    Ok(prerequisites)
}

/// Those that the machine lacks, each with the way to get it.
fn missing(prerequisites: &[Prerequisite]) -> impl Iterator<Item = (&Prerequisite, &str)> {
    (prerequisites.iter()).filter_map(|one| Some((one, one.lack.as_deref()?)))
}

/// The filter for the tests that lack nothing.
fn runnable(prerequisites: &[Prerequisite]) -> String {
    let left_out = missing(prerequisites).map(|(one, _)| one.tests);
    format!(
        "not ({})",
        Vec::from_iter(left_out.chain(["none()"])).join(" | ")
    )
}

/// The lines of `needs`, each a prerequisite and a test that used it, which no filter covers.
fn unlisted<'a>(
    needs: &'a str,
    prerequisites: &[Prerequisite],
    list: impl Fn(&str) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<Vec<&'a str>> {
    let mut lines = BTreeSet::from_iter(needs.lines());
    for Prerequisite { name, tests, .. } in prerequisites {
        if lines
            .iter()
            .any(|line| line.split(' ').next() == Some(name))
        {
            for test in list(tests)? {
                lines.remove(format!("{name} {test}").as_str());
            }
        }
    }
    Ok(Vec::from_iter(lines))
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

#[test]
fn use_of_a_prerequisite_outside_its_filter_is_found() {
    let prerequisites = [("curl", "a one,a two"), ("node", "a three")].map(|(name, tests)| {
        let lack = None;
        Prerequisite { name, lack, tests }
    });
    let needs = "curl a one\ncurl a one\ncurl a three\nnode a three\nnew a one\n";
    let list = |tests: &str| Ok(tests.split(',').map(str::to_owned).collect());
    let found = unlisted(needs, &prerequisites, list).unwrap();
    assert_eq!(found, ["curl a three", "new a one"]);
}

#[test]
fn part_outside_its_range_is_refused() {
    let parse = |text: &str| Options::parse([format!("--part={text}")].into_iter());
    assert_eq!(parse("2/2").unwrap().part, Some((2, 2)));
    for text in ["0/2", "3/2", "1/0", "2", "1/2/3", ""] {
        let error = parse(text).err().unwrap().to_string();
        assert!(error.starts_with(&format!("--part is `{text}`")), "{error}");
    }
}
