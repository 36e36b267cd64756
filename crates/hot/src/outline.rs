//! Reads what a start needs to know of appends, without their payloads.

use prost::{Message as _, length_delimiter_len};
use rusqlite::Connection;
use watershed_schema::proto::BatchHeader;
use watershed_schema::{Lsn, Seq, Term};

use crate::{HotError, reader};

/// Bytes of headers that are read at a time.
const STEP_BYTES: usize = 256 << 10;

/// An append without its events.
#[derive(Clone, Debug, PartialEq)]
pub struct Outline {
    /// The entry.
    pub lsn: Lsn,
    /// The number of its first event.
    pub first_seq: Seq,
    /// The size of its payload.
    pub bytes: u64,
    /// The header of each batch.
    pub headers: Vec<BatchHeader>,
}

pub(crate) fn outlines(
    connection: &Connection,
    from: Lsn,
    end: Seq,
) -> Result<Vec<Outline>, HotError> {
    let mut statement = connection.prepare_cached(reader::HEADS)?;
    let mut rows = statement.query([from.0.cast_signed()])?;
    let (mut outlines, mut held) = (Vec::new(), 0);
    while held < STEP_BYTES
        && let Some(row) = rows.next()?
    {
        let (lsn, first_seq, next_seq, headers) = reader::entry(row)?;
        if lsn.0 != from.0 + outlines.len() as u64 || next_seq > end {
            break;
        }
        held += headers.iter().map(BatchHeader::encoded_len).sum::<usize>();
        let bytes = match headers.iter().map(batch_bytes).sum() {
            Some(bytes) => bytes,
            None => number(
                connection,
                "SELECT length(payload) FROM log WHERE lsn = ?1",
                lsn.0,
            )?,
        };
        outlines.push(Outline {
            lsn,
            first_seq,
            bytes,
            headers,
        });
    }
    Ok(outlines)
}

/// The bytes of a batch in its payload, unless an earlier release wrote the header.
fn batch_bytes(header: &BatchHeader) -> Option<u64> {
    let field = |bytes| 1 + length_delimiter_len(bytes) + bytes;
    let bytes = field(field(header.encoded_len()) + field(header.sealed_bytes as usize));
    (header.sealed_bytes > 0).then_some(bytes as u64)
}

pub(crate) fn run_of_appends(
    connection: &Connection,
    from: Lsn,
    to: Lsn,
) -> Result<Option<(Lsn, Term)>, HotError> {
    const APPENDS: &str = "SELECT lsn, rows > 0 FROM heads WHERE lsn >= ?1 ORDER BY lsn";
    let mut statement = connection.prepare_cached(APPENDS)?;
    let (mut rows, mut end) = (statement.query([from.0.cast_signed()])?, from.0);
    while end < to.0
        && let Some(row) = rows.next()?
        && <(i64, bool)>::try_from(row)? == (end.cast_signed(), true)
    {
        end += 1;
    }
    if end == from.0 {
        return Ok(None);
    }
    let term_of = |lsn| number(connection, "SELECT term FROM log WHERE lsn = ?1", lsn);
    let term = term_of(from.0)?;
    Ok((term == term_of(end - 1)?).then_some((Lsn(end), Term(term))))
}

fn number(connection: &Connection, sql: &str, lsn: u64) -> rusqlite::Result<u64> {
    let mut statement = connection.prepare_cached(sql)?;
    statement.query_row([lsn.cast_signed()], |row| {
        row.get(0).map(i64::cast_unsigned)
    })
}
