//! Rule files: the format of Prometheus, with further kinds of queries.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use watershed_documents::{Span, bounded_list, is_default, one_or_many, one_or_many_schema};
use watershed_panels::{Labels, Measure, Panel, Threshold};

const GROUPS_MAX: usize = 400;
const RULES_MAX: usize = 200;
const INTERVAL_DEFAULT: Span = Span(60_000);

/// Alert rules and recording rules, in the format of Prometheus with further kinds of queries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleFile {
    #[serde(deserialize_with = "group_list")]
    #[schemars(with = "Vec<Group>")]
    pub groups: Vec<Group>,
}

/// Rules that are evaluated at the same times. It is stored as one object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RuleGroupDefinition")]
#[schemars(extend("required" = ["name"]))]
pub struct Group {
    pub name: String,
    /// The time between evaluations; `1m` by default.
    #[serde(skip_serializing_if = "is_default")]
    pub interval: Span,
    /// Queries end this long before the time of their evaluation.
    #[serde(skip_serializing_if = "is_default")]
    pub query_offset: Span,
    /// A rule with more alerts fails.
    #[serde(skip_serializing_if = "is_default")]
    pub limit: usize,
    /// Added to those of each rule.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    #[schemars(with = "Option<Labels>")]
    pub labels: Labels,
    /// The destinations of notifications.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    #[schemars(schema_with = "one_or_many_schema")]
    pub notify: Vec<String>,
    #[serde(deserialize_with = "rule_list")]
    #[schemars(with = "Option<Vec<RuleText>>")]
    pub rules: Vec<RuleText>,
}

fn group_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Group>, D::Error> {
    bounded_list(from, "groups", GROUPS_MAX)
}

fn rule_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<RuleText>, D::Error> {
    bounded_list(from, "rules", RULES_MAX)
}

fn empty_if_null<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

/// A rule has `alert` or `record`, and one query.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Rule")]
pub struct RuleText {
    /// The name of an alert rule.
    #[serde(skip_serializing_if = "is_default")]
    pub alert: String,
    /// The metric that a recording rule stores.
    #[serde(skip_serializing_if = "is_default")]
    pub record: String,
    /// PromQL: an alert for each series.
    #[serde(skip_serializing_if = "is_default")]
    pub expr: Option<String>,
    /// An alert for each row. The column `value` is the value, and the others are labels.
    #[serde(skip_serializing_if = "is_default")]
    pub sql: Option<String>,
    /// An alert for each value of `by` with matching events. The value is their number.
    #[serde(skip_serializing_if = "is_default")]
    pub search: Option<String>,
    /// The value is this figure of the events of `search`, in place of their number.
    #[serde(skip_serializing_if = "is_default")]
    pub measure: Option<Measure>,
    /// The fields by which `search` or `measure` is split.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    #[schemars(schema_with = "one_or_many_schema")]
    pub by: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub errors: Option<ErrorChange>,
    /// An alert for each value that the panel has as a number.
    #[serde(skip_serializing_if = "is_default")]
    pub panel: Option<Panel>,
    /// The time range of a query other than `expr`; `5m` by default.
    #[serde(skip_serializing_if = "is_default")]
    pub window: Option<Span>,
    /// Keeps only the values above this bound.
    #[serde(skip_serializing_if = "is_default")]
    pub above: Option<Threshold>,
    /// Keeps only the values below this bound.
    #[serde(skip_serializing_if = "is_default")]
    pub below: Option<Threshold>,
    /// Fires when the query finds nothing.
    #[serde(skip_serializing_if = "is_default")]
    pub absent: bool,
    /// With `absent` and `by`, the time in which a value must have had events; `1h` by default.
    #[serde(skip_serializing_if = "is_default")]
    pub lookback: Option<Span>,
    /// The number of events whose text each notification quotes, at most 5.
    #[serde(skip_serializing_if = "is_default")]
    pub samples: usize,
    /// The time for which the condition must hold before the alert fires.
    #[serde(rename = "for", skip_serializing_if = "is_default")]
    pub hold: Span,
    /// The time for which it must not hold before the alert ends.
    #[serde(skip_serializing_if = "is_default")]
    pub keep_firing_for: Span,
    /// Values may be templates.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    #[schemars(with = "Option<Labels>")]
    pub labels: Labels,
    /// Values may be templates.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "empty_if_null")]
    #[schemars(with = "Option<Labels>")]
    pub annotations: Labels,
    /// The destinations of notifications.
    #[serde(skip_serializing_if = "is_default", deserialize_with = "one_or_many")]
    #[schemars(schema_with = "one_or_many_schema")]
    pub notify: Vec<String>,
}

/// The error groups that a rule reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
