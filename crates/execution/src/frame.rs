//! The time range and the variables in which the query of a panel or a rule runs.

use std::collections::BTreeMap;

use watershed_schema::sql::Sql;
use watershed_schema::{Column, sql};

use crate::functions::seen::{COLUMNS, IS_SEEN, SEEN_AT, Window};

/// A statement in a frame sees only the events of its range, and `now()` is the end of the range.
/// Its parameters are `$from`, `$to`, `$step` and the variables.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    /// Exclusive.
    pub from_us: i64,
    /// Inclusive.
    pub to_us: i64,
    /// If set, an event that arrived later than this after its own time counts so long before its arrival.
    pub lateness_us: Option<i64>,
    /// The width of time buckets.
    pub step_ms: i64,
    /// An empty value is NULL in SQL, and selects every series in PromQL.
    pub variables: BTreeMap<String, String>,
    /// Events with these names are left out too.
    pub hidden_names: &'static [&'static str],
}

impl Frame {
    /// Its range, if late events count at their arrival.
    #[must_use]
    pub fn window(&self) -> Option<Window> {
        Some(Window {
            offset_us: self.lateness_us?,
            from_us: self.from_us + 1,
            to_us: self.to_us,
        })
    }

    /// SQL for the time at which an event counts, in microseconds.
    #[must_use]
    pub fn micros_sql(&self) -> Sql {
        match self.lateness_us {
            Some(us) => sql!(
                "{name}({all}, {us})",
                us,
                name = SEEN_AT.name(),
                all = columns()
            ),
            None => "CAST(timestamp AS BIGINT)".into(),
        }
    }

    /// SQL for the events that rules see in other inclusive bounds, for statements that run in no frame.
    #[must_use]
    pub fn seen_sql(&self, from_us: i64, to_us: i64) -> Sql {
        let (name, offset_us) = (IS_SEEN.name(), self.lateness_us.unwrap_or(0));
        sql!(
            "{name}({all}, {offset_us}, {from_us}, {to_us})",
            name,
            offset_us,
            from_us,
            to_us,
            all = columns()
        )
    }
}

fn columns() -> Sql {
    Sql::join(COLUMNS.map(Column::name), ", ")
}
