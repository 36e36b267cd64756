//! A duration in a document.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::duration;

/// Ten years.
const SPAN_MS_MAX: i64 = 3_660 * 86_400_000;

/// A duration in milliseconds. It is written with one unit of Prometheus, which every release reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub i64);

impl fmt::Display for Span {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [
            ("d", 86_400_000),
            ("h", 3_600_000),
            ("m", 60_000),
            ("s", 1_000),
        ];
        let unit = units.into_iter().find(|(_, ms)| self.0 % ms == 0);
        let (name, ms) = unit.unwrap_or(("ms", 1));
        write!(out, "{}{name}", self.0 / ms)
    }
}

impl JsonSchema for Span {
    fn schema_name() -> Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A duration such as `30s`, `1h30m` or `2 weeks`, of at most ten years.",
            "type": "string",
            "examples": ["5m"],
        })
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let ms = duration::prometheus_ms(&text).filter(|ms| *ms <= SPAN_MS_MAX);
        ms.map(Self).ok_or_else(|| {
            D::Error::custom(format!(
                "\"{text:.40}\" is not a duration such as 5m, of at most ten years"
            ))
        })
    }
}
