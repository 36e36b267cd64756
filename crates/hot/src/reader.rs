//! Reads of the file. Every payload is verified against its checksum.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use rusqlite::{Connection, OpenFlags, OptionalExtension as _, Row};
use watershed_schema::proto::{BatchHeader, LogAppend};
use watershed_schema::{EntryKind, LogRecord, Lsn, Seq, Term};

use crate::entry::{Head, checksum};
use crate::{Block, HotError, ScanPage, ScanRequest, meta};

/// After all entries.
pub(crate) const END: Lsn = Lsn(i64::MAX.cast_unsigned());

/// An append: its entry, first event, exclusive end, and headers.
pub(crate) type Entry = (Lsn, Seq, Seq, Vec<BatchHeader>);

pub(crate) fn open(path: &Path) -> Result<Connection, HotError> {
    let connection = Connection::open_with_flags(
        path,
        OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX,
    )?;
    connection.busy_timeout(Duration::from_secs(5))?;
    Ok(connection)
}

pub(crate) fn last(connection: &Connection) -> Result<Option<(Lsn, Term)>, HotError> {
    let last = connection.query_row(
        "SELECT lsn, term FROM log ORDER BY lsn DESC LIMIT 1",
        [],
        |row| {
            Ok((
                Lsn(row.get::<_, i64>(0)?.cast_unsigned()),
                Term(row.get::<_, i64>(1)?.cast_unsigned()),
            ))
        },
    );
    Ok(last.optional()?)
}

/// The first sequence number that has not been trimmed.
pub(crate) fn first_seq(connection: &Connection) -> Result<Seq, HotError> {
    let kept = meta::get(connection, meta::FIRST_SEQ)?;
    let kept = kept.and_then(|bytes| Some(u64::from_le_bytes(bytes.as_ref().try_into().ok()?)));
    Ok(kept.map_or(Seq::FIRST, Seq))
}

pub(crate) fn next_seq(connection: &Connection) -> Result<Seq, HotError> {
    next_seq_after(connection, END)
}

pub(crate) fn next_seq_after(connection: &Connection, lsn: Lsn) -> Result<Seq, HotError> {
    deferred(connection, lsn, |_, _, _| Ok(()))
}

/// Calls `each` with the entries up to and including `last` that are not in `heads` yet, and with their first
/// events. Returns the number of the first event after `last`.
pub(crate) fn deferred(
    connection: &Connection,
    last: Lsn,
    mut each: impl FnMut(Lsn, Seq, Head) -> Result<(), HotError>,
) -> Result<Seq, HotError> {
    const LATER: &str =
        "SELECT lsn, term, kind, crc, payload FROM log WHERE lsn > ?1 AND lsn <= ?2 ORDER BY lsn";
    let last = last.0.cast_signed();
    let (after, mut next) = last_head(connection, last)?;
    let mut statement = connection.prepare_cached(LATER)?;
    let mut rows = statement.query([after, last])?;
    while let Some(row) = rows.next()? {
        let record = checked(row)?;
        let (head, first) = (Head::of(&record)?, next);
        next = Seq(first.0 + head.rows);
        each(record.lsn, first, head)?;
    }
    Ok(next)
}

/// The last entry in `heads` up to and including `last`, or -1, and the number of the first event after it.
fn last_head(connection: &Connection, last: i64) -> Result<(i64, Seq), HotError> {
    const HEAD: &str =
        "SELECT lsn, first_seq + rows FROM heads WHERE lsn <= ?1 ORDER BY lsn DESC LIMIT 1";
    let head = connection
        .prepare_cached(HEAD)?
        .query_row([last], |row| Ok((row.get(0)?, first_of(row)?)));
    match head.optional()? {
        Some(head) => Ok(head),
        None => Ok((-1, first_seq(connection)?)),
    }
}

pub(crate) fn records(
    connection: &Connection,
    from: Lsn,
    to: Lsn,
    bytes_max: usize,
) -> Result<Vec<LogRecord>, HotError> {
    let to = i64::try_from(to.0).unwrap_or(i64::MAX);
    let mut statement = connection.prepare_cached(
        "SELECT lsn, term, kind, crc, payload FROM log WHERE lsn >= ?1 AND lsn < ?2 ORDER BY lsn",
    )?;
    let mut rows = statement.query([from.0.cast_signed(), to])?;
    let (mut records, mut bytes) = (Vec::new(), 0);
    while let Some(row) = rows.next()? {
        let record = checked(row)?;
        bytes += record.payload.len();
        if !records.is_empty() && bytes > bytes_max {
            break;
        }
        records.push(record);
        // The next step would load another payload.
        if bytes > bytes_max {
            break;
        }
    }
    Ok(records)
}

/// Decodes and verifies a row `lsn, term, kind, crc, payload`.
fn checked(row: &Row<'_>) -> Result<LogRecord, HotError> {
    let lsn = Lsn(row.get::<_, i64>(0)?.cast_unsigned());
    let term = Term(row.get::<_, i64>(1)?.cast_unsigned());
    let (kind, crc): (u8, u32) = (row.get(2)?, row.get(3)?);
    let payload = Bytes::from(row.get::<_, Vec<u8>>(4)?);
    let known = EntryKind::from_number(kind).filter(|_| checksum(lsn, term, kind, &payload) == crc);
    let kind = known.ok_or_else(|| HotError::wrong_checksum(lsn))?;
    Ok(LogRecord {
        lsn,
        term,
        kind,
        payload,
    })
}

pub(crate) const HEADS: &str =
    "SELECT lsn, first_seq, rows, head FROM heads WHERE lsn >= ?1 AND rows > 0 ORDER BY lsn";
const PAYLOAD: &str = "SELECT lsn, term, kind, crc, payload FROM log WHERE lsn = ?1";

