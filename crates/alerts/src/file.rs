//! Rule files: the format of Prometheus, with further kinds of queries.

use serde::{Deserialize, Deserializer, Serialize};
use watershed_panels::{Labels, Panel, Span, is_default, one_or_many};

const INTERVAL_DEFAULT: Span = Span(60_000);

/// A file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleFile {
    pub groups: Vec<Group>,
}

/// Rules that are evaluated at the same times. It is stored as one object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Group {
    pub name: String,
    #[serde(skip_serializing_if = "is_default")]
    pub interval: Span,
    /// Queries end this long before the time of their evaluation.
    #[serde(skip_serializing_if = "is_default")]
    pub query_offset: Span,
    /// A rule with more alerts fails.
    #[serde(skip_serializing_if = "is_default")]
    pub limit: usize,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    pub labels: Labels,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    pub notify: Vec<String>,
    #[serde(deserialize_with = "empty_if_null")]
    pub rules: Vec<RuleText>,
}

fn empty_if_null<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// A rule as it is written.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RuleText {
    #[serde(skip_serializing_if = "is_default")]
    pub alert: String,
    #[serde(skip_serializing_if = "is_default")]
    pub record: String,
    #[serde(skip_serializing_if = "is_default")]
    pub expr: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub sql: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub search: Option<String>,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    pub by: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub errors: Option<ErrorChange>,
    #[serde(skip_serializing_if = "is_default")]
    pub panel: Option<Panel>,
    #[serde(skip_serializing_if = "is_default")]
    pub window: Option<Span>,
    #[serde(skip_serializing_if = "is_default")]
    pub above: Option<f64>,
    #[serde(skip_serializing_if = "is_default")]
    pub below: Option<f64>,
    #[serde(skip_serializing_if = "is_default")]
    pub absent: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub lookback: Option<Span>,
    #[serde(rename = "for", skip_serializing_if = "is_default")]
    pub hold: Span,
    #[serde(skip_serializing_if = "is_default")]
    pub keep_firing_for: Span,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    pub labels: Labels,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    pub annotations: Labels,
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    pub notify: Vec<String>,
}

/// The error groups that a rule reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorChange {
    New,
    Returned,
    NewOrReturned,
}

impl Group {
    /// The time between evaluations.
    #[must_use]
    pub fn interval_ms(&self) -> i64 {
        if self.interval.0 == 0 {
            INTERVAL_DEFAULT.0
        } else {
            self.interval.0
        }
    }

    /// The first evaluation after a time. Each name has its own second, so that groups spread their work.
    #[must_use]
    pub fn next_ms(&self, after_ms: i64) -> i64 {
        let interval = self.interval_ms();
        let hash = xxhash_rust::xxh3::xxh3_64(self.name.as_bytes()) >> 1;
        let phase = hash.cast_signed() % interval / 1_000 * 1_000;
        ((after_ms - phase).div_euclid(interval) + 1) * interval + phase
    }
}
