//! The values that a sample of events has in each column and JSON path.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use serde_json::Value;
use watershed_memory::{Purpose, Reservation};
use watershed_schema::{Column, Kind};
use watershed_service::Refusal;

use super::call::Call;
use super::rows::{internal, statement};

/// These describe the storage of an event and not the event.
const IGNORED: &str = "ns timestamp_ns replay_data hour day visibility ingested_at batch_id schema_version _shard _seq";
const FIELDS_MAX: usize = 2_000;
const VALUES_MAX: usize = 200_000;
const NAME_BYTES_MAX: usize = 128;
const VALUE_BYTES_MAX: usize = 80;
const PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// The memory of an entry of a map, without its text.
const ENTRY_BYTES: usize = 64;

/// The number of events with each value. Long values end with `…`.
pub(super) type Counts = BTreeMap<String, usize>;

pub(super) struct Sample {
    pub(super) events: usize,
    pub(super) fields: BTreeMap<String, Counts>,
    /// Whether a limit left out fields or values.
    is_partial: bool,
    values: usize,
    bytes: usize,
    memory: Reservation,
}

impl Sample {
    pub(super) fn new(call: &Call) -> Self {
        Self {
            events: 0,
            fields: BTreeMap::new(),
            is_partial: false,
            values: 0,
            bytes: 0,
            memory: call.service.memory().empty(Purpose::Query),
        }
    }

    /// Adds the events that `rest` selects after `WHERE`.
    pub(super) async fn with(mut self, call: &Call, rest: &str) -> Result<Self, Refusal> {
        let names = Vec::from_iter(columns().map(|column| format!("\"{}\"", column.name())));
        let sql = format!("SELECT {} FROM events WHERE {rest}", names.join(", "));
        let mut batches = (call.service.execute(&call.caller, statement(sql)).await?).batches;
        while let Some(batch) = batches.try_next().await? {
            watershed_memory::request::compute(|| self.add_batch(&batch)).map_err(internal)?;
            self.memory.try_resize(self.bytes)?;
        }
        Ok(self)
    }

    pub(super) fn note(&self) -> Option<&'static str> {
        (self.is_partial).then_some(
            "Some fields are left out, because the events are very large or have very many.",
        )
    }

    fn add_batch(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        self.events += batch.num_rows();
        for (column, values) in columns().zip(batch.columns()) {
            let texts = ArrayFormatter::try_new(values, &FormatOptions::new())?;
            for row in (0..values.len()).filter(|row| values.is_valid(*row)) {
                let text = texts.value(row).try_to_string()?;
                let is_json = matches!(column.kind(), Kind::Json | Kind::Payload);
                self.is_partial |= is_json && text.len() > PAYLOAD_BYTES_MAX;
                let json = (is_json && text.len() <= PAYLOAD_BYTES_MAX)
                    .then(|| serde_json::from_str(&text).ok());
                self.add(column.name(), json.flatten().unwrap_or(Value::String(text)));
            }
        }
        Ok(())
    }

    fn add(&mut self, field: &str, value: Value) {
        let is_new = !self.fields.contains_key(field);
        if field.len() > NAME_BYTES_MAX
            || is_new && self.fields.len() == FIELDS_MAX
            || self.values == VALUES_MAX
        {
            self.is_partial = true;
            return;
        }
        let mut text = match value {
            Value::Null => return,
            Value::Object(members) => {
                for (name, value) in members {
                    self.add(&format!("{field}.{name}"), value);
                }
                return;
            }
            Value::String(text) => text,
            other => other.to_string(),
        };
        if text.len() > VALUE_BYTES_MAX {
            text = format!("{}…", &text[..text.floor_char_boundary(VALUE_BYTES_MAX)]);
        }
        let bytes = ENTRY_BYTES + text.capacity();
        let count = (self.fields.entry(field.to_owned()).or_default())
            .entry(text)
            .or_default();
        if *count == 0 {
            (self.values, self.bytes) = (self.values + 1, self.bytes + bytes);
        }
        *count += 1;
    }
}

fn columns() -> impl Iterator<Item = Column> {
    let is_wanted = |column: &Column| !IGNORED.split(' ').any(|name| name == column.name());
    Column::ALL.iter().copied().filter(is_wanted)
}
