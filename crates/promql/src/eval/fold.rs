//! Aggregations that take one series at a time.

use std::collections::HashMap;

use super::groups::{ENTRY_BYTES, Groups};
use super::notes::Note;
use super::row::{Row, Sample, is_present};
use super::{Context, Emit, Task};
use crate::error::Result;
use crate::histogram::Total;
use crate::number::{Mean, Sum, format_float};
use crate::plan::{Fold, Grouping};
use crate::{Histogram, Labels, NAME};

/// The state of one group at all steps.
struct Group {
    /// Holds the sums of `sum`, the extremes of `min` and `max`, and the squares of `stddev` and
    /// `stdvar`.
    row: Row,
    /// The rounding errors of `sum`.
    errors: Vec<f64>,
    cells: Vec<Mean>,
    /// One for each step, or empty.
    totals: Vec<Option<Total>>,
}

pub(super) fn run(task: Task<'_>, function: Fold, by: &Grouping, emit: Emit<'_>) -> Result {
    let mut groups = Groups::new(task.context, by);
    task.each(0, &mut |row| {
        let create = || Group::new(task, function, row.labels.only(|name| by.keeps(name)));
        groups
            .entry(&row.labels, create)?
            .add(task.context, function, &row)
    })?;
    for group in groups.values {
        emit(group.finish(task.context, function)?)?;
    }
    Ok(())
}

impl Group {
    fn new(task: Task<'_>, function: Fold, labels: Labels) -> Result<Self> {
        let mut row = task.row(labels)?;
        let (errors, cells) = if function == Fold::Sum {
            (task.grid.len, 0)
        } else {
            (0, task.grid.len)
        };
        task.context.grow(
            &mut row.lease,
            errors * size_of::<f64>() + cells * size_of::<Mean>(),
        )?;
        Ok(Self {
            row,
            errors: vec![0.0; errors],
            cells: vec![Mean::default(); cells],
            totals: Vec::new(),
        })
    }

    fn add(&mut self, context: &Context<'_>, function: Fold, row: &Row) -> Result {
        self.row.drops_name |= row.drops_name;
        let steps = self
            .cells
            .iter_mut()
            .zip(&mut self.row.floats)
            .zip(&row.floats);
        let floats = steps.filter(|(_, value)| is_present(**value));
        match function {
            Fold::Sum => add_all(&mut self.row.floats, &mut self.errors, &row.floats),
            Fold::Avg => floats.for_each(|((cell, _), value)| cell.add(*value)),
            Fold::Count | Fold::Group => row.steps().for_each(|step| self.cells[step].count += 1),
            Fold::Min | Fold::Max => floats.for_each(|((_, best), &value)| {
                let beats = if function == Fold::Min {
                    value < *best
                } else {
                    value > *best
                };
                if beats || best.is_nan() {
                    *best = value;
                }
            }),
            // Welford's method.
            Fold::Stddev | Fold::Stdvar => floats.for_each(|((cell, squares), value)| {
                let (mean, before) = (
                    &mut cell.sum.high,
                    if cell.count == 0 { 0.0 } else { *squares },
                );
                cell.count += 1;
                let distance = value - *mean;
                *mean += distance / f64::from(cell.count);
                *squares = before + distance * (value - *mean);
            }),
        }
        match function {
            _ if !row.has_histograms() => {}
            Fold::Sum | Fold::Avg => self.add_histograms(context, function == Fold::Avg, row)?,
            Fold::Count | Fold::Group => {}
            _ => context.note(Note::HistogramsIgnored, row.name()),
        }
        Ok(())
    }

    fn add_histograms(&mut self, context: &Context<'_>, is_mean: bool, row: &Row) -> Result {
        if self.totals.is_empty() {
            context.grow(
                &mut self.row.lease,
                self.row.floats.len() * size_of::<Total>(),
            )?;
            self.totals.resize_with(self.row.floats.len(), || None);
        }
        for (total, term) in self.totals.iter_mut().zip(&row.histograms) {
            let Some(term) = term else { continue };
            let before = total.as_ref().map_or(0, Total::bytes);
            let total = total.get_or_insert_with(|| Total::new(term, is_mean));
            total.add(term);
            context.work(term.cost() + before / size_of::<Sum>())?;
            context.grow(&mut self.row.lease, total.bytes().saturating_sub(before))?;
        }
        Ok(())
    }

