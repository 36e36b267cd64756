//! Runs system programs, and prints progress.

use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::Instant;

use anyhow::Context as _;

/// Runs a program with words that are split at spaces.
///
/// # Errors
/// When it cannot be run or fails; with what it printed.
pub fn run(line: &str) -> anyhow::Result<()> {
    let mut arguments = line.split(' ');
    let mut command = Command::new(arguments.next().unwrap_or_default());
    finish(command.args(arguments)).with_context(|| line.to_owned())
}

/// Runs a command to its end.
///
/// # Errors
/// When it cannot be run or fails; with what it printed.
pub fn finish(command: &mut Command) -> anyhow::Result<()> {
    let output = command.stdin(Stdio::null()).output()?;
    anyhow::ensure!(
        output.status.success(),
        "{}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

/// Prints a line with the seconds since the first one.
#[expect(clippy::print_stderr, reason = "a program for people")]
pub fn print_note(line: &str) {
    static START: OnceLock<Instant> = OnceLock::new();
    eprintln!(
        "{:8.2} s  {line}",
        START.get_or_init(Instant::now).elapsed().as_secs_f64()
    );
}
