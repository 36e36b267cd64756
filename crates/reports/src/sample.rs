//! The values that a sample of events has in each column and JSON path.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use serde_json::Value;
use watershed_memory::{Purpose, Reservation};
use watershed_query::QueryError;
use watershed_schema::{Column, Kind};
use watershed_supervision::boxed;

use crate::Reader;

/// These describe the storage of an event and not the event.
const IGNORED: &str = "ns timestamp_ns replay_data hour day visibility ingested_at batch_id schema_version _shard _seq";
const FIELDS_MAX: usize = 2_000;
const VALUES_MAX: usize = 200_000;
const NAME_BYTES_MAX: usize = 128;
pub(crate) const VALUE_BYTES_MAX: usize = 80;
const PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// The memory of an entry of a map, without its text.
const ENTRY_BYTES: usize = 64;

/// The number of events with each value. Long values end with `…`.
pub type Counts = BTreeMap<String, usize>;

/// Some events, by their fields.
pub struct Sample {
    pub events: usize,
    pub fields: BTreeMap<String, Counts>,
    /// Whether a limit left out fields or values.
    pub is_partial: bool,
    values: usize,
    bytes: usize,
    memory: Reservation,
}

impl Reader {
    /// The events that each of these texts selects after `WHERE`.
    #[boxed]
    pub async fn sample(&self, selections: &[String]) -> Result<Sample, QueryError> {
        let mut sample = Sample::new(self);
        for rest in selections {
            sample.read(self, rest, &mut |_| Ok(())).await?;
        }
        Ok(sample)
    }
}

impl Sample {
    pub(crate) fn new(reader: &Reader) -> Self {
        Self {
            events: 0,
            fields: BTreeMap::new(),
            is_partial: false,
            values: 0,
            bytes: 0,
            memory: reader.engine.memory().empty(Purpose::Query),
        }
    }

    /// Adds the events that a text selects after `WHERE`, and shows them to `also`.
    pub(crate) async fn read(
        &mut self,
        reader: &Reader,
        rest: &str,
        also: &mut (dyn FnMut(&RecordBatch) -> Result<(), ArrowError> + Send),
    ) -> Result<(), QueryError> {
        let sql = format!("SELECT {} FROM events WHERE {rest}", names(columns()));
        let mut batches = reader.batches(&sql).await?;
        while let Some(batch) = batches.try_next().await? {
            self.events += batch.num_rows();
            also(&batch).map_err(QueryError::internal)?;
            let add = || each_value(&batch, |_, field, value| self.add(field, value));
            let is_whole = watershed_memory::request::compute(add).map_err(QueryError::internal)?;
            self.is_partial |= !is_whole;
            self.reserve()?;
        }
        Ok(())
    }

    pub(crate) fn reserve(&mut self) -> Result<(), QueryError> {
        Ok(self.memory.try_resize(self.bytes)?)
    }

    /// Counts one event with this value.
    pub(crate) fn add(&mut self, field: &str, text: String) {
        let (is_full, bytes) = (
            self.fields.len() == FIELDS_MAX,
            ENTRY_BYTES + text.capacity(),
        );
        let counts = match (self.fields.get_mut(field), self.values < VALUES_MAX) {
            (Some(counts), true) => counts,
            (None, true) if !is_full => self.fields.entry(field.to_owned()).or_default(),
            _ => {
                self.is_partial = true;
                return;
            }
        };
        let count = counts.entry(text).or_default();
        if *count == 0 {
            (self.values, self.bytes) = (self.values + 1, self.bytes + bytes);
        }
        *count += 1;
    }
}

/// Calls `take` with the row, the field and the text of each value in the columns of `events`. Returns
/// whether none was left out.
pub(crate) fn each_value(
    batch: &RecordBatch,
    mut take: impl FnMut(usize, &str, String),
) -> Result<bool, ArrowError> {
    let mut is_whole = true;
    for (field, values) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let has_values = values.null_count() < values.len();
        let Some(column) = Column::from_name(field.name()).filter(|_| has_values) else {
            continue;
        };
        let texts = ArrayFormatter::try_new(values, &FormatOptions::new())?;
        for row in (0..values.len()).filter(|row| values.is_valid(*row)) {
            let text = texts.value(row).try_to_string()?;
            let is_json = matches!(column.kind(), Kind::Json | Kind::Payload);
            is_whole &= !is_json || text.len() <= PAYLOAD_BYTES_MAX;
            let json = is_json.then(|| parsed(&text));
            let value = json.flatten().unwrap_or(Value::String(text));
            is_whole &= leaves(column.name(), value, &mut |field, text| {
                take(row, field, text);
            });
        }
    }
    Ok(is_whole)
}

/// `None` for a text that is no JSON, or too large.
pub(crate) fn parsed(text: &str) -> Option<Value> {
    (text.len() <= PAYLOAD_BYTES_MAX).then(|| serde_json::from_str(text).ok())?
}

pub(crate) fn leaves(field: &str, value: Value, take: &mut impl FnMut(&str, String)) -> bool {
    let text = match value {
        _ if field.len() > NAME_BYTES_MAX => return false,
        Value::Null => return true,
        Value::Object(members) => {
            let each = members
                .into_iter()
                .map(|(name, value)| leaves(&[field, ".", &name].concat(), value, take));
            return each.filter(|is_whole| !is_whole).count() == 0;
        }
        Value::String(text) => text,
        other => other.to_string(),
    };
    match text.len() {
        ..=VALUE_BYTES_MAX => take(field, text),
        _ => take(
            field,
            format!("{}…", &text[..text.floor_char_boundary(VALUE_BYTES_MAX)]),
        ),
    }
    true
}

pub(crate) fn names(columns: impl Iterator<Item = Column>) -> String {
    Vec::from_iter(columns.map(|column| format!("\"{}\"", column.name()))).join(", ")
}

pub(crate) fn columns() -> impl Iterator<Item = Column> {
    let is_wanted = |column: &Column| !IGNORED.split(' ').any(|name| name == column.name());
    Column::ALL.iter().copied().filter(is_wanted)
}
