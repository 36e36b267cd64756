//! Lists the files in a table's location.

use std::path::PathBuf;

use chrono::{DateTime, TimeDelta, Utc};
use futures::TryStreamExt as _;
use object_store::path::{Path, PathPart};
use object_store::{ObjectMeta, ObjectStore as _};

use super::abandoned::Abandoned;
use super::{Known, OrphanRule, Seen, hash};
use crate::LakeError;
use crate::format::side_files::{DEAD_LETTER_ENDING, DEAD_LETTER_FOLDER};
use crate::storage::{ObjectLocation, failed};

pub(super) struct Listing<'a> {
    pub(super) root: &'a ObjectLocation,
    pub(super) rule: &'a OrphanRule,
    /// The store's time before the listing.
    pub(super) now: DateTime<Utc>,
    /// Files that are removed whatever their age.
    pub(super) abandoned: Option<Abandoned>,
}

impl Listing<'_> {
    /// Files that are not known, of the kinds that the lake writes, with their bytes; marks the known ones that it has seen.
    pub(super) async fn orphans(&self, known: &mut Known) -> Result<Vec<(Path, u64)>, LakeError> {
        let mut found = Vec::new();
        let mut files = self.root.store.list(Some(&self.root.key));
        while let Some(ObjectMeta {
            location,
            last_modified,
            size,
            ..
        }) = files
            .try_next()
            .await
            .map_err(|error| failed(self.root.key.as_ref(), error))?
        {
            match known.get_mut(&hash(location.as_ref())) {
                Some(Seen::Whatever | Seen::Yes) => {}
                Some(seen) => *seen = Seen::Yes,
                None if self.is_removable(&location, last_modified) => found.push((location, size)),
                None => {
                    let path = PathBuf::from(format!("/{location}"));
                    self.let_age(&path, &location, last_modified);
                }
            }
        }
        found.sort();
        Ok(found)
    }

    /// Removes the partial files, `NAME#1`, that a killed node left in a folder. The object store
    /// neither lists nor deletes them.
    pub(super) fn remove_partial_files(&self) {
        if self.root.bucket.is_some() {
            return;
        }
        let mut folders = vec![PathBuf::from(format!("/{}", self.root.key))];
        while let Some(folder) = folders.pop() {
            for entry in folder.read_dir().into_iter().flatten().flatten() {
                let path = entry.path();
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    folders.push(path);
                } else if let Some((whole, number)) = path.to_string_lossy().rsplit_once('#')
                    && number.parse::<u32>().is_ok()
                    && let Ok(whole) = Path::parse(whole)
                    && let Ok(modified) = entry.metadata().and_then(|file| file.modified())
                {
                    if !self.is_removable(&whole, modified.into()) {
                        self.let_age(&path, &whole, modified.into());
                    } else if let Err(error) = std::fs::remove_file(&path) {
                        tracing::warn!(path = %path.display(), %error, "cannot delete a partial file");
                    }
                }
            }
        }
    }

    /// Gives the present time to an orphan in a folder that was written while the clock was ahead.
    fn let_age(&self, path: &std::path::Path, location: &Path, modified: DateTime<Utc>) {
        let is_due = modified - self.now > TimeDelta::hours(1) && self.is_ours(location);
        if is_due && self.root.bucket.is_none() && !self.rule.dry_run {
            let file = std::fs::File::open(path);
            if let Err(error) = file.and_then(|file| file.set_modified(self.now.into())) {
                tracing::warn!(path = %path.display(), %error, "cannot date an orphan from the future");
            }
        }
    }

    fn is_removable(&self, location: &Path, modified: DateTime<Utc>) -> bool {
        let age = TimeDelta::from_std(self.rule.age).unwrap_or(TimeDelta::MAX);
        let name = location.filename().unwrap_or_default();
        let is_abandoned = |abandoned: &Abandoned| abandoned.includes(name, modified);
        (self.now - modified >= age || self.abandoned.as_ref().is_some_and(is_abandoned))
            && self.is_ours(location)
    }

    /// Whether a file is of a kind that the lake writes.
    fn is_ours(&self, location: &Path) -> bool {
        let Some(mut parts) = location.prefix_match(&self.root.key) else {
            return false;
        };
        let folder = parts.next();
        let name = location.filename().unwrap_or_default();
        match folder.as_ref().map(AsRef::as_ref) {
            Some("data") => {
                let is_dead_letter = |inner: PathPart<'_>| inner.as_ref() == DEAD_LETTER_FOLDER;
                name.ends_with(".parquet") || parts.next().is_some_and(is_dead_letter)
            }
            Some("metadata") => {
                name.ends_with(".avro")
                    || self.rule.with_metadata && name.ends_with(".metadata.json")
            }
            Some(DEAD_LETTER_FOLDER) => name.ends_with(DEAD_LETTER_ENDING),
            _ => false,
        }
    }
}
