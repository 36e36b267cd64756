//! Aggregations that choose among the series of a group.

use std::cmp::Ordering;

use super::groups::Groups;
use super::notes::Note;
use super::row::{Row, is_present};
use super::{Emit, Task};
use crate::error::Result;
use crate::number::{format_float, quantile, truncate};
use crate::plan::{Grouping, Rank};
use crate::{Error, Labels};

pub(super) fn run(task: Task<'_>, function: Rank, by: &Grouping, emit: Emit<'_>) -> Result {
    let scalars = task.scalars()?;
    let parameters = &scalars.0[0].floats;
    check(task, function, parameters)?;
    if function == Rank::Ratio {
        return task.each(0, &mut |row| emit(sample(row, parameters)));
    }
    let mut groups = Groups::new(task.context, by);
    task.each(0, &mut |mut row| {
        if function != Rank::Limit && row.has_histograms() {
            task.context.note(Note::HistogramsIgnored, row.name());
            row.histograms = Vec::new();
        }
        groups.entry(&row.labels, || Ok(Vec::new()))?.push(row);
        Ok(())
    })?;
    for mut rows in groups.values {
        if function == Rank::Quantile {
            emit(quantiles(task, &rows, by, parameters)?)?;
        } else {
            choose(task, function, &mut rows, parameters)?;
            rows.into_iter().try_for_each(&mut *emit)?;
        }
    }
    Ok(())
}

fn check(task: Task<'_>, function: Rank, parameters: &[f64]) -> Result {
    for &value in parameters {
        match function {
            Rank::Quantile => task.context.check_quantile(value),
            Rank::Ratio if value.abs() > 1.0 => {
                task.context.note(Note::Ratio, &format_float(value));
            }
            _ if value.is_nan() || value >= i64::MAX as f64 => {
                return Err(Error::Execution(format!(
                    "the parameter of an aggregation is {}; it must be a number below 2^63",
                    format_float(value)
                )));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The order of `sort` and `bottomk`, or of `sort_desc` and `topk`. NaN is last in both.
pub(super) fn by_value(a: f64, b: f64, is_descending: bool) -> Ordering {
    let order = if is_descending {
        b.partial_cmp(&a)
    } else {
        a.partial_cmp(&b)
    };
    order.unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
}

/// Leaves k values at each step. Of equal values, that with the first labels stays.
fn choose(task: Task<'_>, function: Rank, rows: &mut Vec<Row>, ks: &[f64]) -> Result {
    let order = |a: f64, b: f64| match function {
        Rank::Limit => Ordering::Equal,
        _ => by_value(a, b, function == Rank::Top),
    };
    // The order in which rows arrive depends on the steps that are evaluated together.
    rows.sort_by(|a, b| a.labels.cmp(&b.labels));
    let mut values = Vec::new();
    for (step, k) in ks.iter().enumerate() {
        task.context.work(rows.len())?;
        let k = usize::try_from(truncate(*k)).unwrap_or(0);
        let present = rows.iter().enumerate().filter(|(_, row)| row.has(step));
        values.clear();
        values.extend(present.map(|(at, row)| (row.floats[step], at)));
        if k < values.len() {
            values.select_nth_unstable_by(k, |a, b| order(a.0, b.0).then(a.1.cmp(&b.1)));
            for (_, at) in &values[k..] {
                rows[*at].take(step);
            }
        }
    }
    rows.retain(|row| !row.is_empty());
    if ks.len() == 1 {
        rows.sort_by(|a, b| order(a.floats[0], b.floats[0]));
    }
    Ok(())
}

fn quantiles(task: Task<'_>, rows: &[Row], by: &Grouping, qs: &[f64]) -> Result<Row> {
    let mut result = task.row(rows[0].labels.only(|name| by.keeps(name)))?;
    result.drops_name = rows.iter().any(|row| row.drops_name);
    let mut values = Vec::new();
    for (step, q) in qs.iter().enumerate() {
        task.context.work(rows.len())?;
        values.clear();
        values.extend(
            rows.iter()
                .map(|row| row.floats[step])
                .filter(|x| is_present(*x)),
        );
        if !values.is_empty() {
            result.floats[step] = quantile(*q, &mut values);
        }
    }
    Ok(result)
}

/// Keeps the steps at which the series is in the share. A negative ratio counts from the other end.
fn sample(mut row: Row, ratios: &[f64]) -> Row {
    let position = position(&row.labels);
    for (step, &ratio) in ratios.iter().enumerate() {
        let is_kept = if ratio < 0.0 {
            position >= 1.0 + ratio
        } else {
            position < ratio
        };
        if !is_kept {
            row.take(step);
        }
    }
    row
}

/// A number from 0 to below 1 that depends only on the labels.
fn position(labels: &Labels) -> f64 {
    let texts = labels.iter().flat_map(|(name, value)| [name, value]);
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    let hash = bytes.fold(0_u64, |hash, byte| {
        (hash.rotate_left(26) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    });
    (hash >> 11) as f64 / (1_u64 << 53) as f64
}
