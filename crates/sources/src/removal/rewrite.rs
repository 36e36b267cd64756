//! Changes of events, and the batch that has them.

use std::borrow::Cow;
use std::collections::HashMap;

use watershed_schema::payload::to_json;
use watershed_schema::wire::Malformed;
use watershed_schema::{
    BatchBuilder, BatchError, Column, EventBatch, EventWriter, Kind, Projection, Row, Shared, Value,
};
use watershed_work::spend;

use super::cut::Cut;
use super::json::{Fate, edit};
use super::path::{Path, Position};
use crate::json;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Change {
    Remove,
    /// With the value of the field.
    Cut(Cut, String),
    Set(String),
}

/// The changes of one event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Edits<'a>(pub(super) Vec<(Path<'a>, Change)>);

/// A value as text, which is JSON for a payload.
pub(super) fn text(value: Value<'_>) -> Result<Cow<'_, str>, Malformed> {
    Ok(match value {
        Value::Text(text) => text.into(),
        Value::Int(number) => number.to_string().into(),
        Value::Float(number) => number.to_string().into(),
        Value::Bool(truth) => truth.to_string().into(),
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes),
        Value::Payload(payload) => {
            let mut json = String::new();
            to_json(payload, &mut json)?;
            json.into()
        }
    })
}

/// Without escapes, a document that has a path has the text of its last part.
pub(super) fn may_have(value: Value<'_>, path: &Path<'_>) -> bool {
    let bytes = match value {
        Value::Text(text) => text.as_bytes(),
        Value::Payload(bytes) => bytes,
        _ => return path.pattern.is_empty(),
    };
    let mut parts = path.pattern.rsplit('.');
    let is_plain = |part: &&str| !part.contains(['*', '[']) && part.parse::<usize>().is_err();
    let Some(part) = parts.find(is_plain).filter(|part| !part.is_empty()) else {
        return true;
    };
    spend(bytes.len());
    let has_in_any_case = || {
        let first = part.as_bytes()[0];
        memchr::memchr2_iter(
            first.to_ascii_lowercase(),
            first.to_ascii_uppercase(),
            bytes,
        )
        .filter_map(|at| bytes.get(at..at + part.len()))
        .any(|found| found.eq_ignore_ascii_case(part.as_bytes()))
    };
    memchr::memmem::find(bytes, part.as_bytes()).is_some()
        || memchr::memchr(b'\\', bytes).is_some()
        || path.is_key && has_in_any_case()
}

impl Change {
    fn of_text(&self, text: &str) -> Fate {
        match self {
            Self::Remove => Fate::Goes,
            Self::Cut(cut, value) => cut.apply(text, value).map_or(Fate::Stays, Fate::Becomes),
            Self::Set(text) => Fate::Becomes(text.clone()),
        }
    }

    fn of_json(&self, json: &str) -> Fate {
        match json::string(json).map(|text| self.of_text(&text)) {
            _ if *self == Self::Remove => Fate::Goes,
            Some(Fate::Becomes(text)) => Fate::Becomes(json::quoted(&text)),
            _ => Fate::Stays,
        }
    }
}

