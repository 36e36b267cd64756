//! Many conditions on one batch. Its rows become columns once for all of them, and a condition
//! that needs an event type or a service which the batch lacks is not evaluated.

use std::collections::BTreeSet;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use watershed_schema::batch::FILTERED;
use watershed_schema::{Column, EventBatch, Seq, ShardId};

use super::{Condition, next_batch};
use crate::QueryError;

/// Of these, a batch usually has few values.
const FEW_VALUES: [Column; 2] = [Column::EventType, Column::ServiceName];

/// The rows that become columns at a time. Each gets a copy of the part that it shares with others.
const STEP_BYTES_MAX: usize = 4 << 20;

/// Conditions on events that are not stored yet.
pub struct Conditions<'a>(pub Vec<&'a Condition>);

impl Conditions<'_> {
    /// For each condition, the events that meet it. The result for one that none can meet is empty.
    ///
    /// # Errors
    /// As [`Condition::matches`].
    pub fn matches(&self, batch: &EventBatch) -> Result<Vec<BooleanBuffer>, QueryError> {
        let values = FEW_VALUES.map(|column| (column, values_of(batch, column)));
        let may_match = |condition: &Condition| {
            condition.needs.iter().all(|(needed, wanted)| {
                let mut of_column = values.iter().filter(|(column, _)| column == needed);
                of_column.all(|(_, values)| values.iter().any(|value| wanted.contains(*value)))
            })
        };
        let active = Vec::from_iter(self.0.iter().enumerate().filter(|(_, one)| may_match(one)));
        let columns = BTreeSet::from_iter(active.iter().flat_map(|(_, one)| &one.columns).copied());
        let columns = Vec::from_iter(columns);
        let step = active.iter().map(|(_, one)| one.batch_rows).min();
        let mut results = Vec::from_iter(self.0.iter().map(|_| BooleanBufferBuilder::new(0)));
        let mut rows = batch.rows().map(|row| (ShardId(0), Seq(0), row));
        while let Some(step) = step.filter(|_| rows.len() > 0) {
            let (mut count, mut bytes) = (0, 0);
            while count < step.min(rows.len()) && bytes < STEP_BYTES_MAX {
                bytes += batch.row(batch.len() - rows.len() + count).bytes();
                count += 1;
            }
            let all = next_batch(&columns, rows.by_ref().take(count))?;
            for (at, condition) in &active {
                watershed_work::spend(bytes);
                let own = condition
                    .columns
                    .iter()
                    .filter_map(|column| columns.binary_search(column).ok());
                let own = all
                    .project(&Vec::from_iter(own))
                    .map_err(QueryError::internal)?;
                let (truths, nulls) = condition.evaluate(&own)?.into_parts();
                let truths = nulls.map_or_else(|| truths.clone(), |nulls| &truths & nulls.inner());
                results[*at].append_buffer(&truths);
            }
        }
        Ok(results
            .iter_mut()
            .map(BooleanBufferBuilder::finish)
            .collect())
    }
}

fn values_of(batch: &EventBatch, column: Column) -> BTreeSet<&str> {
    let place = FILTERED.iter().position(|cached| *cached == column);
    let (mut values, mut last) = (BTreeSet::new(), None);
    for row in 0..batch.len() {
        let value = place
            .zip(batch.texts(row).ok())
            .map(|(place, text)| text(place));
        watershed_work::spend(value.map_or(0, str::len));
        if value != last {
            values.extend(value);
            last = value;
        }
    }
    values
}
