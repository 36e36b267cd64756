//! Rates of series whose samples have start times: the sum of what each writer has counted.

use super::Task;
use super::row::{Point, Row};
use super::windows::Window;
use crate::error::Result;
use crate::number::seconds;
use crate::plan::Over;
use crate::steps::Reach;
use crate::{FIRST_REPORT_MS, Series, Writer};

/// Computes the function for a series as if it had no start times.
type Plain<'a> = &'a dyn Fn(Task<'_>, &Series, &mut Row) -> Result;

pub(super) fn apply_to(function: Over) -> bool {
    matches!(
        function,
        Over::Rate | Over::Increase | Over::Irate | Over::Resets
    )
}

fn times(series: &Series) -> &[i64] {
    if series.floats.times.is_empty() {
        &series.histograms.times
    } else {
        &series.floats.times
    }
}

pub(super) fn fill(
    task: Task<'_>,
    (function, reach): (Over, Reach),
    series: &Series,
    plain: Plain<'_>,
    total: &mut Row,
) -> Result {
    let (context, ends) = (task.context, reach.ends(task.grid));
    let firsts = series
        .writers
        .iter()
        .filter_map(|one| Some((*times(&one.series).first()?, one.series.started_ms)));
    let mut firsts = Vec::from_iter(firsts);
    firsts.sort_unstable();
    for writer in &series.writers {
        let own = times(&writer.series);
        let Some((first, last)) = own.first().zip(own.last()) else {
            continue;
        };
        let steps =
            ends.count_before(*first)..ends.count_before(last.saturating_add(reach.range_ms));
        let part = Task {
            grid: task.grid.part(steps.clone()),
            ..task
        };
        let mut row = part.row(series.labels.clone())?;
        plain(part, &writer.series, &mut row)?;
        count_from_start(part, (function, reach), &writer.series, &mut row)?;
        // The first sample of a writer that has started after this one's last.
        let mut later = firsts[firsts.partition_point(|(first, _)| first <= last)..].iter();
        let replaced_ms = later
            .next()
            .filter(|(_, start)| start.is_none_or(|start| start >= *last))
            .map(|(first, _)| *first);
        for (at, step) in steps.enumerate() {
            let end = ends.time(step);
            let span = own.partition_point(|time| *time <= end - reach.range_ms)
                ..own.partition_point(|time| *time <= end);
            context.work(8)?;
            if span.is_empty() {
                continue;
            }
            let is_replaced = replaced_ms.is_some_and(|at| at <= end);
            let point = match (function, row.take(at)) {
                (Over::Irate, _) if is_replaced => Point::None,
                (Over::Resets, Point::Float(count)) => {
                    Point::Float(count + f64::from(is_replaced && !series.is_delta))
                }
                (_, point) if series.is_delta => {
                    of_deltas(writer, (function, point), span, (end, reach.range_ms))
                }
                (_, point) => point,
            };
            let sum = match (total.take(step), point) {
                (Point::Float(sum), Point::Float(more)) => Point::Float(sum + more),
                (Point::Histogram(mut sum), Point::Histogram(more)) => {
                    context.accepts(sum.add(&more, 1.0), total.name());
                    Point::Histogram(sum)
                }
                (Point::None, only) | (only, _) => only,
            };
            total.put(context, step, sum)?;
        }
    }
    Ok(())
}

/// A window that has a writer's first sample has all that it has counted, so nothing is extrapolated.
pub(super) fn count_from_start(
    task: Task<'_>,
    (function, reach): (Over, Reach),
    series: &Series,
    row: &mut Row,
) -> Result {
    let (own, ends) = (times(series), reach.ends(task.grid));
    let (Some(started), Some(&first), false) = (
        series.started_ms,
        own.first(),
        matches!(function, Over::Resets),
    ) else {
        return Ok(());
    };
    for step in ends.count_before(first)..ends.count_before(first.saturating_add(reach.range_ms)) {
        task.context.work(8)?;
        let end = ends.time(step);
        let span = 0..own.partition_point(|time| *time <= end);
        let divisor = match function {
            _ if started <= end - reach.range_ms && first - started > FIRST_REPORT_MS => continue,
            Over::Increase => 1.0,
            Over::Rate => seconds(reach.range_ms),
            _ if span.len() == 1 && started < first => seconds(first - started),
            _ => continue,
        };
        let (floats, histograms) = if series.floats.times.is_empty() {
            (0..0, span)
        } else {
            (span, 0..0)
        };
        if let Some((_, last)) = Window::new(series, &floats, &histograms).pop() {
            row.take(step);
            row.put(
                task.context,
                step,
                super::rate::divide(last.into(), divisor),
            )?;
        }
    }
    Ok(())
}

/// Deltas that cover a window from its start to its end are scaled to its length, which need not be
/// a multiple of their interval.
fn of_deltas(
    writer: &Writer,
    (function, sum): (Over, Point),
    span: std::ops::Range<usize>,
    (end, range_ms): (i64, i64),
) -> Point {
    let (starts, last_at) = (&writer.starts_ms, span.end - 1);
    let last = times(&writer.series)[last_at];
    let (interval, covered) = (last - starts[last_at], last - starts[span.start]);
    let is_steady = starts[span.start] - interval / 100 <= end - range_ms
        && end - last <= interval + interval / 10;
    match function {
        Over::Rate | Over::Increase
            if is_steady && covered > 0 && (covered - range_ms).abs() > interval / 100 =>
        {
            super::rate::divide(sum, covered as f64 / range_ms as f64)
        }
        _ => sum,
    }
}
