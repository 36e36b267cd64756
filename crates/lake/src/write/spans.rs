//! Chooses the time span of each file of a run, so that sparse history becomes few files.
//!
//! The choice depends on the rows alone, never on a clock: a repeated write uses the same file
//! names, and an upload of the first attempt may still arrive.

use std::collections::BTreeMap;

use crate::partitioning::{Partitioning, Period};

/// A period with this many rows has a file of its own.
const DENSE_ROWS: usize = 8_192;
/// So does one with this fraction of the rows: a quiet node's current hour.
const DENSE_SHARE: usize = 4;
/// Fewer sparse periods than this keep their own files.
const JOINED_MIN: usize = 3;

/// Maps the periods of one event type, given with their row counts, to those of their files.
pub(super) fn of_files(
    rows: &BTreeMap<Period, usize>,
    coarsest: Partitioning,
) -> BTreeMap<Period, Period> {
    let total: usize = rows.values().sum();
    let mut files: BTreeMap<Period, Period> = rows.keys().map(|own| (*own, *own)).collect();
    for by in Partitioning::ALL.into_iter().filter(|by| *by <= coarsest) {
        let mut sizes = BTreeMap::<Period, usize>::new();
        for (own, file) in &files {
            *sizes.entry(*file).or_default() += rows[own];
        }
        sizes.retain(|_, rows| *rows < DENSE_ROWS && *rows * DENSE_SHARE < total);
        let mut sparse = BTreeMap::<Period, usize>::new();
        for outer in sizes.keys().filter_map(|file| file.within(by)) {
            *sparse.entry(outer).or_default() += 1;
        }
        for file in files.values_mut().filter(|file| sizes.contains_key(file)) {
            let outer = file.within(by).filter(|outer| sparse[outer] >= JOINED_MIN);
            *file = outer.unwrap_or(*file);
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The files of hours since 1970 with these row counts.
    fn files(hours: &[(i32, usize)], coarsest: Partitioning) -> Vec<String> {
        let by = Partitioning::Hour;
        let hours = hours.iter().copied();
        let rows = hours.map(|(value, rows)| (Period { by, value }, rows));
        let files = BTreeSet::from_iter(of_files(&rows.collect(), coarsest).into_values());
        files.iter().map(|file| file.by.text(file.value)).collect()
    }

    #[test]
    fn hour_stays_with_many_rows_or_a_quarter_of_all() {
        let day = |rows| files(&[(0, rows), (1, 1), (2, 1), (3, 1)], Partitioning::Month);
        assert_eq!(day(1).len(), 4);
        assert_eq!(day(2), ["1970-01-01-00", "1970-01-01"]);
        let busy = [(0, 8_192), (1, 8_191), (2, 1), (3, 1), (4, 99_000)];
        assert_eq!(
            files(&busy, Partitioning::Month),
            ["1970-01-01-00", "1970-01-01-04", "1970-01-01"]
        );
    }

    #[test]
    fn two_late_hours_keep_their_files() {
        let late = [(0, 1), (1, 1), (2, 100)];
        assert_eq!(files(&late, Partitioning::Month).len(), 3);
    }

    #[test]
    fn sparse_days_and_hours_become_a_month_unless_the_day_is_dense() {
        let mut hours = vec![(0, 1), (1, 1), (2, 1), (24, 1), (48, 1)];
        hours.extend((72..96).map(|hour| (hour, 400)));
        assert_eq!(
            files(&hours, Partitioning::Month),
            ["1970-01-04", "1970-01"]
        );
    }

    #[test]
    fn year_has_no_span_beyond_the_coarsest() {
        let year = Vec::from_iter((0..365 * 24).map(|hour| (hour, 3)));
        let counts = Partitioning::ALL.map(|coarsest| files(&year, coarsest).len());
        assert_eq!(counts, [365 * 24, 365, 12]);
    }
}
