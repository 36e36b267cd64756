//! The end of the log, noted in a small file of its own after each commit.
//!
//! A write-ahead log that was cut or deleted, or whose last commit is damaged, looks like one that a
//! crash interrupted. The note tells them apart, and how many events are missing.
//!
//! It is written after the commit is durable and is not synced, so after a power cut it may be behind
//! the log, but never ahead. It is erased durably before the log gets shorter. A note that is missing
//! or damaged only proves nothing.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rusqlite::Connection;
use watershed_schema::{Lsn, Seq, Term};

use crate::file::wal_of;
use crate::{HotError, meta, reader};

const NUMBERS_BYTES: usize = 24;
const NOTE_BYTES: usize = NUMBERS_BYTES + 4;

/// The end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The number of the next entry.
    pub next_lsn: Lsn,
    /// The number of the next event.
    pub next_seq: Seq,
    /// No entry is of a later term.
    pub term: Term,
}

impl End {
    pub(crate) const EMPTY: Self = Self {
        next_lsn: Lsn(0),
        next_seq: Seq::FIRST,
        term: Term(0),
    };

    pub(crate) fn of(connection: &Connection) -> Result<Self, HotError> {
        let last = reader::last(connection)?;
        let purged = meta::lsn(connection, meta::PURGED)?;
        let lsn = last.map(|(lsn, _)| lsn).max(purged);
        Ok(Self {
            next_lsn: lsn.map_or(Lsn(0), |lsn| Lsn(lsn.0.saturating_add(1))),
            next_seq: reader::next_seq(connection)?,
            term: last.map_or(Term(0), |(_, term)| term),
        })
    }

    /// The end that is noted for the database `main`.
    pub(crate) fn noted(main: &Path) -> Option<Self> {
        let mut note = [0; NOTE_BYTES];
        let file = File::open(note_of(main)).ok()?;
        file.read_exact_at(&mut note, 0).ok()?;
        let (numbers, crc) = note.split_at(NUMBERS_BYTES);
        let number = |at: usize| u64::from_le_bytes(numbers.as_chunks().0[at]);
        (crc == crc32fast::hash(numbers).to_le_bytes()).then(|| Self {
            next_lsn: Lsn(number(0)),
            next_seq: Seq(number(1)),
            term: Term(number(2)),
        })
    }

    /// Fails if the log of `main`, which ends here, was once longer.
    pub(crate) fn check(self, main: &Path) -> Result<(), HotError> {
        let noted = Self::noted(main).unwrap_or(Self::EMPTY);
        let entries = noted.next_lsn.0.saturating_sub(self.next_lsn.0);
        let events = noted.next_seq.0.saturating_sub(self.next_seq.0);
        if entries == 0 && events == 0 {
            return Ok(());
        }
        let reason = format!(
            "it or its database was cut, changed, deleted or replaced: the last {entries} entries, with {events} events, are missing"
        );
        Err(HotError::damage(reason).in_file(&wal_of(main)))
    }
}

/// The file of the note.
pub(crate) fn note_of(main: &Path) -> PathBuf {
    main.with_extension("end")
}

/// The writer's side of the note.
pub(crate) struct Note {
    path: PathBuf,
    file: Option<File>,
    written: Option<End>,
}

impl Note {
    pub(crate) fn new(main: &Path) -> Self {
        Self {
            path: note_of(main),
            file: None,
            written: None,
        }
    }

    /// Notes an end that is durable. A failure, as on a full disk, leaves the note behind the log.
    pub(crate) fn write(&mut self, end: End) {
        if self.written == Some(end) {
            return;
        }
        let numbers = [end.next_lsn.0, end.next_seq.0, end.term.0].map(u64::to_le_bytes);
        let numbers = numbers.as_flattened();
        let note = [numbers, &crc32fast::hash(numbers).to_le_bytes()].concat();
        let written = self.file().and_then(|file| file.write_all_at(&note, 0));
        self.written = written.ok().map(|()| end);
    }

    /// Erases the note; returns when that is durable.
    pub(crate) fn erase(&mut self) -> io::Result<()> {
        self.written = None;
        let file = self.file()?;
        file.set_len(0)?;
        file.sync_all()
    }

    fn file(&mut self) -> io::Result<&File> {
        let mut options = OpenOptions::new();
        let file = match self.file.take() {
            Some(file) => file,
            None => (options.create(true).write(true).truncate(false)).open(&self.path)?,
        };
        Ok(self.file.insert(file))
    }
}
