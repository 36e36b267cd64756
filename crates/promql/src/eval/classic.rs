//! `histogram_quantile` and `histogram_fraction`, of series of buckets and of native histograms.

use super::groups::Groups;
use super::notes::Note;
use super::row::{ABSENT, Row, is_present};
use super::{Emit, Scalars, Task};
use crate::error::Result;
use crate::number::quantile_out_of_range;
use crate::plan::Grouping;

const BOUND: &str = "le";
/// Counts that differ by less than this part differ only by rounding.
const ROUNDING: f64 = 1e-12;

/// An upper bound, and the observations up to it.
type Cumulative = (f64, f64);

pub(super) fn run(task: Task<'_>, is_quantile: bool, emit: Emit<'_>) -> Result {
    let (context, scalars) = (task.context, task.scalars()?);
    if is_quantile {
        scalars.0[0]
            .floats
            .iter()
            .for_each(|q| context.check_quantile(*q));
    }
    let by = Grouping {
        names: vec![BOUND.into()],
        is_without: true,
    };
    let (mut classic, mut native) = (Groups::new(context, &by), Vec::new());
    task.each(0, &mut |mut row| {
        if row.has_histograms() {
            native.push(of_native(task, &row, is_quantile, &scalars)?);
            row.histograms = Vec::new();
        }
        match row.labels.get(BOUND).parse::<f64>() {
            _ if row.is_empty() => {}
            Ok(bound) if !bound.is_nan() => {
                classic
                    .entry(&row.labels, || Ok(Vec::new()))?
                    .push((bound, row));
            }
            _ => context.note(Note::BucketLabel, row.name()),
        }
        Ok(())
    })?;
    for mut row in native {
        if row.labels.get(BOUND).is_empty()
            && let Some(buckets) = classic.find(&row.labels)
        {
            remove_clashes(task, &mut row, buckets);
        }
        emit(row)?;
    }
    for buckets in classic.values {
        emit(of_classic(task, buckets, is_quantile, &scalars)?)?;
    }
    Ok(())
}

fn of_native(task: Task<'_>, row: &Row, is_quantile: bool, scalars: &Scalars) -> Result<Row> {
    let mut result = task.row(row.labels.clone())?;
    result.drops_name = true;
    for (step, histogram) in row.histograms.iter().enumerate() {
        let Some(histogram) = histogram else { continue };
        task.context.work(histogram.cost())?;
        if histogram.has_nan() {
            task.context.note(Note::ObservedNan, row.name());
        }
        let [a, b] = scalars.at(step);
        result.floats[step] = if is_quantile {
            histogram.quantile(a)
        } else {
            histogram.fraction(a, b)
        };
    }
    Ok(result)
}

/// Empties the steps at which a histogram is both native and classic.
fn remove_clashes(task: Task<'_>, native: &mut Row, buckets: &mut [(f64, Row)]) {
    for step in 0..task.grid.len {
        if native.has(step) && buckets.iter().any(|(_, row)| row.has(step)) {
            task.context.note(Note::ClassicAndNative, native.name());
            native.floats[step] = ABSENT;
            buckets
                .iter_mut()
                .for_each(|(_, row)| row.floats[step] = ABSENT);
        }
    }
}

fn of_classic(
    task: Task<'_>,
    mut rows: Vec<(f64, Row)>,
    is_quantile: bool,
    scalars: &Scalars,
) -> Result<Row> {
    rows.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut result = task.row(rows[0].1.labels.only(|name| name != BOUND))?;
    result.drops_name = true;
    let mut buckets: Vec<Cumulative> = Vec::with_capacity(rows.len());
    for step in 0..task.grid.len {
        task.context.work(rows.len())?;
        buckets.clear();
        for (bound, row) in rows.iter().filter(|(_, row)| is_present(row.floats[step])) {
            match buckets.last_mut() {
                Some(last) if last.0 == *bound => last.1 += row.floats[step],
                _ => buckets.push((*bound, row.floats[step])),
            }
        }
        let Some(&(top, _)) = buckets.last() else {
            continue;
        };
        let [a, b] = scalars.at(step);
        result.floats[step] = match quantile_out_of_range(a) {
            Some(value) if is_quantile => value,
            _ if top != f64::INFINITY => f64::NAN,
            _ if is_quantile => {
                if level(&mut buckets) {
                    task.context.note(Note::NotMonotonic, result.name());
                }
                quantile(a, &buckets)
            }
            _ => fraction(a, b, &buckets),
        };
    }
    Ok(result)
}

/// Makes the counts rise, and returns whether one fell by more than rounding explains.
fn level(buckets: &mut [Cumulative]) -> bool {
    let (mut highest, mut has_fallen) = (buckets[0].1, false);
    for (_, count) in &mut buckets[1..] {
        let is_noise = (*count - highest).abs() < ROUNDING * (count.abs() + highest.abs());
        if is_noise || *count < highest {
            has_fallen |= !is_noise;
            *count = highest;
        }
        highest = *count;
    }
    has_fallen
}

fn quantile(q: f64, buckets: &[Cumulative]) -> f64 {
    let [finite @ .., (_, all)] = buckets else {
        return f64::NAN;
    };
    if finite.is_empty() || *all == 0.0 {
        return f64::NAN;
    }
    let rank = q * all;
    let Some(at) = finite.iter().position(|(_, count)| *count >= rank) else {
        return finite[finite.len() - 1].0;
    };
    let (upper, through) = finite[at];
    let (lower, below) = match at {
        0 if upper <= 0.0 => return upper,
        0 => (0.0, 0.0),
        _ => finite[at - 1],
    };
    lower + (upper - lower) * ((rank - below) / (through - below))
}

fn fraction(from: f64, to: f64, buckets: &[Cumulative]) -> f64 {
    let all = buckets[buckets.len() - 1].1;
    if all == 0.0 || from.is_nan() || to.is_nan() {
        return f64::NAN;
    }
    if from >= to {
        return 0.0;
    }
    let start = if buckets[0].0 > 0.0 {
        0.0
    } else {
        f64::NEG_INFINITY
    };
    let rank = |value: f64| {
        let (mut lower, mut below) = (start, 0.0);
        for &(upper, through) in buckets {
            match lower {
                _ if lower >= value => return below,
                _ if upper <= value => (lower, below) = (upper, through),
                f64::NEG_INFINITY => return through,
                _ => return below + (through - below) * (value - lower) / (upper - lower),
            }
        }
        all
    };
    (rank(to).min(all) - rank(from).min(all)) / all
}
