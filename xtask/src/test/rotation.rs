//! `cargo xtask rotate SECONDS`: runs long tests one after another, and starts none after that time.
//!
//! A file in the target folder lists the tests that have passed, the latest last. The others come
//! first, in random order, so that machines without that file cover all tests too.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context as _;

use super::{Options, install_and_build, list, nextest, runnable, seed};
use crate::steps::Steps;
use crate::{package, prepare, report};

const OPTIONS: Options = Options {
    all: true,
    ci: true,
    part: None,
};
const LONG: &str = r"test(/\blong::/)";
/// These tests run the program that [`package::check`] builds.
const NEED_PACKAGE: &str = "client::long::examples::";

pub(crate) fn run(root: &Path, seconds: Option<String>) -> anyhow::Result<()> {
    let seconds = seconds.and_then(|seconds| seconds.parse().ok());
    let budget = Duration::from_secs(seconds.context("usage: cargo xtask rotate SECONDS")?);
    let began = Instant::now();
    // The time is limited, and each release is a cold build.
    let prerequisites = install_and_build(root, OPTIONS, false, &mut Steps::default())?;
    let tests = list(
        root,
        OPTIONS,
        &format!("{LONG} & {}", runnable(&prerequisites)),
    )?;
    let file = prepare::target(root).join("long-tests-passed.txt");
    let history = fs::read_to_string(&file).unwrap_or_default();
    let mut history = Vec::from_iter(history.lines().map(str::to_owned));

    let (count, seed) = (tests.len(), seed());
    let (mut passed, mut failed) = (0, Vec::new());
    for test in in_turn(tests, &history) {
        if began.elapsed() >= budget {
            break;
        }
        if passes(root, &test, &seed)? {
            passed += 1;
            history.retain(|earlier| *earlier != test);
            history.push(test);
            fs::write(&file, history.join("\n"))?;
        } else {
            failed.push(test);
        }
    }
    report(&format!(
        "Rotation of {count} long tests, {} s, TEST_SEED={seed}: {passed} passed, {} failed",
        began.elapsed().as_secs(),
        failed.len()
    ));
    anyhow::ensure!(failed.is_empty(), "failed:\n  {}", failed.join("\n  "));
    Ok(())
}

fn in_turn(mut tests: Vec<String>, history: &[String]) -> Vec<String> {
    let random = RandomState::new();
    tests.sort_by_cached_key(|test| {
        let passed = history.iter().position(|earlier| earlier == test);
        (passed, random.hash_one(test))
    });
    tests
}

fn passes(root: &Path, test: &str, seed: &str) -> anyhow::Result<bool> {
    let (executable, name) = test.split_once(' ').context("nextest listed no name")?;
    if name.starts_with(NEED_PACKAGE) {
        package::check(root)?;
    }
    let only = format!("binary_id(={executable})");
    let status = nextest(root, "run", OPTIONS)?
        .args(["--cargo-quiet", "-E", &only, "--", "--exact", name])
        .env("TEST_SEED", seed)
        .status();
    Ok(status.context("cannot run nextest")?.success())
}

#[test]
fn tests_that_never_passed_come_first_and_the_latest_last() {
    let names = |text: &str| Vec::from_iter(text.split(' ').map(str::to_owned));
    let order = in_turn(names("a b new c"), &names("c gone a b"));
    assert_eq!(order, names("new c a b"));
}
