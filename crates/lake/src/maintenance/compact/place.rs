//! The partition that each file belongs in. Pure.
//!
//! A file's period comes from its timestamp bounds, because its manifest may list it under a longer
//! one. A file leaves a period for the next longer one when the period is closed and sparse.

use std::collections::BTreeMap;

use iceberg::spec::PartitionSpec;
use watershed_schema::Column;

use super::live::LiveFile;
use crate::manifest_entry::Entry;
use crate::partitioning::{Partition, Partitioning, Period};

/// A period is closed this long after its end: most late events have arrived by then.
pub(super) const CLOSED_AFTER_US: i64 = 5 * 60 * 1_000_000;
/// A period is sparse if its files total less than this fraction of the target length.
const SPARSE_SHARE: u64 = 64;

/// The files of a partition.
#[derive(Debug)]
pub(super) struct Placed {
    pub(super) partition: Partition,
    pub(super) is_closed: bool,
    pub(super) files: Vec<LiveFile>,
}

/// A file with the shortest period of at least `finest` that contains its rows; `None` for files of
/// other partition specs and formats.
pub(super) fn classified(
    entry: &Entry,
    spec: &PartitionSpec,
    finest: Partitioning,
) -> Option<(Partition, LiveFile)> {
    let Partition {
        period: listed,
        event_type,
    } = Partition::of(spec, &entry.partition_values).filter(|_| entry.is_parquet)?;
    let bounds = entry.file.statistics.range(Column::Timestamp);
    let period = bounds.and_then(|(first, last)| Period::containing(first, last, finest));
    let partition = Partition {
        period: period.or_else(|| listed.within(listed.by.max(finest)))?,
        event_type,
    };
    Some((partition, LiveFile::of(entry)))
}

/// Groups classified files by the partition that they belong in, oldest first.
pub(super) fn placed(
    files: Vec<(Partition, LiveFile)>,
    coarsest: Partitioning,
    target_bytes: u64,
    now_us: i64,
) -> Vec<Placed> {
    let is_closed = |period: Period| {
        let current = period.by.value(now_us.saturating_sub(CLOSED_AFTER_US));
        current.is_some_and(|current| period.value < current)
    };
    let mut totals = BTreeMap::<(Period, &str), u64>::new();
    for (Partition { period, event_type }, file) in &files {
        for outer in Partitioning::ALL.iter().filter_map(|by| period.within(*by)) {
            *totals.entry((outer, event_type)).or_default() += file.bytes;
        }
    }
    let target = |(own, _): &(Partition, LiveFile)| {
        let mut period = own.period;
        for by in Partitioning::ALL.into_iter().filter(|by| *by <= coarsest) {
            let is_sparse =
                totals[&(period, own.event_type.as_str())] < target_bytes / SPARSE_SHARE;
            if is_sparse && is_closed(period) {
                period = period.within(by).unwrap_or(period);
            }
        }
        period
    };
    let targets: Vec<Period> = files.iter().map(target).collect();
    let mut partitions = BTreeMap::<Partition, Vec<LiveFile>>::new();
    for ((own, file), period) in files.into_iter().zip(targets) {
        let partition = Partition { period, ..own };
        partitions.entry(partition).or_default().push(file);
    }
    let placed = partitions.into_iter().map(|(partition, files)| Placed {
        is_closed: is_closed(partition.period),
        partition,
        files,
    });
    let mut placed: Vec<Placed> = placed.collect();
    placed.sort_by_key(|one| one.partition.period.order_in_time());
    placed
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_US: i64 = 60_000_000;
    /// Periods with less than 100 bytes are sparse.
    const TARGET_BYTES: u64 = 6_400;

    /// The partitions of files of these hours and lengths, with their file counts.
    fn placed_at(files: &[(i32, &str, u64)], coarsest: Partitioning, minute: i64) -> Vec<String> {
        let file = |(value, event_type, bytes): &(i32, &str, u64)| {
            let (by, value, bytes) = (Partitioning::Hour, *value, *bytes);
            let partition = Partition {
                period: Period { by, value },
                event_type: (*event_type).to_owned(),
            };
            let (path, rows) = (String::new(), 1);
            (partition, LiveFile { path, bytes, rows })
        };
        let files = files.iter().map(file).collect();
        let text = |one: &Placed| {
            let Period { by, value } = one.partition.period;
            let state = if one.is_closed { "closed" } else { "open" };
            format!("{} {state} {}", by.text(value), one.files.len())
        };
        let placed = placed(files, coarsest, TARGET_BYTES, minute * MINUTE_US);
        placed.iter().map(text).collect()
    }

    #[test]
    fn sparse_period_is_left_five_minutes_after_its_end() {
        let at = |minute| placed_at(&[(0, "log", 99)], Partitioning::Month, minute);
        assert_eq!(at(64), ["1970-01-01-00 open 1"]);
        assert_eq!(at(65), ["1970-01-01 open 1"]);
        assert_eq!(at(24 * 60 + 5), ["1970-01 open 1"]);
        assert_eq!(at(31 * 24 * 60 + 5), ["1970-01 closed 1"]);
    }

    #[test]
    fn dense_period_keeps_its_files() {
        let files = [
            (0, "log", 99),
            (0, "log", 1),
            (0, "page", 1),
            (1, "log", 1),
            (2, "log", 1),
            (24, "log", 1),
            (48, "log", 1),
        ];
        assert_eq!(
            placed_at(&files, Partitioning::Month, 100_000),
            [
                "1970-01-01-00 closed 2",
                "1970-01-01 closed 2",
                "1970-01 closed 2",
                "1970-01 closed 1"
            ]
        );
    }

    #[test]
    fn no_file_moves_beyond_the_coarsest_span() {
        let files = [(0, "log", 1), (1, "log", 1), (24, "log", 1)];
        let counts = Partitioning::ALL.map(|by| placed_at(&files, by, 100_000).len());
        assert_eq!(counts, [3, 2, 1]);
    }
}
