//! Makes data files private: events hold personal data.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rustix::fs::Mode;

/// The entries that a node creates in its data folder.
const OWN_ENTRIES: [&str; 13] = [
    "clock.json",
    "clock.new",
    "cluster.id",
    "folder.json",
    "lake",
    "lake-cache",
    "lock",
    "node.json",
    "reserve",
    "shards",
    "shards.added",
    "shards.count",
    "tenants.spread",
];

/// Sets the umask of the process.
pub fn apply_umask(mask: u32) {
    rustix::process::umask(Mode::from_raw_mode(mask as _));
}

/// Applies the umask to files from an earlier release or from a copy. A data folder that also holds
/// other files keeps its own mode.
pub(crate) fn restrict(folder: &Path, umask: u32) {
    let restrict_all = || {
        let mut is_shared = false;
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if OWN_ENTRIES.iter().any(|name| entry.file_name() == *name) {
                restrict_tree(&entry.path(), umask)?;
            } else {
                is_shared = true;
            }
        }
        if !is_shared {
            // The root of a volume often belongs to another user.
            drop(restrict_one(folder, &folder.metadata()?, umask));
        }
        io::Result::Ok(())
    };
    if let Err(error) = restrict_all() {
        tracing::warn!(data_dir = %folder.display(), %error, "cannot restrict the permissions of existing files");
    }
}

fn restrict_tree(path: &Path, umask: u32) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    if !metadata.is_symlink() {
        restrict_one(path, &metadata, umask)?;
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            restrict_tree(&entry?.path(), umask)?;
        }
    }
    Ok(())
}

fn restrict_one(path: &Path, metadata: &fs::Metadata, umask: u32) -> io::Result<()> {
    let mode = metadata.permissions().mode();
    if mode & umask == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !umask))
}
