//! Embeds the web console.

use std::path::Path;

const CONSOLE: &str = "../../console";

pub(crate) fn generate(folder: &Path) -> std::io::Result<()> {
    let entries = console_entries("")?;
    std::fs::write(folder.join("console.rs"), format!("&[{entries}]"))?;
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
