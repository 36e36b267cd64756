//! Replaces a damaged log by a new one, and keeps its files in the folder `damaged` beside it.
//!
//! Only the last damaged files of each log are kept. The new log is built in the folder `repair`. Once
//! it is named `*.ready`, the next start completes a replacement that a crash interrupted.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rusqlite::Connection;
use watershed_schema::Lsn;

use crate::end::note_of;
use crate::file::{wal_of, with_suffix};
use crate::{HotError, meta, reader};

const KEPT: &str = "damaged";
const WORK: &str = "repair";
const READY: &str = "ready";

/// The folder in which a new log is built. It is removed when this is dropped.
pub struct Replacement {
    file: PathBuf,
    work: PathBuf,
}

impl Replacement {
    /// Begins the replacement of `file`, which is closed. A folder has one at a time.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn begin(file: &Path) -> Result<Self, HotError> {
        let work = file.with_file_name(WORK);
        unless_absent(fs::remove_dir_all(&work))?;
        fs::create_dir(&work)?;
        Ok(Self {
            file: file.to_owned(),
            work,
        })
    }

    /// The path at which the caller builds the new log.
    #[must_use]
    pub fn new_file(&self) -> PathBuf {
        self.scratch("new.db")
    }

    /// A path for a temporary file.
    #[must_use]
    pub fn scratch(&self, name: &str) -> PathBuf {
        self.work.join(name)
    }

    /// Puts the new log, which is closed, in the place of the old one. The old one had no remains of
    /// the entries up to `scrubbed`, so only a later deletion [scrubs](crate::Store::on_scrub) the new one.
    ///
    /// # Errors
    /// When the folder cannot be written.
    pub fn finish(self, scrubbed: Option<Lsn>) -> Result<(), HotError> {
        let connection = Connection::open(self.new_file())?;
        // With this value, even an empty log does not pass for one that was never written.
        let first = reader::first_seq(&connection)?;
        meta::put(&connection, meta::FIRST_SEQ, &first.0.to_le_bytes())?;
        if let Some(lsn) = scrubbed {
            meta::put(&connection, meta::SCRUBBED, &lsn.0.to_le_bytes())?;
        }
        connection.pragma(None, "wal_checkpoint", "TRUNCATE", |_| Ok(()))?;
        drop(connection);
        File::open(self.new_file())?.sync_all()?;
        if exists(&self.file) {
            remove_kept(&self.file)?;
        }
        let ready = with_suffix(&self.file, &format!(".{READY}"));
        fs::rename(self.new_file(), &ready)?;
        sync_folder(&ready)?;
        Ok(swap(&ready)?)
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.work));
    }
}

/// Completes or discards the replacements in a folder of logs that a crash interrupted.
///
/// # Errors
/// When the folder cannot be written.
pub fn finish_replacements(folder: &Path) -> io::Result<()> {
    unless_absent(fs::remove_dir_all(folder.join(WORK)))?;
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let paths = Vec::from_iter(entries.map(|entry| entry.path()));
    let is_ready = |path: &&PathBuf| path.extension().is_some_and(|end| end == READY);
    paths.iter().filter(is_ready).try_for_each(|one| swap(one))
}

fn swap(ready: &Path) -> io::Result<()> {
    let file = ready.with_extension("");
    move_to_kept(&file)?;
    fs::rename(ready, &file)?;
    sync_folder(&file)
}

/// Keeps the files of a closed log as damaged ones, and leaves none in their place.
///
/// # Errors
/// When the folder cannot be written.
pub fn set_aside(file: &Path) -> io::Result<()> {
    remove_kept(file)?;
    move_to_kept(file)
}

fn move_to_kept(file: &Path) -> io::Result<()> {
    if exists(file) {
        let kept = kept_path(file);
        fs::create_dir_all(file.with_file_name(KEPT))?;
        for part in [Path::to_owned, wal_of, note_of] {
            unless_absent(fs::rename(part(file), part(&kept)))?;
        }
        sync_folder(&kept)?;
    }
    remove_files(file)?;
    sync_folder(file)
}

/// The database among the damaged files of a log, if any of them are kept.
#[must_use]
pub fn kept(file: &Path) -> Option<PathBuf> {
    Some(kept_path(file)).filter(|kept| exists(kept))
}

/// Deletes the damaged files that are kept of a log.
///
/// # Errors
/// When one cannot be deleted.
pub fn remove_kept(file: &Path) -> io::Result<()> {
    remove_files(&kept_path(file))
}

/// Deletes a closed log, and the damaged files that are kept of it.
///
/// # Errors
/// When a file cannot be deleted.
pub fn remove(file: &Path) -> io::Result<()> {
    remove_kept(file)?;
    remove_files(file)
}

/// Forgets where a closed log ended, so that a shorter one can take its place.
///
/// # Errors
/// When the note cannot be deleted.
pub fn forget_end(file: &Path) -> io::Result<()> {
    unless_absent(fs::remove_file(note_of(file)))
}

/// The database last: what is left of a crash in between is deleted at the next try.
fn remove_files(file: &Path) -> io::Result<()> {
    forget_end(file)?;
    ["-wal", "-shm", ""]
        .into_iter()
        .try_for_each(|suffix| unless_absent(fs::remove_file(with_suffix(file, suffix))))
}

fn kept_path(file: &Path) -> PathBuf {
    let name = file.file_name().unwrap_or_default();
    file.with_file_name(KEPT).join(name)
}

fn exists(file: &Path) -> bool {
    file.exists() || wal_of(file).exists()
}

fn sync_folder(file: &Path) -> io::Result<()> {
    File::open(file.with_file_name("."))?.sync_all()
}

fn unless_absent(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
