//! Encodes one event as a protobuf `Event`, without building the whole message.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;
use uuid::Uuid;
use watershed_schema::{Column, EventType, wire};

/// Field of `Payload` that holds JSON text.
const PAYLOAD_JSON: u32 = 1;

/// An encoded event. A column that is written twice has the later value.
#[derive(Debug)]
pub(crate) struct Row(Vec<u8>);

impl Row {
    /// Starts an event with a new id and the current time.
    pub(crate) fn new(event_type: EventType, name: &str) -> Self {
        let mut row = Self(Vec::with_capacity(256));
        row.text(
            Column::Id,
            next_id()
                .hyphenated()
                .encode_lower(&mut Uuid::encode_buffer()),
        );
        row.text(Column::EventType, event_type.as_str());
        row.text(Column::EventName, name);
        row.time(Column::Timestamp, SystemTime::now());
        row
    }

    pub(crate) fn text(&mut self, column: Column, value: &str) {
        wire::put_bytes(&mut self.0, column.id().into(), value.as_bytes());
    }

    pub(crate) fn int(&mut self, column: Column, value: i64) {
        wire::put_tag(&mut self.0, column.id().into(), wire::VARINT);
        wire::put_varint(&mut self.0, value.cast_unsigned());
    }

    pub(crate) fn float(&mut self, column: Column, value: f64) {
        wire::put_tag(&mut self.0, column.id().into(), wire::FIXED64);
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(crate) fn time(&mut self, column: Column, at: SystemTime) {
        let micros = match at.duration_since(UNIX_EPOCH) {
            Ok(after) => i64::try_from(after.as_micros()).unwrap_or(i64::MAX),
            Err(before) => -i64::try_from(before.duration().as_micros()).unwrap_or(i64::MAX),
        };
        self.int(column, micros);
    }

    pub(crate) fn payload(
        &mut self,
        column: Column,
        value: &(impl Serialize + ?Sized),
    ) -> serde_json::Result<()> {
        self.payload_text(column, &serde_json::to_string(value)?);
        Ok(())
    }

    pub(crate) fn payload_text(&mut self, column: Column, json: &str) {
        let length = 1 + prost::length_delimiter_len(json.len()) + json.len();
        wire::put_tag(&mut self.0, column.id().into(), wire::LEN);
        wire::put_varint(&mut self.0, length as u64);
        wire::put_bytes(&mut self.0, PAYLOAD_JSON, json.as_bytes());
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Counts up from a random UUID: no system call per event, and neighbouring ids compress well.
fn next_id() -> Uuid {
    static FIRST: LazyLock<u128> = LazyLock::new(|| Uuid::new_v4().as_u128());
    static COUNT: AtomicU64 = AtomicU64::new(0);
    Uuid::from_u128(*FIRST ^ u128::from(COUNT.fetch_add(1, Ordering::Relaxed)))
}
