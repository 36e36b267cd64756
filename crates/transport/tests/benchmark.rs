//! Runs the benchmark of the write path.

use std::process::Command;

#[test]
fn every_span_is_acknowledged_and_archived() -> anyhow::Result<()> {
    let program = std::env::current_exe()?.with_file_name("../examples/write_path");
    let flags = ["--batch=3", "--rate=21", "--seconds=1"];
    let output = Command::new(program).args(flags).output()?;
    let report = b"63 spans acknowledged, 63 archived; ";
    assert!(
        output.status.success() && output.stdout.starts_with(report),
        "{output:?}"
    );
    Ok(())
}
