//! The options that say how rows become events.

use crate::number::Decimal;
use crate::time::{TimeFormat, Zone};

/// The vendor whose export a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// Archived messages, or a warehouse table.
    Segment,
    /// A batch export.
    PostHog,
    /// A raw export, or a warehouse table.
    Mixpanel,
    /// A raw export, or a warehouse table.
    Amplitude,
    /// The export of Google Analytics 4 to `BigQuery`.
    Ga4,
    /// The table `website_event`.
    Umami,
}

/// The options of an import. A column is a name, or a path with dots. It wins over that of the preset.
#[derive(Default)]
pub struct Options {
    /// The vendor.
    pub preset: Option<Preset>,
    /// The column of the time.
    pub time: Option<String>,
    /// The column of the user id.
    pub actor: Option<String>,
    /// The column of the anonymous id.
    pub anonymous: Option<String>,
    /// The column of the session id.
    pub session: Option<String>,
    /// The column that identifies an event among those of its name.
    pub id: Option<String>,
    /// The name of all events, or with `event_column` of those that have none.
    pub event: Option<String>,
    /// The column of the event's name.
    pub event_column: Option<String>,
    /// The form of times.
    pub time_format: TimeFormat,
    /// The zone of times without an offset. UTC by default.
    pub zone: Option<Zone>,
    /// The decimal separator of numbers in CSV.
    pub decimal: Option<Decimal>,
    /// The encoding of text without a byte-order mark.
    pub encoding: Option<String>,
    /// The options as text. It is stored with the events.
    pub summary: String,
    /// The present, in microseconds since 1970.
    pub now_us: i64,
}
