//! A batch under redaction, column by column, through the builder: header and filter fit what is left.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use watershed_schema::access_log::COLUMNS;
use watershed_schema::wire::{Fields, Malformed, Raw};
use watershed_schema::{
    BatchBuilder, BatchError, Column, EventBatch, EventWriter, Kind, Origin, Projection, Row, Value,
};

use super::otlp;
use super::text::Pass;
use crate::access_log::{self, Request};
use crate::traceback;

type Columns<'a> = Vec<(Column, Value<'a>)>;

/// For each row, whether the rules could be about something in it.
pub(super) fn suspects(pass: &Pass<'_>, batch: &EventBatch) -> Result<Vec<bool>, Malformed> {
    let all = Projection::new(Column::ALL);
    let mut known = HashMap::new();
    let mut is_suspect = |Row { shared, own }: Row<'_>| {
        let Some(part) = shared else {
            return is_part_suspect(pass, own, &all);
        };
        let shared = match known.get(&part.as_ptr()) {
            Some(suspect) => *suspect,
            None => is_part_suspect(pass, part, &all)?,
        };
        known.insert(part.as_ptr(), shared);
        Ok(shared || is_part_suspect(pass, own, &all)?)
    };
    batch.rows().map(&mut is_suspect).collect()
}

/// Most parts need one look at their bytes; ids are full of digits, so that a second one may follow.
fn is_part_suspect(pass: &Pass<'_>, part: &[u8], all: &Projection) -> Result<bool, Malformed> {
    watershed_work::spend(part.len());
    if pass.rules.names.no_column() && !pass.suspects(part) {
        return Ok(false);
    }
    Ok(columns(part, all)?
        .iter()
        .any(|(column, value)| is_column_suspect(pass, *column, value)))
}

fn is_column_suspect(pass: &Pass<'_>, column: Column, value: &Value<'_>) -> bool {
    let bytes = match value {
        Value::Text(text) => text.as_bytes(),
        Value::Bytes(bytes) | Value::Payload(bytes) => bytes,
        Value::Int(_) | Value::Float(_) | Value::Bool(_) => b"",
    };
    pass.rules.names.drops_column(column) || (!is_reference(column) && pass.suspects(bytes))
}

/// Ids by which events are found and tied to each other, and what storage computes: no pattern changes them.
fn is_reference(column: Column) -> bool {
    use Column::{EventType, Id, Ns, ParentId, RootId, SessionId, SpanId, TraceId};
    let ids = [
        Id, EventType, Ns, TraceId, SpanId, ParentId, RootId, SessionId,
    ];
    ids.contains(&column) || column.spec().origin == Origin::System
}

/// Rebuilds the batch. Rows that are not suspect are copied.
pub(super) fn rebuilt(
    pass: &Pass<'_>,
    batch: &EventBatch,
    suspects: &[bool],
) -> Result<EventBatch, BatchError> {
    let all = Projection::new(Column::ALL);
    let mut builder = BatchBuilder::new(batch.tenant().clone(), batch.body().len());
    let mut known = HashMap::new();
    for (Row { shared, own }, suspect) in batch.rows().zip(suspects) {
        if let Some(part) = shared
            && let Entry::Vacant(entry) = known.entry(part.as_ptr())
        {
            let columns = columns(part, &all)?;
            entry.insert(builder.shared(|row| redact(pass, &columns, row)));
        }
        let place = shared.map(|part| known[&part.as_ptr()]);
        let columns = columns(own, &all)?;
        let is_access_log = *suspect && access_log::is_row(Row { shared, own })?;
        builder.row(place, |row| {
            if is_access_log {
                redact_access_log(pass, columns, row);
            } else if *suspect {
                redact_logged(pass, &columns, row);
            } else {
                copy(&columns, row);
            }
        });
    }
    builder.finish()
}

