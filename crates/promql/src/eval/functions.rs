//! Functions of instant vectors.

use std::cmp::Ordering;

use super::groups::Distinct;
use super::notes::Note;
use super::rank::by_value;
use super::row::{ABSENT, Row, is_present};
use super::{Emit, Task, windows};
use crate::error::{Result, excerpt};
use crate::number::seconds;
use crate::plan::{Op, Relabel};
use crate::{Error, Histogram, Labels, NAME};

/// The limit for a value that `label_replace` or `label_join` makes.
const LABEL_BYTES_MAX: usize = 1 << 20;

pub(super) fn map(task: Task<'_>, function: fn(f64, f64, f64) -> f64, emit: Emit<'_>) -> Result {
    let scalars = task.scalars()?;
    task.each(0, &mut |mut row| {
        task.context.work(task.grid.len)?;
        (row.drops_name, row.histograms) = (true, Vec::new());
        for (step, value) in row.floats.iter_mut().enumerate() {
            if is_present(*value) {
                let [a, b] = scalars.at(step);
                *value = function(*value, a, b);
            }
        }
        emit(row)
    })
}

pub(super) fn of_histogram(
    task: Task<'_>,
    function: fn(&Histogram) -> f64,
    emit: Emit<'_>,
) -> Result {
    task.each(0, &mut |row| {
        let mut result = task.row(row.labels.clone())?;
        result.drops_name = true;
        for (slot, histogram) in result.floats.iter_mut().zip(&row.histograms) {
            task.context
                .work(histogram.as_ref().map_or(0, Histogram::cost))?;
            *slot = histogram.as_ref().map_or(ABSENT, function);
        }
        drop(row);
        emit(result)
    })
}

pub(super) fn timestamp(task: Task<'_>, emit: Emit<'_>) -> Result {
    if let Op::Select(select) = &task.args[0].op {
        return windows::select(task, select, true, emit);
    }
    task.each(0, &mut |row| {
        let mut result = task.row(row.labels.clone())?;
        result.drops_name = true;
        for step in row.steps() {
            result.floats[step] = seconds(task.grid.time(step));
        }
        emit(result)
    })
}

pub(super) fn scalar(task: Task<'_>, emit: Emit<'_>) -> Result {
    let mut result = task.row(Labels::default())?;
    task.each(0, &mut |row| {
        for (slot, &value) in result.floats.iter_mut().zip(&row.floats) {
            if is_present(value) {
                *slot = if is_present(*slot) { f64::NAN } else { value };
            }
        }
        Ok(())
    })?;
    for slot in result.floats.iter_mut().filter(|slot| !is_present(**slot)) {
        *slot = f64::NAN;
    }
    emit(result)
}

pub(super) fn absent(task: Task<'_>, labels: &Labels, emit: Emit<'_>) -> Result {
    let mut result = task.row(labels.clone())?;
    result.floats.fill(1.0);
    task.each(0, &mut |row| {
        row.steps().for_each(|step| result.floats[step] = ABSENT);
        Ok(())
    })?;
    emit(result)
}

pub(super) fn relabel(task: Task<'_>, relabel: &Relabel, emit: Emit<'_>) -> Result {
    let mut rows = Distinct::new(task.context);
    task.each(0, &mut |mut row| {
        if let Some(value) = new_value(task, relabel, &row.labels)? {
            task.context
                .grow(&mut row.lease, relabel.target.len() + value.len())?;
            row.labels = row.labels.with(&relabel.target, &value);
            row.drops_name &= relabel.target != NAME;
        }
        rows.add(row)
    })?;
    rows.emit(emit)
}

fn new_value(task: Task<'_>, relabel: &Relabel, labels: &Labels) -> Result<Option<String>> {
    let check = |bytes: usize| {
        if bytes > LABEL_BYTES_MAX {
            return Err(Error::Execution(format!(
                "the label {:?} would have up to {bytes} bytes; the limit is {LABEL_BYTES_MAX}",
                excerpt(&relabel.target)
            )));
        }
        task.context.work(bytes)
    };
    let sources: Vec<_> = relabel
        .sources
        .iter()
        .map(|name| labels.get(name))
        .collect();
    let Some(pattern) = &relabel.pattern else {
        check(
            sources
                .iter()
                .map(|source| source.len() + relabel.text.len())
                .sum(),
        )?;
        return Ok(Some(sources.join(&relabel.text)));
    };
    check(relabel.text.len() + relabel.text.matches('$').count() * sources[0].len())?;
    task.context
        .work(pattern.as_str().len() * sources[0].len())?;
    Ok(pattern.captures(sources[0]).map(|captures| {
        let mut value = String::new();
        captures.expand(&relabel.text, &mut value);
        value
    }))
}

pub(super) fn sort(
    task: Task<'_>,
    names: Option<&[String]>,
    is_descending: bool,
    emit: Emit<'_>,
) -> Result {
    if task.grid.len > 1 || !task.context.is_instant {
        task.context.note(Note::Sort, "");
    }
    let mut rows: Vec<Row> = Vec::new();
    task.each(0, &mut |mut row| {
        if names.is_none() {
            row.histograms = Vec::new();
        }
        if !task.context.is_instant || task.grid.len != 1 {
            return emit(row);
        }
        rows.push(row);
        Ok(())
    })?;
    rows.sort_by(|a, b| {
        let Some(names) = names else {
            return by_value(a.floats[0], b.floats[0], is_descending);
        };
        let (a, b) = if is_descending {
            (&b.labels, &a.labels)
        } else {
            (&a.labels, &b.labels)
        };
        let mut orders = names.iter().map(|name| natural(a.get(name), b.get(name)));
        orders
            .find(|order| order.is_ne())
            .unwrap_or_else(|| a.cmp(b))
    });
    rows.into_iter().try_for_each(emit)
}

/// Compares runs of digits as numbers.
fn natural(a: &str, b: &str) -> Ordering {
    fn runs(text: &str) -> impl Iterator<Item = (u8, usize, &[u8])> {
        let runs = text
            .as_bytes()
            .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
        runs.map(|run| {
            if !run[0].is_ascii_digit() {
                return (run[0], 0, run);
            }
            let zeros = run.iter().take_while(|digit| **digit == b'0').count();
            (b'0', run.len() - zeros, &run[zeros..])
        })
    }
    runs(a).cmp(runs(b))
}
