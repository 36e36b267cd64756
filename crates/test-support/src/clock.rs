//! Moves the wall clock of child processes while they run, with a preloaded library.
//!
//! The machine's clock, the monotonic clock and the times of files stay as they are.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use tempfile::TempDir;

const SOURCE: &str = include_str!("clock/shift.c");
const LIBRARY: &str = "shift.so";
const OFFSET: &str = "offset";

/// The wall clock of the processes that get [`Clock::variables`]. It starts with the right time.
#[derive(Debug)]
pub struct Clock {
    folder: TempDir,
    offset: File,
}

impl Clock {
    /// Compiles the library with `cc`.
    pub fn new() -> anyhow::Result<Self> {
        crate::needs::need("linux");
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("shift.c"), SOURCE)?;
        let output = Command::new("cc")
            .args(["-shared", "-fPIC", "-O1", "-o", LIBRARY, "shift.c", "-ldl"])
            .current_dir(folder.path())
            .output()
            .context("cc")?;
        ensure!(output.status.success(), "cc: {output:?}");
        let offset = File::create(folder.path().join(OFFSET))?;
        let clock = Self { folder, offset };
        clock.set_offset_seconds(0)?;
        Ok(clock)
    }

    /// The environment of a process that has this clock, for `Command::envs`.
    pub fn variables(&self) -> [(&'static str, PathBuf); 2] {
        [
            ("LD_PRELOAD", self.folder.path().join(LIBRARY)),
            ("TEST_CLOCK_OFFSET", self.folder.path().join(OFFSET)),
        ]
    }

    /// Sets the clock ahead of the machine's, or behind it if `seconds` is negative.
    pub fn set_offset_seconds(&self, seconds: i64) -> anyhow::Result<()> {
        let offset_ns = seconds
            .checked_mul(1_000_000_000)
            .with_context(|| format!("an offset of {seconds} s is more than 292 years"))?;
        Ok(self.offset.write_all_at(&offset_ns.to_ne_bytes(), 0)?)
    }
}
