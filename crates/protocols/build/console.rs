//! Embeds the web console, and the pages of the manual that it shows.

use std::path::Path;

const ROOT: &str = "../..";
/// `console/views/guide/view.js` links only to pages of these folders.
const FOLDERS: [&str; 6] = [
    "console",
    "docs/start",
    "docs/send",
    "docs/use",
    "docs/operate",
    "docs/reference",
];

pub(crate) fn generate(folder: &Path) -> std::io::Result<()> {
    let mut all = String::new();
    for embedded in FOLDERS {
        all += &entries(embedded)?;
        println!("cargo:rerun-if-changed={ROOT}/{embedded}");
    }
    std::fs::write(folder.join("console.rs"), format!("&[{all}]"))
}

/// Returns `(name, include_bytes!(…)),` for each file below a folder. The name is its path below `/console/`.
fn entries(folder: &str) -> std::io::Result<String> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(Path::new(ROOT).join(folder))? {
        let entry = entry?;
        let file = format!("{folder}/{}", entry.file_name().display());
        all.push(if entry.file_type()?.is_dir() {
            entries(&file)?
        } else {
            let name = file.strip_prefix("console/").unwrap_or(&file);
            let path = format!("/{ROOT}/{file}");
            format!("({name:?}, include_bytes!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))),")
        });
    }
    all.sort_unstable();
    Ok(all.concat())
}
