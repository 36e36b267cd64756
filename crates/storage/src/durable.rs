//! Small files that survive a crash.

use std::io::Write as _;
use std::path::Path;

use anyhow::Context as _;

/// Replaces a file atomically, and syncs it.
pub fn write_durably(path: &Path, text: &str) -> anyhow::Result<()> {
    let fresh = path.with_extension("new");
    let mut file = std::fs::File::create(&fresh)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(&fresh, path)?;
    let folder = path.parent().context("a file has a folder")?;
    Ok(std::fs::File::open(folder)?.sync_all()?)
}