pub(super) fn columns<'a>(part: &'a [u8], all: &Projection) -> Result<Columns<'a>, Malformed> {
    watershed_work::spend(part.len());
    let mut columns = Vec::new();
    Row {
        shared: None,
        own: part,
    }
    .visit(all, |place, value| {
        columns.push((Column::ALL[place], value));
    })?;
    Ok(columns)
}

pub(super) fn copy(columns: &Columns<'_>, row: &mut EventWriter<'_>) {
    columns
        .iter()
        .for_each(|(column, value)| row.value(*column, *value));
}

fn redact(pass: &Pass<'_>, columns: &Columns<'_>, row: &mut EventWriter<'_>) {
    for (column, value) in columns {
        if !is_column_suspect(pass, *column, value) {
            row.value(*column, *value);
        } else if pass.rules.names.drops_column(*column)
            || redact_column(pass, *column, *value, row).is_none()
        {
            pass.change();
        }
    }
}

/// A rule can find a secret by the text around it, which a column lacks. So the texts that come from the
/// line are read again from what is left of it.
fn redact_access_log(pass: &Pass<'_>, columns: Columns<'_>, row: &mut EventWriter<'_>) {
    let line = columns.iter().find(|(of, _)| *of == Column::LogMessage);
    let line = line.and_then(|(_, line)| line.as_str());
    let Some(Cow::Owned(left)) = line.map(|line| pass.text(line, 0)) else {
        return redact(pass, &columns, row);
    };
    let request = Request::of(&left);
    let renewed = columns
        .into_iter()
        .filter_map(|(column, value)| match value {
            Value::Text(_) if COLUMNS.contains(&column) => {
                Some((column, Value::Text(request.as_ref()?.get(column)?)))
            }
            _ => Some((column, value)),
        });
    redact(pass, &renewed.collect(), row);
}

/// The same for an exception that comes from the line.
fn redact_logged(pass: &Pass<'_>, columns: &Columns<'_>, row: &mut EventWriter<'_>) {
    let text = |wanted| columns.iter().find(|(of, _)| *of == wanted)?.1.as_str();
    let line = text(Column::LogMessage).filter(|_| traceback::is_of_line(text));
    let Some(Cow::Owned(left)) = line.map(|line| pass.text(line, 0)) else {
        return redact(pass, columns, row);
    };
    let found = traceback::of(&left);
    let others =
        (columns.iter().copied()).filter(|(column, _)| !traceback::COLUMNS.contains(column));
    let renewed =
        traceback::columns(found.as_ref()).map(|(column, text)| (column, Value::Text(text)));
    redact(pass, &others.chain(renewed).collect(), row);
}

/// `None`: the column disappears, because what it holds cannot be read and may be what must not stay.
fn redact_column(
    pass: &Pass<'_>,
    column: Column,
    value: Value<'_>,
    row: &mut EventWriter<'_>,
) -> Option<()> {
    match value {
        Value::Text(text) if column.kind() == Kind::Json => row.str(column, &pass.json(text)?),
        Value::Text(text) => row.str(column, &pass.text(text, 0)),
        Value::Bytes(bytes) => row.bytes(column, &pass.bytes(bytes)?),
        Value::Payload(payload) => redact_payload(pass, column, payload, row)?,
        Value::Int(_) | Value::Float(_) | Value::Bool(_) => row.value(column, value),
    }
    Some(())
}

fn redact_payload(
    pass: &Pass<'_>,
    column: Column,
    payload: &[u8],
    row: &mut EventWriter<'_>,
) -> Option<()> {
    match Fields::new(payload).next_field().ok()?? {
        (1, Raw::Bytes(text)) => row.json(column, &pass.json(std::str::from_utf8(text).ok()?)?),
        (2, Raw::Bytes(list)) => {
            let members = otlp::members(pass, list).ok()?;
            row.otlp(column, |writer| {
                members.iter().for_each(|member| writer.raw(member));
            });
        }
        _ => return None,
    }
    Some(())
}
