//! The time range and the variables in which the query of a panel or a rule runs.

use std::collections::BTreeMap;

/// A statement in a frame sees only the events of its range, and `now()` is the end of the range.
/// Its parameters are `$from`, `$to`, `$step` and the variables.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    /// Exclusive.
    pub from_us: i64,
    /// Inclusive.
    pub to_us: i64,
    /// The width of time buckets.
    pub step_ms: i64,
    /// An empty value is NULL in SQL, and selects every series in PromQL.
    pub variables: BTreeMap<String, String>,
    /// Events with these names are left out too.
    pub hidden_names: &'static [&'static str],
}
