//! Finds the entries in a damaged file and its write-ahead log, without SQLite.
//!
//! It reads every version of every page and follows no tree, so a bad frame or page costs only the
//! rows in it. An entry counts if its own checksum is right. Of two with one number, the later term
//! wins. After a missing entry, the positions of events come from the heads or the noted end; entries
//! whose position neither gives are left out.
//!
//! The index of what was found is a temporary database, so that the memory does not grow with the log.

mod cell;
mod pages;

use std::path::Path;

use bytes::Bytes;
use rusqlite::{Connection, OptionalExtension as _, params};
use watershed_schema::{EntryKind, LogRecord, Lsn, Seq, Term};

use self::cell::{Cell, Field};
use self::pages::{Pages, Version};
use crate::entry::{Head, checksum};
use crate::{End, HotError, meta};

/// `starts` has the number of an entry's first event.
const TABLES: &str = "
    PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN;
    CREATE TABLE entries (lsn INTEGER PRIMARY KEY, term, rows, version, cell);
    CREATE TABLE starts (lsn INTEGER PRIMARY KEY, seq);
    CREATE TABLE meta (key, crc, version, cell, PRIMARY KEY (key, crc)) WITHOUT ROWID;";

/// The readable parts of a closed log. Its files are not changed.
pub struct Salvage {
    pages: Pages,
    index: Connection,
    noted: Option<End>,
}

impl Salvage {
    /// Reads all of `file`, of which any part may be missing. The index is written to `scratch`, or
    /// without one to the system's folder for temporary files.
    ///
    /// # Errors
    /// When the files cannot be opened, or the index cannot be written.
    pub fn open(file: &Path, scratch: Option<&Path>) -> Result<Self, HotError> {
        let index = Connection::open(scratch.unwrap_or(Path::new("")))?;
        index.execute_batch(TABLES)?;
        let salvage = Self {
            pages: Pages::open(file)?,
            index,
            noted: End::noted(file),
        };
        for version in salvage.pages.versions() {
            let page = salvage.pages.read(version).unwrap_or_default();
            for at in 0..cell::count(&page) {
                if let Some(cell) = cell::cell(&page, at) {
                    salvage.add(version, at, cell)?;
                }
            }
        }
        if let Some(end) = salvage.noted {
            salvage.add_start("REPLACE", end.next_lsn.0, end.next_seq.0)?;
        }
        salvage.index.execute_batch("COMMIT")?;
        Ok(salvage)
    }

