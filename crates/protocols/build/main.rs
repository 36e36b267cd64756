//! Generates the files that the protocols embed.
#![expect(
    clippy::print_stdout,
    reason = "cargo reads the output of a build script"
)]

mod console;
mod otlp;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    console::generate(folder.as_ref())?;
    otlp::generate(folder.as_ref())
}
