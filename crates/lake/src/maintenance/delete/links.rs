//! The rows that persons need after the retention of their type has ended.
//!
//! Events of other types still get their person and traits from them (`docs/reference/persons.md`). They stay
//! until the tenant's longest retention ends: every `identify`, `alias` and `group` call, and in each
//! file the earliest row for each pair of user and anonymous id, because the earliest link wins.
//! They lose all values that persons do not need.

use std::collections::BTreeMap;

use arrow::array::{BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::error::ArrowError;
use watershed_schema::{Column, EventType};
use xxhash_rust::xxh3::xxh3_128;

use super::DeleteFilter;
use crate::maintenance::compact::cleared::Cleared;
use crate::read::columns::{numbers_of, text, texts_of};

/// The calls, each with the columns that it keeps beside its ids.
const CALLS: [(&str, &[Column]); 3] = [
    ("identify", &[Column::Traits]),
    ("alias", &[Column::Data]),
    ("group", &[Column::ResourceId, Column::Traits]),
];
/// Every stored event has it until its values are cleared, so no file is rewritten for that twice.
pub(super) const UNCLEARED: Column = Column::BatchId;

/// A row's number in the file, and whether it has all its values.
type Spared = (usize, bool);

/// The expired rows of one file that stay.
#[derive(Default)]
pub(super) struct Links {
    calls: [Vec<Spared>; CALLS.len()],
    /// A row and its time, by a hash of the tenant and both ids.
    earliest: BTreeMap<u128, (i64, Spared)>,
}

impl Links {
    /// Examines the expired rows of a batch that begins at the row `first` of the file.
    pub(super) fn add(
        &mut self,
        filter: &DeleteFilter,
        rows: &RecordBatch,
        expired: &BooleanBuffer,
        first: usize,
    ) -> Result<(), ArrowError> {
        let (ns, times) = (
            texts_of(rows, Column::Ns)?,
            numbers_of(rows, Column::Timestamp)?,
        );
        let (types, names) = (
            texts_of(rows, Column::EventType)?,
            texts_of(rows, Column::EventName)?,
        );
        let (users, devices) = (
            texts_of(rows, Column::ActorId)?,
            texts_of(rows, Column::AnonymousId)?,
        );
        let uncleared = texts_of(rows, UNCLEARED)?;
        for row in expired.set_indices() {
            let spared = (first + row, text(uncleared, row).is_some());
            let (tenant, found) = (text(ns, row), (times.value(row), spared));
            if filter.ends_of(tenant).all.is_some_and(|end| found.0 < end) {
                continue;
            }
            if text(types, row) == Some(EventType::Track.as_str())
                && let Some(call) =
                    (CALLS.iter()).position(|(name, _)| text(names, row) == Some(name))
            {
                self.calls[call].push(spared);
            } else if let Some(ids) = text(users, row).zip(text(devices, row)) {
                let key = xxh3_128(format!("{tenant:?}{ids:?}").as_bytes());
                let earliest = self.earliest.entry(key).or_insert(found);
                *earliest = found.min(*earliest);
            }
        }
        Ok(())
    }

    /// Takes them out of the file's expired rows, and returns the values that they still have to lose.
    pub(super) fn spare(self, gone: &mut BooleanBufferBuilder) -> Vec<Cleared> {
        let links = Vec::from_iter(self.earliest.into_values().map(|(_, row)| row));
        let calls = self.calls.into_iter().zip(CALLS.map(|(_, kept)| kept));
        let mut cleared = Vec::new();
        for (mut rows, more) in calls.chain([(links, &[][..])]) {
            rows.iter().for_each(|(row, _)| gone.set_bit(*row, false));
            rows.retain(|(_, has_values)| *has_values);
            if !rows.is_empty() {
                let is_kept = |column: &Column| is_id(*column) || more.contains(column);
                let kept = Vec::from_iter(Column::ALL.iter().copied().filter(is_kept));
                let numbers = Vec::from_iter(rows.into_iter().map(|(row, _)| row));
                cleared.push(Cleared::new(&numbers, gone.len(), &kept));
            }
        }
        cleared
    }
}

fn is_id(column: Column) -> bool {
    matches!(column, Column::ActorId | Column::AnonymousId)
        || column.is_essential() && column != UNCLEARED
}
