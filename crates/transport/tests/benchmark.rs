//! Runs the benchmark of the write path.

use std::process::Command;

use anyhow::Context as _;

#[test]
fn every_span_is_acknowledged_and_archived() -> anyhow::Result<()> {
    let test = std::env::current_exe()?;
    let mut paths = test.ancestors().map(|up| up.join("examples/write_path"));
    let program = paths.find(|path| path.is_file()).context("no example")?;
    let flags = ["--batch=3", "--rate=21", "--seconds=1"];
    let output = Command::new(program).args(flags).output()?;
    let report = b"63 spans acknowledged, 63 archived; ";
    assert!(
        output.status.success() && output.stdout.starts_with(report),
        "{output:?}"
    );
    Ok(())
}
