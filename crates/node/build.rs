//! Compiles the OTLP descriptors for server reflection, and embeds the web console.

use std::path::Path;

const CONSOLE: &str = "../../console";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = |signal| format!("opentelemetry/proto/collector/{signal}/v1/{signal}_service.proto");
    let descriptors =
        protox::compile(["trace", "metrics", "logs"].map(file), ["../../proto/otlp"])?;
    let folder = std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
    std::fs::write(
        Path::new(&folder).join("otlp.bin"),
        prost::Message::encode_to_vec(&descriptors),
    )?;
    println!("cargo:rerun-if-changed=../../proto/otlp");
    let entries = console_entries("")?;
    std::fs::write(
        Path::new(&folder).join("console.rs"),
        format!("&[{entries}]"),
    )?;
    println!("cargo:rerun-if-changed={CONSOLE}");
    Ok(())
}

/// Returns `(name, include_bytes!(…)),` for each file of the console below `prefix`.
fn console_entries(prefix: &str) -> std::io::Result<String> {
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(Path::new(CONSOLE).join(prefix))? {
        let entry = entry?;
        let name = format!("{prefix}{}", entry.file_name().display());
        entries.push(if entry.file_type()?.is_dir() {
            console_entries(&format!("{name}/"))?
        } else {
            let path = format!("/{CONSOLE}/{name}");
            format!("({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),")
        });
    }
    entries.sort_unstable();
    Ok(entries.concat())
}
