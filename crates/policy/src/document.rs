//! A policy as people write it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Error as _, IntoDeserializer as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use watershed_documents::{Invalid, Span, at_most, invalid, is_default, read};
use watershed_schema::{EVENT_TYPES, EventType};

use crate::Rule;

pub(crate) const RULES_MAX: usize = 50;
const COLUMNS_MAX: usize = 100;
const COLUMN_BYTES_MAX: usize = 200;
const DAY_MS: i64 = 86_400_000;
const OTHER_TYPES: &str = "default";
const FOREVER: &str = "forever";

/// Retention, rules and limits. What it leaves out comes from the defaults and the settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Policy {
    /// The stored version that this one replaces, or 0 if there must be none. Without it, any is replaced.
    #[serde(skip_serializing_if = "is_default")]
    pub version: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub retention: Retention,
    /// Up to 50. The first that drops or samples an event decides; all that remove fields apply.
    #[serde(skip_serializing_if = "is_default")]
    pub rules: Vec<Rule>,
    #[serde(skip_serializing_if = "is_default")]
    pub limits: Limits,
    /// Up to 100 columns of database changes, as `column` or `table.column`, that are stored although
    /// their names are those of credentials.
    #[serde(skip_serializing_if = "is_default")]
    pub keep_columns: Vec<String>,
}

impl Policy {
    /// Reads and checks YAML or JSON. The searches of rules are not parsed.
    ///
    /// # Errors
    /// The first mistake.
    pub fn read(text: &[u8]) -> Result<Self, Invalid> {
        let policy: Self = read(text)?;
        let is_known =
            |name: &&String| *name == OTHER_TYPES || EventType::from_name(name).is_some();
        if let Some(name) = policy.retention.0.keys().find(|name| !is_known(name)) {
            let types = EVENT_TYPES.map(|(_, name)| name).join(", ");
            return invalid(format!(
                "retention: \"{name:.40}\" is not {OTHER_TYPES} or one of {types}"
            ));
        }
        at_most("rules", policy.rules.len(), "rules", RULES_MAX)?;
        at_most(
            "keep_columns",
            policy.keep_columns.len(),
            "columns",
            COLUMNS_MAX,
        )?;
        for column in &policy.keep_columns {
            at_most(
                "keep_columns",
                column.len(),
                "bytes in a column",
                COLUMN_BYTES_MAX,
            )?;
            if column.matches('.').count() > 1 || column.contains('*') {
                return invalid(format!(
                    "keep_columns: \"{column}\" is not a column or table.column"
                ));
            }
        }
        let mut names = BTreeSet::new();
        for (at, rule) in policy.rules.iter().enumerate() {
            let checked = match names.insert(&rule.name) {
                true => rule.action().map(drop),
                false => invalid(format!("name: \"{:.100}\" is used twice", rule.name)),
            };
            checked.map_err(|mistake| mistake.within(format!("rules[{at}]")))?;
        }
        Ok(policy)
    }

    /// Whether a file has no document, as after a command that failed to write it. `{}` is one.
    #[must_use]
    pub fn is_blank(text: &str) -> bool {
        let mut lines = (text.lines()).map(|line| line.split('#').next().unwrap_or(line).trim());
        lines.all(|line| ["", "---", "...", "null", "~"].contains(&line))
    }
}

/// The parts of a policy that a tenant cannot raise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bounds {
    pub retention: Retention,
    pub limits: Limits,
}

/// The age at which events are deleted from the lake, by event type or `default`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Retention(pub BTreeMap<String, Kept>);

impl Retention {
    pub(crate) fn of_all(kept: Kept) -> Self {
        Self([(OTHER_TYPES.to_owned(), kept)].into())
    }

    pub(crate) fn of(&self, kind: EventType) -> Option<Kept> {
        self.0
            .get(kind.as_str())
            .or(self.0.get(OTHER_TYPES))
            .copied()
    }
}

/// The time for which events are kept. A longer one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kept {
    Millis(i64),
    Forever,
}

