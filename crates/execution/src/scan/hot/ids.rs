//! Skips hot batches and rows by `id` and `actor_id` before they become columns.

use memchr::memmem;
use watershed_schema::{Column, EventBatch, Row, Value};

use crate::scan::predicates::Predicates;
use crate::{Optimization, runtime};

/// Each value costs a pass over the batch.
const VALUES_MAX: usize = 8;

/// For each of these columns, a row must have one of the values.
#[derive(Clone, Debug)]
pub(crate) struct Ids(Vec<(Column, Vec<String>)>);

impl Ids {
    pub(crate) fn of(predicates: &Predicates) -> Self {
        let useful = predicates.ids.iter().filter(|(column, values)| {
            matches!(column, Column::Id | Column::ActorId)
                && values.len() <= VALUES_MAX
                && runtime::applies(Optimization::HotIds)
        });
        Self(useful.take(2).cloned().collect())
    }

    /// Protobuf stores a string as its bytes, so a batch without them has no match.
    pub(super) fn may_be_in(&self, batch: &EventBatch) -> bool {
        let occurs = |value: &String| memmem::find(batch.body(), value.as_bytes()).is_some();
        self.0.iter().all(|(_, values)| values.iter().any(occurs))
    }

    pub(super) fn may_match(&self, row: &Row<'_>) -> bool {
        self.0
            .iter()
            .all(|(column, values)| match row.get(*column) {
                Ok(Some(Value::Text(text))) => values.iter().any(|value| value == text),
                Ok(_) => false,
                // The conversion to columns reports the damage.
                Err(_) => true,
            })
    }
}
