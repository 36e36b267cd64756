//! The rows that persons need after the retention of their type has ended.
//!
//! Events of other types still get their person and traits from them (`docs/persons.md`). They stay
//! until the tenant's longest retention ends: every `identify`, `alias` and `group` call, and in each
//! file the earliest row for each pair of user and anonymous id, because the earliest link wins.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use arrow::buffer::BooleanBuffer;
use arrow::error::ArrowError;
use watershed_schema::{Column, EventType};
use xxhash_rust::xxh3::xxh3_128;

use super::DeleteFilter;
use crate::read::columns::{numbers_of, text, texts_of};

const CALLS: [&str; 3] = ["identify", "alias", "group"];

/// The expired rows of one file that stay.
#[derive(Default)]
pub(super) struct Links {
    calls: Vec<usize>,
    /// The time and the number of a row, by a hash of the tenant and both ids.
    earliest: BTreeMap<u128, (i64, usize)>,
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
        for row in expired.set_indices() {
            let (tenant, found) = (text(ns, row), (times.value(row), first + row));
            if filter.ends_of(tenant).all.is_some_and(|end| found.0 < end) {
                continue;
            }
            if text(types, row) == Some(EventType::Track.as_str())
                && text(names, row).is_some_and(|name| CALLS.contains(&name))
            {
                self.calls.push(found.1);
            } else if let Some(ids) = text(users, row).zip(text(devices, row)) {
                let key = xxh3_128(format!("{tenant:?}{ids:?}").as_bytes());
                let earliest = self.earliest.entry(key).or_insert(found);
                *earliest = found.min(*earliest);
            }
        }
        Ok(())
    }

    /// Their numbers in the file.
    pub(super) fn rows(self) -> impl Iterator<Item = usize> {
        self.calls
            .into_iter()
            .chain(self.earliest.into_values().map(|(_, row)| row))
    }
}
