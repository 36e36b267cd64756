//! Finds the series that have the same labels, or the same values of some labels.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::Emit;
use super::context::{Context, Lease};
use super::row::Row;
use crate::error::{Result, excerpt};
use crate::plan::Grouping;
use crate::{Error, Labels};

/// The memory of an entry in a map, with the spare capacity.
pub(super) const ENTRY_BYTES: usize = 96;

/// A value for each group, in the order in which the groups first occur.
pub(super) struct Groups<'a, T> {
    context: &'a Context<'a>,
    by: &'a Grouping,
    positions: HashMap<Box<[u8]>, usize, RandomState>,
    key: Vec<u8>,
    pub(super) values: Vec<T>,
    pub(super) lease: Lease,
}

impl<'a, T> Groups<'a, T> {
    pub(super) fn new(context: &'a Context<'a>, by: &'a Grouping) -> Self {
        Self {
            context,
            by,
            positions: HashMap::default(),
            key: Vec::new(),
            values: Vec::new(),
            lease: context.empty_lease(),
        }
    }

    fn position(&mut self, labels: &Labels) -> Option<usize> {
        self.key.clear();
        for (name, value) in labels.iter().filter(|(name, _)| self.by.keeps(name)) {
            for text in [name, value] {
                self.key.extend_from_slice(text.as_bytes());
                // No UTF-8 text has this byte.
                self.key.push(0xff);
            }
        }
        self.positions.get(self.key.as_slice()).copied()
    }

    pub(super) fn find(&mut self, labels: &Labels) -> Option<&mut T> {
        self.position(labels).map(|at| &mut self.values[at])
    }

    pub(super) fn entry(
        &mut self,
        labels: &Labels,
        create: impl FnOnce() -> Result<T>,
    ) -> Result<&mut T> {
        let at = self.position(labels).unwrap_or(self.values.len());
        if at == self.values.len() {
            let bytes = ENTRY_BYTES + self.key.len() + 2 * size_of::<T>();
            self.context.grow(&mut self.lease, bytes)?;
            self.values.push(create()?);
            self.positions.insert(self.key.as_slice().into(), at);
        }
        Ok(&mut self.values[at])
    }
}

/// Collects rows, and unites those with the same labels.
pub(super) struct Distinct<'a> {
    context: &'a Context<'a>,
    positions: HashMap<(Labels, bool), usize, RandomState>,
    pub(super) rows: Vec<Row>,
}

impl<'a> Distinct<'a> {
    pub(super) fn new(context: &'a Context<'a>) -> Self {
        Self {
            context,
            positions: HashMap::default(),
            rows: Vec::new(),
        }
    }

    /// Fails if a row with these labels has a value at one of the same steps.
    pub(super) fn add(&mut self, row: Row) -> Result {
        self.try_add(row)?.map_or(Ok(()), |row| {
            Err(Error::Execution(format!(
                "the result has several series with the labels {} at the same time",
                excerpt(&row.labels.to_string())
            )))
        })
    }

    /// Returns the row instead of failing.
    pub(super) fn try_add(&mut self, mut row: Row) -> Result<Option<Row>> {
        if row.is_empty() {
            return Ok(None);
        }
        let key = (row.labels.clone(), row.drops_name);
        let at = *self.positions.entry(key).or_insert(self.rows.len());
        let Some(known) = self.rows.get_mut(at) else {
            self.context.grow(&mut row.lease, ENTRY_BYTES)?;
            self.rows.push(row);
            return Ok(None);
        };
        if row.steps().any(|step| known.has(step)) {
            return Ok(Some(row));
        }
        for step in 0..row.floats.len() {
            known.put(self.context, step, row.take(step))?;
        }
        Ok(None)
    }

    pub(super) fn emit(self, emit: Emit<'_>) -> Result {
        drop(self.positions);
        self.rows.into_iter().try_for_each(|row| {
            self.context.work(row.floats.len())?;
            emit(row)
        })
    }
}
