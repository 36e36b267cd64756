//! The events of all actors of a funnel, and what becomes of them.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int32Array, Int64Array, ListArray, UInt32Array,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{Field, Int32Type, Int64Type, TimestampMicrosecondType, UInt32Type};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};

use super::FIRST_STEP;
use super::attempt::{Mode, Moment, Rules, Search};
use crate::functions::arena::{Arena, Grouped};

#[derive(Clone, Copy, Debug)]
struct Entry {
    at_us: i64,
    seq: i64,
    shard: i32,
    steps: u32,
}

pub(super) struct FunnelGroups {
    rules: Rules,
    arena: Arena<Entry>,
}

impl FunnelGroups {
    pub(super) fn new(rules: Rules) -> Self {
        Self {
            rules,
            arena: Arena::new(),
        }
    }

    /// A bit for each step that a row satisfies.
    fn masks(&self, values: &[ArrayRef], filter: Option<&BooleanArray>, rows: usize) -> Vec<u32> {
        let mut masks = vec![0_u32; rows];
        for (step, holds) in values[FIRST_STEP..].iter().enumerate() {
            let holds = true_rows(holds.as_boolean());
            holds.set_indices().for_each(|row| masks[row] |= 1 << step);
        }
        if let Some(filter) = filter {
            let keep = true_rows(filter);
            (0..rows)
                .filter(|row| !keep.value(*row))
                .for_each(|row| masks[row] = 0);
        }
        masks
    }

    fn entries(&self, values: &[ArrayRef], filter: Option<&BooleanArray>) -> Vec<Option<Entry>> {
        let times = values[1].as_primitive::<TimestampMicrosecondType>();
        let (shards, seqs) = (
            values[2].as_primitive::<Int32Type>(),
            values[3].as_primitive::<Int64Type>(),
        );
        let masks = self.masks(values, filter, times.len());
        let all_count = self.rules.mode == Mode::StrictOrder;
        let passes =
            |row: usize| filter.is_none_or(|filter| filter.is_valid(row) && filter.value(row));
        let mut entries = Vec::with_capacity(masks.len());
        for (row, steps) in masks.into_iter().enumerate() {
            let counts = (steps != 0 || (all_count && passes(row))) && times.is_valid(row);
            entries.push(counts.then(|| Entry {
                at_us: times.value(row),
                seq: if seqs.is_valid(row) {
                    seqs.value(row)
                } else {
                    0
                },
                shard: if shards.is_valid(row) {
                    shards.value(row)
                } else {
                    0
                },
                steps,
            }));
        }
        entries
    }

    fn state_of(&self, grouped: &Grouped<Entry>) -> Vec<ArrayRef> {
        let offsets = OffsetBuffer::from_lengths(grouped.lengths());
        vec![
            list(
                &offsets,
                Arc::new(Int64Array::from_iter_values(
                    grouped.column(|entry| entry.at_us),
                )),
            ),
            list(
                &offsets,
                Arc::new(Int32Array::from_iter_values(
                    grouped.column(|entry| entry.shard),
                )),
            ),
            list(
                &offsets,
                Arc::new(Int64Array::from_iter_values(
                    grouped.column(|entry| entry.seq),
                )),
            ),
            list(
                &offsets,
                Arc::new(UInt32Array::from_iter_values(
                    grouped.column(|entry| entry.steps),
                )),
            ),
        ]
    }
}

/// Rows where it is true, not false and not null.
fn true_rows(holds: &BooleanArray) -> arrow::buffer::BooleanBuffer {
    match holds.nulls() {
        Some(valid) => holds.values() & valid.inner(),
        None => holds.values().clone(),
    }
}

fn list(offsets: &OffsetBuffer<i32>, values: ArrayRef) -> ArrayRef {
    let field = Field::new_list_field(values.data_type().clone(), true);
    Arc::new(ListArray::new(
        Arc::new(field),
        offsets.clone(),
        values,
        None,
    ))
}

impl GroupsAccumulator for FunnelGroups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.arena.grow(total);
        let entries = self.entries(values, filter);
        entries
            .into_iter()
            .zip(groups)
            .filter_map(|(entry, group)| Some((*group, entry?)))
            .try_for_each(|(group, entry)| self.arena.push(group, entry))
    }

    fn merge_batch(&mut self, values: &[ArrayRef], groups: &[usize], total: usize) -> Result<()> {
        self.arena.grow(total);
        let Some(times) = values.first().map(|times| times.as_list::<i32>()) else {
            return Ok(());
        };
        let inside = |place: usize| values[place].as_list::<i32>().values();
        let (at, shard) = (
            inside(0).as_primitive::<Int64Type>(),
            inside(1).as_primitive::<Int32Type>(),
        );
        let (seq, steps) = (
            inside(2).as_primitive::<Int64Type>(),
            inside(3).as_primitive::<UInt32Type>(),
        );
        for (row, group) in groups.iter().enumerate() {
            let ends = &times.value_offsets()[row..=row + 1];
            for place in ends[0]..ends[1] {
                let place = usize::try_from(place).expect("invariant: offsets are not negative");
                let entry = Entry {
                    at_us: at.value(place),
                    seq: seq.value(place),
                    shard: shard.value(place),
                    steps: steps.value(place),
                };
                self.arena.push(*group, entry)?;
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, emit: EmitTo) -> Result<ArrayRef> {
        let (mut search, mut reached) = (Search::new(self.rules), Vec::new());
        self.arena.take(emit).for_each_group(|order| {
            order.sort_unstable_by_key(|entry| (entry.at_us, entry.shard, entry.seq));
            search.run(order.iter().map(|entry| Moment {
                at_us: entry.at_us,
                steps: entry.steps,
            }));
            reached.push(search.arrivals().len() as i64);
        });
        Ok(Arc::new(Int64Array::from(reached)))
    }

    fn state(&mut self, emit: EmitTo) -> Result<Vec<ArrayRef>> {
        let grouped = self.arena.take(emit);
        Ok(self.state_of(&grouped))
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        let mut alone = Self::new(self.rules);
        let rows = values[1].len();
        alone.arena.grow(rows);
        for (row, entry) in alone.entries(values, filter).into_iter().enumerate() {
            if let Some(entry) = entry {
                alone.arena.push(row, entry)?;
            }
        }
        let grouped = alone.arena.take(EmitTo::All);
        Ok(alone.state_of(&grouped))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.arena.size()
    }
}