    fn add(&self, version: Version, at: u16, cell: Cell<'_>) -> Result<(), HotError> {
        use Field::{Bytes, Null, Number};
        let fields = cell::fields(cell.local).unwrap_or_default();
        match (cell.row_id, &fields[..]) {
            (Some(lsn), &[Null, Number(term), Number(_), Number(_), Bytes(_)]) => {
                self.add_entry(version, at, cell, (Lsn(lsn), Term(term)))
            }
            (Some(lsn), &[Null, Number(first), Number(_), _, _, _, Bytes(_)]) => {
                self.add_head(version, cell, lsn, first)
            }
            (None, &[Bytes(key), Bytes(_)]) => {
                let crc = crc32fast::hash(cell.local) ^ cell.overflow;
                let mut add =
                    (self.index).prepare_cached("REPLACE INTO meta VALUES (?, ?, ?, ?)")?;
                add.execute(params![key, crc, version.cast_signed(), at])?;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn add_entry(
        &self,
        version: Version,
        at: u16,
        cell: Cell<'_>,
        (lsn, term): (Lsn, Term),
    ) -> Result<(), HotError> {
        let (lsn, term) = (lsn.0.cast_signed(), term.0.cast_signed());
        let known = "SELECT 1 FROM entries WHERE lsn = ? AND term >= ?";
        if self.index.prepare_cached(known)?.exists([lsn, term])? {
            return Ok(());
        }
        if let Some(Ok(head)) = self.entry(version, cell).as_ref().map(Head::of) {
            let mut add =
                (self.index).prepare_cached("REPLACE INTO entries VALUES (?, ?, ?, ?, ?)")?;
            let (rows, version) = (head.rows.cast_signed(), version.cast_signed());
            add.execute(params![lsn, term, rows, version, at])?;
        }
        Ok(())
    }

    /// A head's position has no checksum, so it counts only if all that has one is right.
    fn add_head(
        &self,
        version: Version,
        cell: Cell<'_>,
        lsn: u64,
        first: u64,
    ) -> Result<(), HotError> {
        let rows = self.whole(version, cell, |fields| match *fields {
            [_, _, Field::Number(rows), .., Field::Bytes(head)] => {
                (Head::rows_of(&Head::decode(head)?) == rows).then_some(rows)
            }
            _ => None,
        });
        let Some(rows) = rows.filter(|_| self.pages.is_sound(version)) else {
            return Ok(());
        };
        self.add_start("REPLACE", lsn, first)?;
        let (next_lsn, next_seq) = (lsn.wrapping_add(1), first.wrapping_add(rows));
        self.add_start("INSERT OR IGNORE", next_lsn, next_seq)
    }

    fn add_start(&self, verb: &str, lsn: u64, seq: u64) -> Result<(), HotError> {
        let add = format!("{verb} INTO starts VALUES (?, ?)");
        let numbers = [lsn, seq].map(u64::cast_signed);
        self.index.prepare_cached(&add)?.execute(numbers)?;
        Ok(())
    }

    /// The first reading of a cell's record that `check` accepts.
    fn whole<T>(
        &self,
        version: Version,
        cell: Cell<'_>,
        mut check: impl FnMut(&[Field<'_>]) -> Option<T>,
    ) -> Option<T> {
        if cell.overflow == 0 {
            return check(&cell::fields(cell.local)?);
        }
        let mut views = self.pages.views(version).into_iter();
        views.find_map(|view| check(&cell::fields(&self.pages.record(cell, view)?)?))
    }

    fn entry(&self, version: Version, cell: Cell<'_>) -> Option<LogRecord> {
        use Field::Number;
        let lsn = Lsn(cell.row_id?);
        self.whole(version, cell, |fields| {
            let [
                _,
                Number(term),
                Number(kind),
                Number(crc),
                Field::Bytes(payload),
            ] = *fields
            else {
                return None;
            };
            let (term, kind) = (Term(term), u8::try_from(kind).ok()?);
            let is_right = u64::from(checksum(lsn, term, kind, payload)) == crc;
            Some(LogRecord {
                lsn,
                term,
                kind: EntryKind::from_number(kind).filter(|_| is_right)?,
                payload: Bytes::copy_from_slice(payload),
            })
        })
    }

    /// Calls `each` with all that may once have been the value of `key`. Nothing has checked them.
    ///
    /// # Errors
    /// When the index cannot be read.
    pub fn values(&self, key: &str, mut each: impl FnMut(&[u8])) -> Result<(), HotError> {
        let mut all = (self.index).prepare("SELECT version, cell FROM meta WHERE key = ?")?;
        let mut rows = all.query([key.as_bytes()])?;
        while let Some(row) = rows.next()? {
            let version = row.get::<_, i64>(0)?.cast_unsigned();
            let page = self.pages.read(version).unwrap_or_default();
            if let Some(cell) = cell::cell(&page, row.get(1)?) {
                self.whole(version, cell, |fields| {
                    if let [_, Field::Bytes(value)] = fields {
                        each(value);
                    }
                    None::<()>
                });
            }
        }
        Ok(())
    }

    /// The last entry of which the files had no remains; see [`crate::Store::scrub`].
    ///
    /// # Errors
    /// When the index cannot be read.
    pub fn scrubbed(&self) -> Result<Option<Lsn>, HotError> {
        let (mut last, end) = (None, self.end()?.next_lsn);
        self.values(meta::SCRUBBED, |value| {
            let lsn = value.first_chunk().map(|lsn| Lsn(u64::from_le_bytes(*lsn)));
            last = last.max(lsn.filter(|lsn| *lsn < end));
        })?;
        Ok(last)
    }

    /// Whether the end was noted. Otherwise the log may have been longer than [`Self::end`].
    #[must_use]
    pub fn is_end_noted(&self) -> bool {
        self.noted.is_some()
    }

    /// The end that the log had at least. Entries that [`Self::entries`] returns may reach further.
    ///
    /// # Errors
    /// When the index cannot be read.
    pub fn end(&self) -> Result<End, HotError> {
        const LAST: &str = "SELECT coalesce(max(lsn) + 1, 0), coalesce(max(term), 0) FROM entries";
        // A head beyond all other evidence is that of the last entry, or its number is damaged.
        const START: &str = "SELECT lsn, seq FROM starts WHERE lsn <= ? ORDER BY lsn DESC LIMIT 1";
        let noted = self.noted.unwrap_or(End::EMPTY);
        let (next, term): (i64, i64) = self.index.query_row(LAST, [], |row| row.try_into())?;
        let next = next.max(noted.next_lsn.0.cast_signed());
        let reach = next.saturating_add(self.noted.is_none().into());
        let start = self.index.query_row(START, [reach], |row| row.try_into());
        let (lsn, seq): (i64, i64) = start.optional()?.unwrap_or_default();
        Ok(End {
            next_lsn: Lsn(next.max(lsn).cast_unsigned()),
            next_seq: Seq(seq.cast_unsigned()).max(noted.next_seq),
            term: Term(term.cast_unsigned()).max(noted.term),
        })
    }

    /// Calls `each` with the entries from `from` on, in order, and with the number of their first event.
    /// That of the entry `from` is `first_seq`.
    ///
    /// # Errors
    /// When the index cannot be read, or `each` fails.
    pub fn entries(
        &self,
        from: Lsn,
        first_seq: Seq,
        mut each: impl FnMut(Seq, LogRecord) -> Result<(), HotError>,
    ) -> Result<(), HotError> {
        const ALL: &str =
            "SELECT lsn, term, rows, version, cell FROM entries WHERE lsn >= ? ORDER BY lsn";
        let mut all = self.index.prepare(ALL)?;
        let mut found = all.query([from.0.cast_signed()])?;
        let (mut next_lsn, mut next_seq, mut last_term) = (from.0.cast_signed(), first_seq, 0);
        while let Some(row) = found.next()? {
            let (lsn, term, rows, version, at): (i64, i64, i64, i64, u16) = row.try_into()?;
            // A write that was never committed, or an entry that a later leader replaced.
            if term < last_term {
                continue;
            }
            let first = match lsn == next_lsn {
                true => Some(next_seq),
                false => self.start_of(lsn)?.filter(|first| *first >= next_seq),
            };
            let page = self.pages.read(version.cast_unsigned()).unwrap_or_default();
            let cell = cell::cell(&page, at);
            let record = cell.and_then(|cell| self.entry(version.cast_unsigned(), cell));
            if let (Some(first), Some(record)) = (first, record) {
                each(first, record)?;
                (next_lsn, last_term) = (lsn + 1, term);
                next_seq = Seq(first.0 + rows.cast_unsigned());
            }
        }
        Ok(())
    }

    /// The first event of an entry, from the next known start, if no entry before that is missing.
    fn start_of(&self, lsn: i64) -> Result<Option<Seq>, HotError> {
        const START: &str = "
            SELECT seq - (SELECT coalesce(sum(rows), 0) FROM entries WHERE lsn >= ?1 AND lsn < next.lsn)
            FROM (SELECT * FROM starts WHERE lsn >= ?1 ORDER BY lsn LIMIT 1) AS next
            WHERE next.lsn - ?1 = (SELECT count(*) FROM entries WHERE lsn >= ?1 AND lsn < next.lsn)";
        let mut start = self.index.prepare_cached(START)?;
        let start = start.query_row([lsn], |row| row.get::<_, i64>(0));
        Ok((start.optional()?).and_then(|seq| u64::try_from(seq).ok().map(Seq)))
    }
}