    fn finish(mut self, context: &Context<'_>, function: Fold) -> Result<Row> {
        context.work(self.row.floats.len())?;
        for (high, &low) in self.row.floats.iter_mut().zip(&self.errors) {
            if is_present(*high) {
                *high = Sum { high: *high, low }.get();
            }
        }
        let steps = self.row.floats.iter_mut().zip(&self.cells);
        for (slot, cell) in steps.filter(|(_, cell)| cell.count > 0) {
            let count = f64::from(cell.count);
            *slot = match function {
                Fold::Avg => cell.get(),
                Fold::Count => count,
                Fold::Group => 1.0,
                Fold::Sum | Fold::Min | Fold::Max => *slot,
                Fold::Stdvar => *slot / count,
                Fold::Stddev => (*slot / count).sqrt(),
            };
        }
        for (step, total) in self.totals.into_iter().enumerate() {
            let Some(total) = total else { continue };
            if self.row.has(step) {
                self.row.take(step);
                context.note(Note::FloatsAndHistograms, self.row.name());
            } else {
                let result = context.finish(&total, self.row.name());
                self.row.put(context, step, result.into())?;
            }
        }
        Ok(self.row)
    }
}

/// Has no branches, so that the compiler adds several steps at once.
fn add_all(sums: &mut [f64], errors: &mut [f64], values: &[f64]) {
    let or_zero = |value| if is_present(value) { value } else { 0.0 };
    for ((high, low), &value) in sums.iter_mut().zip(errors).zip(values) {
        let mut sum = Sum {
            high: or_zero(*high),
            low: *low,
        };
        sum.add(or_zero(value));
        *high = if is_present(value) { sum.high } else { *high };
        *low = sum.low;
    }
}

pub(super) fn count_values(task: Task<'_>, label: &str, by: &Grouping, emit: Emit<'_>) -> Result {
    let mut groups = Groups::new(task.context, by);
    let mut rows: Vec<Row> = Vec::new();
    task.each(0, &mut |row| {
        let positions = groups.entry(&row.labels, || Ok(HashMap::new()))?;
        let mut previous = None;
        for step in row.steps() {
            let bits = row.floats[step].to_bits();
            let at = match (row.get(step), previous) {
                (Some(Sample::Float(_)), Some((known, at))) if known == bits => at,
                (sample, _) => {
                    let text = match sample {
                        Some(Sample::Histogram(histogram)) => describe(histogram),
                        _ => format_float(row.floats[step]),
                    };
                    task.context.work(text.len())?;
                    let at = *positions.entry(text.clone()).or_insert(rows.len());
                    if at == rows.len() {
                        let mut new =
                            task.row(row.labels.only(|name| by.keeps(name)).with(label, &text))?;
                        task.context
                            .grow(&mut new.lease, ENTRY_BYTES + text.len())?;
                        rows.push(new);
                    }
                    at
                }
            };
            previous = Some((bits, at));
            rows[at].drops_name |= row.drops_name && label != NAME;
            let count = &mut rows[at].floats[step];
            *count = if is_present(*count) {
                *count + 1.0
            } else {
                1.0
            };
        }
        Ok(())
    })?;
    rows.into_iter().try_for_each(emit)
}

/// A histogram as the value of a label.
fn describe(histogram: &Histogram) -> String {
    let [count, sum] = [histogram.count, histogram.sum].map(format_float);
    let mut text = format!("{{count:{count}, sum:{sum}");
    for bucket in histogram.buckets() {
        let [lower, upper, count] = [bucket.lower, bucket.upper, bucket.count].map(format_float);
        let open = if bucket.boundaries == 0 { '(' } else { '[' };
        let close = if bucket.boundaries == 1 { ')' } else { ']' };
        text += &format!(", {open}{lower},{upper}{close}:{count}");
    }
    text + "}"
}
