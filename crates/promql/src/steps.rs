//! The times at which a query is evaluated.

use crate::error::{Result, at_most, invalid};

/// The most steps after the first one.
const STEPS_MAX: usize = 11_000;
/// So far from the ends of `i64` that all offsets and ranges of a query can be added.
const TIME_MS_MAX: u64 = 10_000_000_000_000_000;

/// Evenly spaced times, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps {
    /// The first one.
    pub start_ms: i64,
    /// None is later.
    pub end_ms: i64,
    /// Their distance; 0 for an instant query.
    pub step_ms: i64,
}

impl Steps {
    /// The one time of an instant query.
    #[must_use]
    pub fn instant(ms: i64) -> Self {
        Self {
            start_ms: ms,
            end_ms: ms,
            step_ms: 0,
        }
    }

    pub(crate) fn grid(self) -> Result<Grid> {
        let (start, end, step) = (self.start_ms, self.end_ms, self.step_ms);
        check_time("start", start)?;
        check_time("end", end)?;
        if end < start {
            return invalid(format!("end ({end} ms) is before start ({start} ms)"));
        }
        if step < 0 || (step == 0 && start != end) {
            return invalid(format!("step is {step} ms; it must be at least 1 ms"));
        }
        let grid = Grid::new(start, end, step.max(1));
        at_most(STEPS_MAX, grid.len - 1, "steps")?;
        Ok(grid)
    }
}

pub(crate) fn check_time(name: &str, ms: i64) -> Result {
    if ms.unsigned_abs() > TIME_MS_MAX {
        return invalid(format!(
            "{name} is {ms} ms from 1970; the limit is {TIME_MS_MAX}"
        ));
    }
    Ok(())
}

/// The times of a query or a subquery. There may be none, and they may all be the same.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grid {
    pub(crate) start: i64,
    step: i64,
    pub(crate) len: usize,
}

impl Grid {
    fn new(start: i64, end: i64, step: i64) -> Self {
        let len = usize::try_from((end - start).div_euclid(step) + 1).unwrap_or(0);
        Self { start, step, len }
    }

    pub(crate) fn time(self, at: usize) -> i64 {
        self.start + self.step * at as i64
    }

    pub(crate) fn times(self) -> impl Iterator<Item = i64> {
        (0..self.len).map(move |at| self.time(at))
    }

    /// The number of times before this one.
    pub(crate) fn count_before(self, time: i64) -> usize {
        match time.saturating_sub(self.start) {
            ..=0 => 0,
            _ if self.step == 0 => self.len,
            distance => usize::try_from((distance - 1) / self.step + 1)
                .map_or(self.len, |count| count.min(self.len)),
        }
    }

    pub(crate) fn part(self, steps: std::ops::Range<usize>) -> Self {
        Self {
            start: self.time(steps.start),
            len: steps.len(),
            ..self
        }
    }

    pub(crate) fn last(self) -> i64 {
        self.time(self.len.saturating_sub(1))
    }
}

/// The samples that a selector or subquery contributes to a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reach {
    pub(crate) at_ms: Option<i64>,
    pub(crate) offset_ms: i64,
    /// The range, or the lookback. A window includes its end and not its start.
    pub(crate) range_ms: i64,
}

impl Reach {
    /// The end of the window of each step.
    pub(crate) fn ends(self, grid: Grid) -> Grid {
        Grid {
            start: self.at_ms.unwrap_or(grid.start) - self.offset_ms,
            step: if self.at_ms.is_some() { 0 } else { grid.step },
            len: grid.len,
        }
    }

    /// The multiples of `step_ms` from the first window to the last.
    pub(crate) fn inner(self, grid: Grid, step_ms: i64) -> Grid {
        let ends = self.ends(grid);
        let start = ((ends.start - self.range_ms).div_euclid(step_ms) + 1) * step_ms;
        let end = if grid.len == 0 {
            start - 1
        } else {
            ends.last()
        };
        Grid::new(start, end, step_ms)
    }
}