pub(crate) fn scan(connection: &Connection, request: &ScanRequest) -> Result<ScanPage, HotError> {
    let mut page = ScanPage {
        blocks: Vec::new(),
        next_seq: request.from_seq,
    };
    let mut bytes = 0;
    appends(connection, request, |entry| {
        if request.from_seq >= request.to_seq_exclusive {
            return Ok(false);
        }
        bytes += visit(connection, entry, request, &mut page)?;
        Ok(bytes == 0 || bytes < request.bytes_max)
    })?;
    Ok(page)
}

/// Calls `each` with the appends of a scan's range, and maybe some before it, until it returns `false`.
///
/// No checksum covers a head's position, so each must begin where the one before it ends.
pub(crate) fn appends(
    connection: &Connection,
    request: &ScanRequest,
    mut each: impl FnMut(Entry) -> Result<bool, HotError>,
) -> Result<(), HotError> {
    let mut statement = connection.prepare_cached(HEADS)?;
    let from = start(connection, request.from_seq)?;
    let mut next = last_head(connection, from.saturating_sub(1))?.1;
    let mut visit = |entry: Entry| {
        let (lsn, first, end, _) = entry;
        match std::mem::replace(&mut next, end) {
            expected if expected != first => Err(HotError::damage(format!(
                "entry {lsn} begins at event {first}, expected {expected}"
            ))),
            _ => Ok(first < request.to_seq_exclusive && each(entry)?),
        }
    };
    let mut rows = statement.query([from])?;
    while let Some(row) = rows.next()? {
        if !visit(entry(row)?)? {
            return Ok(());
        }
    }
    let mut goes_on = true;
    deferred(connection, END, |lsn, first, head| {
        goes_on = goes_on && visit((lsn, first, Seq(first.0 + head.rows), head.headers))?;
        Ok(())
    })
    .map(drop)
}

/// The last entry in `heads` that begins at or before `from`; an error if that event was trimmed.
///
/// `first_seq` has no index, but it grows with the primary key, so a binary search finds it.
fn start(connection: &Connection, from: Seq) -> Result<i64, HotError> {
    const ENDS: &str = "SELECT coalesce((SELECT min(lsn) FROM heads), 0), coalesce((SELECT max(lsn) FROM heads), 0)";
    const PROBE: &str = "SELECT lsn, first_seq FROM heads WHERE lsn >= ?1 ORDER BY lsn LIMIT 1";
    let first = first_seq(connection)?;
    if from < first {
        return Err(HotError::Trimmed { first });
    }
    let (mut low, mut high): (i64, i64) = connection
        .prepare_cached(ENDS)?
        .query_row([], |row| row.try_into())?;
    let mut probe = connection.prepare_cached(PROBE)?;
    while low < high {
        let middle = high - (high - low) / 2;
        if probe.query_row([middle], first_of)? <= from {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    Ok(low)
}

fn first_of(row: &Row<'_>) -> rusqlite::Result<Seq> {
    Ok(Seq(row.get::<_, i64>(1)?.cast_unsigned()))
}

/// Headers of matching batches with the number of their first event; no payload is read.
pub(crate) fn heads(
    connection: &Connection,
    request: &ScanRequest,
) -> Result<Vec<(Seq, BatchHeader)>, HotError> {
    let mut heads = Vec::new();
    appends(connection, request, |(_, mut next, _, headers)| {
        for header in headers {
            let first_seq = next;
            next = first_seq.advanced_by(header.rows);
            let inside = next > request.from_seq && first_seq < request.to_seq_exclusive;
            if inside && request.may_match(&header) {
                heads.push((first_seq, header));
            }
        }
        Ok(true)
    })?;
    Ok(heads)
}

/// Decodes a row of `HEADS`.
pub(crate) fn entry(row: &Row<'_>) -> Result<Entry, HotError> {
    let lsn = Lsn(row.get::<_, i64>(0)?.cast_unsigned());
    let first = first_of(row)?;
    let rows = row.get::<_, i64>(2)?.cast_unsigned();
    let headers = Head::decode(row.get_ref(3)?.as_blob().map_err(rusqlite::Error::from)?);
    let headers = headers.filter(|headers| Head::rows_of(headers) == rows);
    let headers =
        headers.ok_or_else(|| HotError::damage(format!("the head of entry {lsn} is wrong")))?;
    Ok((lsn, first, Seq(first.0.saturating_add(rows)), headers))
}

/// Adds an entry's matching batches; returns the bytes that were read.
fn visit(
    connection: &Connection,
    entry: Entry,
    request: &ScanRequest,
    page: &mut ScanPage,
) -> Result<usize, HotError> {
    let (lsn, first, end, headers) = entry;
    page.next_seq = page.next_seq.max(end.min(request.to_seq_exclusive));
    if end <= request.from_seq || !headers.iter().any(|header| request.may_match(header)) {
        return Ok(0);
    }
    let mut payload = connection.prepare_cached(PAYLOAD)?;
    let found = payload
        .query_row([lsn.0.cast_signed()], |row| Ok(checked(row)))
        .optional()?;
    let Some(record) = found.transpose()? else {
        return Err(HotError::damage(format!("entry {lsn} is missing")));
    };
    let append = LogAppend::decode(record.payload.clone())
        .map_err(|_damaged| HotError::wrong_checksum(lsn))?;
    let mut next = first;
    for (batch, header) in append.batches.into_iter().zip(&headers) {
        let first_seq = next;
        next = first_seq.advanced_by(header.rows);
        let wanted = next > request.from_seq && first_seq < request.to_seq_exclusive;
        if wanted && request.may_match(header) {
            page.blocks.push(Block { first_seq, batch });
        }
    }
    Ok(record.payload.len())
}
