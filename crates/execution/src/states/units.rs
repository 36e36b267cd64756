//! The sets of rows that have a state: weeks, days, hours, files and slices. Pure.

use std::collections::BTreeMap;
use std::hash::Hash as _;
use std::sync::Arc;

use watershed_schema::DAY_US;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::times::Times;
use crate::runtime::cores;
use crate::scan::lake::portable::FilePart;

pub(super) const DAYS_AND_HOURS: &[i64] = &[DAY_US, 3_600_000_000];
/// A settled hour has few files. To merge and keep their states costs more than to read them.
pub(super) const DAYS: &[i64] = &[DAY_US];
/// The periods of packs that shrink when they are merged, because their actors return on other days.
pub(super) const WEEKS: &[i64] = &[32 * DAY_US, 8 * DAY_US];
/// The start of a range soon moves into the files in this fraction of it.
const OLDEST_SHARE: i64 = 16;

#[derive(Debug)]
pub(super) struct Unit {
    /// Of its files, their bytes and `times`.
    pub(super) hash: u128,
    /// The bounds that cut it.
    pub(super) times: Times,
    pub(super) rows: Rows,
}

#[derive(Debug)]
pub(super) enum Rows {
    /// The units of a period that has ended.
    Period(Vec<Arc<Unit>>),
    /// A file whose slices have states of their own.
    Slices(FilePart),
    /// The rows of one scan.
    Scanned(FilePart),
}

impl Unit {
    pub(super) fn of_part(part: FilePart, times: Times, rows: fn(FilePart) -> Rows) -> Self {
        let mut hasher = Xxh3::new();
        (&part.file.path, &part.bytes, times).hash(&mut hasher);
        Self {
            hash: hasher.digest128(),
            times,
            rows: rows(part),
        }
    }

    /// The units of a scan, the newest first.
    pub(super) fn all(
        parts: &[FilePart],
        times: Times,
        now_us: i64,
        is_prepared: bool,
        periods_us: &[i64],
    ) -> Vec<Self> {
        let bounds = || {
            parts
                .iter()
                .filter_map(|part| part.file.statistics.times_us())
        };
        let first_us = bounds().map(|(first, _)| first).min().unwrap_or(0);
        let last_us = bounds().map(|(_, last)| last).max().unwrap_or(0);
        let oldest_us = first_us.saturating_add(last_us.saturating_sub(first_us) / OLDEST_SHARE);
        let files = parts.iter().filter_map(|part| {
            let rows_us = part.file.statistics.times_us();
            let cutting = times.cutting_rows(rows_us, part.file.statistics.max_seen_us())?;
            // A scan has a fixed cost, so a file is one unless its slices are of use.
            let is_sliced = !cutting.is_unbounded()
                || is_prepared && part.file.is_settled()
                || parts.len() < 2 * cores()
                || rows_us.is_some_and(|(first, _)| first <= oldest_us);
            let rows = if is_sliced {
                Rows::Slices
            } else {
                Rows::Scanned
            };
            Some((rows_us, Self::of_part(part.clone(), cutting, rows)))
        });
        let ended = Times {
            to_us: times.to_us.into_iter().chain([now_us]).min(),
            ..times
        };
        in_periods(files.collect(), periods_us, ended)
    }

    /// The unit of all rows of a part.
    pub(super) fn uncut(part: &FilePart) -> Self {
        Self::of_part(part.clone(), Times::default(), Rows::Slices)
    }

    /// A hash that stays the same while the start of a range moves through the unit.
    pub(super) fn lasting_hash(&self) -> u128 {
        match &self.rows {
            Rows::Slices(part) if !self.times.is_unbounded() => xxh3_128(part.file.path.as_bytes()),
            _ => self.hash,
        }
    }

    pub(super) fn parts(&self) -> Vec<&FilePart> {
        match &self.rows {
            Rows::Period(units) => units.iter().flat_map(|unit| unit.parts()).collect(),
            Rows::Slices(part) | Rows::Scanned(part) => vec![part],
        }
    }
}

/// Joins the files of each period that is within the range. Other sets would change with each request.
fn in_periods(
    files: Vec<(Option<(i64, i64)>, Unit)>,
    periods_us: &[i64],
    range: Times,
) -> Vec<Unit> {
    let [period_us, shorter @ ..] = periods_us else {
        return files.into_iter().map(|(_, unit)| unit).collect();
    };
    let mut periods = BTreeMap::<_, Vec<_>>::new();
    for (rows_us, unit) in files {
        let period = rows_us.filter(|_| unit.times.is_unbounded());
        let period = period.map(|(first, _)| first.div_euclid(*period_us));
        periods.entry(period).or_default().push((rows_us, unit));
    }
    let mut all = Vec::new();
    for (period, files) in periods.into_iter().rev() {
        let start_us = period.and_then(|period| period.checked_mul(*period_us));
        let bounds = start_us.map(|start| (start, start.saturating_add(period_us - 1)));
        let is_within = bounds.is_some() && range.cutting(bounds).is_some_and(Times::is_unbounded);
        let units = in_periods(files, shorter, range);
        if is_within && units.len() > 1 {
            // The order of the files does not matter.
            let sum = (units.iter()).fold(0, |sum, unit| unit.hash.wrapping_add(sum));
            all.push(Unit {
                hash: xxh3_128(&sum.to_le_bytes()),
                times: Times::default(),
                rows: Rows::Period(units.into_iter().map(Arc::new).collect()),
            });
        } else {
            all.extend(units);
        }
    }
    all
}
