//! The seed of random tests. It is a crate of its own, so that the tests of low crates need no lake.

use proptest::test_runner::{Config, RngSeed};

/// A test's seed: `fixed` in the gate. Long runs add `TEST_SEED`, which they draw and print.
///
/// # Panics
/// When the variable is not a number.
#[must_use]
pub fn seed(fixed: u64) -> u64 {
    let drawn = std::env::var_os("TEST_SEED");
    let drawn = drawn.map(|text| text.to_string_lossy().parse::<u32>());
    fixed + u64::from(drawn.unwrap_or(Ok(0)).expect("TEST_SEED is a number"))
}

/// The configuration of a property test: this many cases, drawn from [`seed`].
#[must_use]
pub fn properties(fixed_seed: u64, cases: u32) -> Config {
    Config {
        cases,
        rng_seed: RngSeed::Fixed(seed(fixed_seed)),
        ..Config::default()
    }
}
