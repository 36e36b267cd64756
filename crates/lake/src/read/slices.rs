//! The row groups of a file, which are its slices of time if we have merged it.

use std::ops::Range;

use parquet::basic::ConvertedType;
use parquet::bloom_filter::Sbbf;
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
use parquet::file::statistics::Statistics;
use watershed_schema::Column;
use watershed_supervision::boxed;

use crate::format::bloom::{self, BLOCK_BYTES, Wanted};
use crate::{FileFilter, FileToRead, Lake, LakeError, Pinned};

/// Each value is a request for each row group.
const PROBED_VALUES_MAX: usize = 8;
/// For a list of traces, whole filters are read. More ids would pass most of them by chance.
const PROBED_TRACES_MAX: usize = 1_024;

/// A row group.
#[derive(Clone, Debug)]
pub struct Slice {
    /// Bytes in which only this row group starts. Those of all slices cover the file.
    pub bytes: Range<u64>,
    /// The byte at which it starts.
    pub start: u64,
    /// Its first and last `timestamp`, if every row has one.
    pub times_us: Option<(i64, i64)>,
    /// As [`crate::FileStatistics::max_seen_us`].
    pub max_seen_us: i64,
}

/// The position by which DataFusion assigns a row group to a range of bytes.
fn start_of(group: &RowGroupMetaData) -> u64 {
    let first = group.columns().first();
    let offset = first.map(|of| (of.dictionary_page_offset()).unwrap_or(of.data_page_offset()));
    offset.unwrap_or(0).cast_unsigned()
}

fn times_of(footer: &ParquetMetaData, group: usize) -> Option<(i64, i64)> {
    bounds_of(footer, group, Column::Timestamp)
}

fn max_seen_us(footer: &ParquetMetaData, group: usize, file: &FileToRead) -> i64 {
    let newest = times_of(footer, group).zip(bounds_of(footer, group, Column::IngestedAt));
    let own = newest.map_or(i64::MAX, |((_, own), (_, arrived))| own.max(arrived));
    own.min(file.statistics.max_seen_us())
}

/// Of a column of times, if every row has one.
fn bounds_of(footer: &ParquetMetaData, group: usize, column: Column) -> Option<(i64, i64)> {
    let mut leaves = footer.file_metadata().schema_descr().columns().iter();
    let leaf = leaves.position(|leaf| leaf.name() == column.name())?;
    let chunk = footer.row_group(group).column(leaf);
    let is_micros = chunk.column_descr().converted_type() == ConvertedType::TIMESTAMP_MICROS;
    match chunk.statistics()? {
        Statistics::Int64(of) if is_micros && of.null_count_opt() == Some(0) => {
            Some((*of.min_opt()?, *of.max_opt()?))
        }
        _ => None,
    }
}

impl Lake {
    /// The [`Pinned::slice_rows_max`] of its tables.
    #[must_use]
    pub fn slice_rows(&self) -> u64 {
        2 * self.shared.files.layout().slice_rows_min as u64
    }
}

impl Pinned {
    /// The rows of the longest slice that a merge aims at.
    #[must_use]
    pub fn slice_rows_max(&self) -> u64 {
        2 * self.files.layout().slice_rows_min as u64
    }

    /// The slices of a file. It is one slice if its row groups are out of order.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    #[boxed]
    pub async fn slices(&self, file: &FileToRead) -> Result<Vec<Slice>, LakeError> {
        let footer = self.scan_footer(&file.path, file.size).await?;
        let starts = footer.row_groups().iter().map(start_of);
        let mut starts = Vec::from_iter(starts.chain([file.size]));
        if !starts.is_sorted_by(|a, b| a < b) {
            let (bytes, start, times_us) = (0..file.size, 0, file.statistics.times_us());
            return Ok(vec![Slice {
                bytes,
                start,
                times_us,
                max_seen_us: file.statistics.max_seen_us(),
            }]);
        }
        starts[0] = 0;
        let slice = |(group, ends): (usize, &[u64])| Slice {
            bytes: ends[0]..ends[1],
            start: start_of(footer.row_group(group)),
            times_us: times_of(&footer, group),
            max_seen_us: max_seen_us(&footer, group, file),
        };
        Ok(starts.windows(2).enumerate().map(slice).collect())
    }

    /// For each row group, whether it starts within `bytes` and may have the filter's times and ids.
    /// It takes one round of requests.
    ///
    /// # Errors
    /// When the file cannot be read or is no Parquet.
    #[boxed]
    pub async fn row_groups(
        &self,
        file: &FileToRead,
        bytes: Range<u64>,
        filter: &FileFilter,
    ) -> Result<Vec<bool>, LakeError> {
        let reader = self.reader(&file.path, file.size)?;
        let footer = (self.scan_footer_by(&file.path, file.size, Some(&reader))).await?;
        let is_in_time = |(first, last): (i64, i64)| {
            filter.from_us.is_none_or(|from| from <= last)
                && filter.to_us.is_none_or(|to| first < to)
        };
        let groups = || footer.row_groups().iter().enumerate();
        let mut kept = Vec::from_iter(groups().map(|(at, group)| {
            bytes.contains(&start_of(group))
                && times_of(&footer, at).is_none_or(is_in_time)
                && (filter.seen_from_us.is_none()
                    || filter.may_be_seen(max_seen_us(&footer, at, file)))
        }));
        // The filter of a single row group has already let the file pass.
        let ids = Wanted::of(if kept.len() > 1 { &filter.ids } else { &[] });
        let (mut probes, mut ranges) = (Vec::new(), Vec::new());
        for wanted in &ids {
            let is_whole = match wanted.values.len() {
                count if count <= PROBED_VALUES_MAX => false,
                ..=PROBED_TRACES_MAX if wanted.column == Column::TraceId => true,
                _ => continue,
            };
            for (at, group) in groups().filter(|(at, _)| kept[*at]) {
                let stored = bloom::range_in(group.columns(), wanted.column);
                if let Some((start, count)) = stored.and_then(|of| blocks_of(&footer, &of)) {
                    let byte = |block: u64| start + block * BLOCK_BYTES as u64;
                    let blocks = wanted.values.iter().map(|value| value.block(count));
                    match is_whole {
                        true => ranges.push(start..byte(count.into())),
                        false => ranges.extend(blocks.map(|block| byte(block)..byte(block + 1))),
                    }
                    probes.push((at, wanted, is_whole));
                }
            }
        }
        if !ranges.is_empty() {
            let parts = reader.read(&ranges).await?;
            let mut parts = parts.iter();
            for (at, wanted, is_whole) in probes {
                kept[at] &= if is_whole {
                    let whole = parts.next().map(|blocks| Sbbf::new(blocks));
                    wanted.may_be_in([whole.as_ref()].into_iter())
                } else {
                    let probed = wanted.values.iter().zip(&mut parts);
                    let found = probed.filter(|(value, block)| value.may_be_in_block(block));
                    found.count() > 0
                };
            }
        }
        Ok(kept)
    }
}

/// The start and the number of a filter's blocks. Our writer makes a power of two of them, after a
/// header that is shorter than one.
fn blocks_of(footer: &ParquetMetaData, filter: &Range<u64>) -> Option<(u64, u32)> {
    let count = u32::try_from((filter.end - filter.start) / BLOCK_BYTES as u64).ok()?;
    let is_ours = (footer.file_metadata().created_by())?.starts_with("parquet-rs");
    let start = filter.end - u64::from(count) * BLOCK_BYTES as u64;
    (is_ours && count.is_power_of_two() && start > filter.start).then_some((start, count))
}
