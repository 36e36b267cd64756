//! Reasons why a data folder or a lake folder cannot be used, each with its remedy.

use std::io;
use std::path::{Path, PathBuf};

use watershed_hot::HotError;
use watershed_lake::integrity::{OtherOwner, RelocateError, check_json};

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    #[error("{} is damaged ({reason}): put a good copy back, or delete it", file.display())]
    Unreadable { file: PathBuf, reason: String },
    #[error("data_dir {}: {cause}", folder.display())]
    Unusable { folder: PathBuf, cause: io::Error },
    #[error("data_dir {}: another process uses it", .0.display())]
    Locked(PathBuf),
    #[error("shards: {} was made with {created}, the settings say {configured}; change the setting `shards` to {created} (`watershed cluster shards` adds more). If shards.count there is damaged, delete it", folder.display())]
    Shards {
        folder: PathBuf,
        created: u16,
        configured: u16,
    },
    #[error("data_dir {}: the disk is full and the reserve is used up; free a few megabytes and start again", .0.display())]
    DiskFull(PathBuf),
    #[error("data_dir {}: a restore did not finish; empty the folder and restore again", .0.display())]
    Restoring(PathBuf),
    #[error(
        "{} is missing: put it back or restore a backup. A cluster member can join again with an empty data folder; a single node can \
         start once with `--set adopt_lake=true`, which keeps the lake and the remaining shards but loses all API keys, \
         so a node that had keys needs an admin key",
        .0.display()
    )]
    ControlLost(PathBuf),
    #[error(
        "data_dir {} is a copy of {}, the owner of the lake at {lake}: give the copy its own copy of the lake \
         (lake.dir, lake.warehouse), or rename or delete the original if the copy replaces it",
        folder.display(), original.display()
    )]
    Copy {
        folder: PathBuf,
        original: PathBuf,
        lake: String,
    },
    #[error("the data folder {} is no longer intact, so the node stops: {cause}", folder.display())]
    Gone { folder: PathBuf, cause: HotError },
    #[error(
        "the lake folder {} is missing or empty: mount it or put it back; if it is lost, restore a backup \
         or start once with the setting adopt_lake=true and an empty lake folder",
        .0.display()
    )]
    LakeMissing(PathBuf),
    #[error(
        "the lake folder {} was replaced by another lake: put the right one back, or start once with the setting adopt_lake=true to use this one",
        .0.display()
    )]
    LakeReplaced(PathBuf),
    #[error(
        "{} is missing or empty, but the lake has data: put the file back, restore a backup, or start once with \
         the setting adopt_lake=true to rebuild the catalog from the newest metadata files",
        .0.display()
    )]
    CatalogLost(PathBuf),
    #[error("{}: {reason}; if it is damaged, move it away and start once with the setting adopt_lake=true to rebuild it", file.display())]
    Catalog { file: PathBuf, reason: String },
    #[error(
        "the catalog points to {}, outside this node's lake: copy that warehouse folder into the lake folder, or set lake.warehouse to it",
        .0.display()
    )]
    Outside(PathBuf),
    #[error(transparent)]
    Damaged(#[from] watershed_lake::Damage),
    #[error(transparent)]
    Owner(#[from] OtherOwner),
    #[error(transparent)]
    Relocate(#[from] RelocateError),
}

impl StorageError {
    /// Whether a node starts nevertheless and waits for its lake.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self, Self::LakeMissing(_) | Self::LakeReplaced(_))
    }
}

/// Adds the path to an error of a file.
pub(crate) fn at<E: Into<Box<dyn std::error::Error + Send + Sync>>>(
    path: &Path,
) -> impl FnOnce(E) -> StorageError {
    |cause| StorageError::File {
        path: path.to_owned(),
        cause: io::Error::other(cause),
    }
}

/// Reads a JSON file; `None` if it does not exist.
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(
    path: &Path,
) -> Result<Option<T>, StorageError> {
    match std::fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => {
            let (json, file) = (read.map_err(at(path))?, path.to_owned());
            let checked = check_json(&json).map_err(str::to_owned);
            let parsed = checked
                .and_then(|()| serde_json::from_slice(&json).map_err(|error| error.to_string()));
            parsed.map_err(|reason| StorageError::Unreadable { file, reason })
        }
    }
}