impl Kept {
    /// Events before this time have expired.
    #[must_use]
    pub fn end_us(self, now_us: i64) -> Option<i64> {
        match self {
            Self::Millis(ms) => Some(now_us.saturating_sub(ms.saturating_mul(1_000))),
            Self::Forever => None,
        }
    }
}

impl fmt::Display for Kept {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Millis(ms) => Span(*ms).fmt(out),
            Self::Forever => out.write_str(FOREVER),
        }
    }
}

impl Serialize for Kept {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Kept {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let span: Result<_, D::Error> = Span::deserialize(text.as_str().into_deserializer());
        match span {
            _ if text == FOREVER => Ok(Self::Forever),
            // `6m` is six minutes, and may be meant as months.
            Ok(Span(ms)) if ms >= DAY_MS => Ok(Self::Millis(ms)),
            _ => Err(D::Error::custom(format!(
                "retention: \"{text:.40}\" is not {FOREVER} or a duration of 1d to 10y, such as 30d"
            ))),
        }
    }
}

impl JsonSchema for Kept {
    fn schema_name() -> Cow<'static, str> {
        "Kept".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "`forever`, or a duration of `1d` to `10y`.",
            "type": "string",
            "examples": ["30d"],
        })
    }
}

/// Ingest limits. Bytes are uncompressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// On each node.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "events")]
    pub events_per_second: Option<Limit>,
    /// On each node.
    #[serde(skip_serializing_if = "is_default")]
    pub bytes_per_second: Option<Limit>,
    /// In the cluster, for a day in UTC. Dropped events do not count.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "events")]
    pub events_per_day: Option<Limit>,
    /// In the cluster, for a day in UTC. Dropped events do not count.
    #[serde(skip_serializing_if = "is_default")]
    pub bytes_per_day: Option<Limit>,
}

impl Limits {
    pub(crate) const NAMES: [&str; 4] = [
        "events_per_second",
        "bytes_per_second",
        "events_per_day",
        "bytes_per_day",
    ];

    pub(crate) fn all(&self) -> [Option<Limit>; 4] {
        [
            self.events_per_second,
            self.bytes_per_second,
            self.events_per_day,
            self.bytes_per_day,
        ]
    }
}

/// A number of events or bytes; 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Limit(pub u64);

impl Limit {
    /// A higher limit has a higher rank.
    pub(crate) fn rank(self) -> u64 {
        self.0.wrapping_sub(1)
    }
}

/// A number, or a text with a unit. `0.5` would be no limit, and `1.000` may be meant as a thousand.
fn amount(value: &Value) -> Option<Limit> {
    let Some(text) = value.as_str() else {
        return value.as_u64().map(Limit);
    };
    let amount = text.parse::<bytesize::ByteSize>().ok()?.as_u64();
    let is_exact = !text.contains('.') || amount >= 10 && text.contains(char::is_alphabetic);
    is_exact.then_some(Limit(amount))
}

/// A number of events has no unit of bytes: `1B` would be one event.
fn events<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Limit>, D::Error> {
    let Some(value) = Option::<Value>::deserialize(from)? else {
        return Ok(None);
    };
    let is_size = value
        .as_str()
        .is_some_and(|text| text.contains(['b', 'B', 'i', 'I']));
    amount(&value)
        .filter(|_| !is_size)
        .map(Some)
        .ok_or_else(|| {
            let text = value.to_string();
            D::Error::custom(format!(
                "limits: {text:.40} is not a whole number of events, such as 1000000000 or 500k"
            ))
        })
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(from)?;
        amount(&value).ok_or_else(|| {
            let text = value.to_string();
            D::Error::custom(format!(
                "limits: {text:.40} is not a whole number or a size such as 10GiB"
            ))
        })
    }
}

impl JsonSchema for Limit {
    fn schema_name() -> Cow<'static, str> {
        "Limit".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A whole number, or for bytes a size such as `10GiB`. 0 is no limit.",
            "type": ["integer", "string"],
            "examples": [1_000_000],
        })
    }
}
