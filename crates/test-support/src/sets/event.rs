//! The events of analytics tests.

use watershed_schema::{Column, EventWriter};

pub use watershed_schema::DAY_US;

pub const SHARDS: u16 = 3;
pub const MINUTE_US: i64 = 60_000_000;
pub const HOUR_US: i64 = 60 * MINUTE_US;
/// 2026-03-04 00:00, a Wednesday.
pub const DAY0_US: i64 = 1_772_582_400_000_000;

/// The fields that a test sets.
#[derive(Clone, Debug, Default)]
pub struct Event {
    pub at_us: i64,
    pub name: String,
    pub actor: Option<String>,
    pub anonymous: Option<String>,
    pub shard: u16,
    pub properties: Option<String>,
}

impl Event {
    /// Writes the fields, without id and tenant.
    pub fn write(&self, row: &mut EventWriter<'_>) {
        row.str(Column::EventType, "track");
        row.str(Column::EventName, &self.name);
        row.int(Column::Timestamp, self.at_us);
        self.actor
            .iter()
            .for_each(|actor| row.str(Column::ActorId, actor));
        self.anonymous
            .iter()
            .for_each(|anonymous| row.str(Column::AnonymousId, anonymous));
        self.properties
            .iter()
            .for_each(|properties| row.json(Column::Properties, properties));
    }
}