impl Edits<'_> {
    /// Gives a column of text or JSON this value, whether or not the event has it.
    pub fn set(&mut self, column: Column, text: String) {
        self.0.retain(|(path, _)| path.column != column);
        self.0.push((Path::new(column, ""), Change::Set(text)));
    }

    /// The text or JSON that a column has after the changes.
    ///
    /// # Errors
    /// When the row is damaged.
    pub fn result<'r>(
        &self,
        row: Row<'r>,
        column: Column,
    ) -> Result<Option<Cow<'r, str>>, Malformed> {
        match row.get(column)? {
            Some(value) => Ok(self.fate(column, value)?.of(text(value)?)),
            None => Ok(None),
        }
    }

    /// The columns of the event that lose something.
    ///
    /// # Errors
    /// When the row is damaged.
    pub fn columns(&self, row: Row<'_>) -> Result<Vec<Column>, Malformed> {
        let mut columns = Vec::from_iter(self.0.iter().map(|(path, _)| path.column));
        columns.sort();
        columns.dedup();
        let mut changed = Vec::new();
        for column in columns {
            let fate = row.get(column)?.map(|value| self.fate(column, value));
            if !matches!(fate.transpose()?, None | Some(Fate::Stays)) {
                changed.push(column);
            }
        }
        Ok(changed)
    }

    fn fate(&self, column: Column, value: Value<'_>) -> Result<Fate, Malformed> {
        let mut own = (self.0.iter())
            .filter(|(path, _)| path.column == column && may_have(value, path))
            .peekable();
        if own.peek().is_none() {
            return Ok(Fate::Stays);
        }
        let (mut left, mut has_changed) = (text(value)?, false);
        for (path, change) in own {
            let fate = match path.pattern.is_empty() {
                true => change.of_text(&left),
                false => edit(&left, &Position::of(path), &mut |json| change.of_json(json)),
            };
            has_changed |= !matches!(fate, Fate::Stays);
            match fate.of(left) {
                Some(text) => left = text,
                None => return Ok(Fate::Goes),
            }
        }
        Ok(match has_changed {
            true => Fate::Becomes(left.into_owned()),
            false => Fate::Stays,
        })
    }

    fn write(
        &self,
        part: &[u8],
        all: &Projection,
        to: &mut EventWriter<'_>,
    ) -> Result<(), Malformed> {
        spend(part.len());
        let (mut result, own) = (Ok(()), part);
        Row { shared: None, own }.visit(all, |place, value| {
            let column = Column::ALL[place];
            match self.fate(column, value) {
                Ok(Fate::Stays) => to.value(column, value),
                Ok(Fate::Goes) => {}
                Ok(Fate::Becomes(text)) => write_text(column, &text, to),
                Err(malformed) => result = Err(malformed),
            }
        })?;
        result
    }
}

fn write_text(column: Column, text: &str, to: &mut EventWriter<'_>) {
    match column.kind() {
        Kind::Payload => to.json(column, text),
        Kind::Text | Kind::Json => to.str(column, text),
        _ => {}
    }
}

/// Builds a batch from changed events of another.
pub struct Rewriter<'a> {
    builder: BatchBuilder,
    all: Projection,
    /// The columns of each shared part.
    columns: HashMap<*const u8, Vec<Column>>,
    written: HashMap<(*const u8, Edits<'a>), Shared>,
}

impl<'a> Rewriter<'a> {
    /// Starts with no event of the batch.
    #[must_use]
    pub fn new(batch: &'a EventBatch) -> Self {
        Self {
            builder: BatchBuilder::new(batch.tenant().clone(), batch.body().len()),
            all: Projection::new(Column::ALL),
            columns: HashMap::new(),
            written: HashMap::new(),
        }
    }

    /// Adds an event of the batch.
    ///
    /// # Errors
    /// When the row is damaged.
    pub fn add(&mut self, row: Row<'a>, edits: &Edits<'a>) -> Result<(), Malformed> {
        let shared = row
            .shared
            .map(|part| self.shared(part, edits))
            .transpose()?;
        let own = Row {
            shared: None,
            ..row
        };
        let all = &self.all;
        self.builder.try_row(shared, |to| {
            edits.write(row.own, all, to)?;
            for (path, change) in &edits.0 {
                if let Change::Set(text) = change
                    && own.get(path.column)?.is_none()
                {
                    write_text(path.column, text, to);
                }
            }
            Ok(())
        })
    }

    fn shared(&mut self, own: &'a [u8], edits: &Edits<'a>) -> Result<Shared, Malformed> {
        let columns = self.columns.entry(own.as_ptr()).or_default();
        if columns.is_empty() {
            Row { shared: None, own }
                .visit(&self.all, |place, _| columns.push(Column::ALL[place]))?;
        }
        let concerned = edits
            .0
            .iter()
            .filter(|(path, _)| columns.contains(&path.column));
        // A value that is set goes to the event's own part.
        let concerned = concerned.map(|(path, change)| match change {
            Change::Set(_) => (path.clone(), Change::Remove),
            _ => (path.clone(), change.clone()),
        });
        let key = (own.as_ptr(), Edits(concerned.collect()));
        if let Some(shared) = self.written.get(&key) {
            return Ok(*shared);
        }
        let mut result = Ok(());
        let shared = (self.builder).shared(|to| result = key.1.write(own, &self.all, to));
        self.written.insert(key, shared);
        result.map(|()| shared)
    }

    /// The batch.
    ///
    /// # Errors
    /// When the changes have made it too large.
    pub fn finish(self) -> Result<EventBatch, BatchError> {
        self.builder.finish()
    }
}
