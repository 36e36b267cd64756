//! Finds the rows of a session or an actor in lake files, before these are scanned.
//!
//! Row groups are sorted by trace, so these ids can be in any page. Searching the encoded pages is
//! several times faster than building a string for each row and comparing it. The result may
//! contain other rows too; the scan still applies its conditions.

mod prefixed;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::parquet::arrow::arrow_reader::RowSelection;
use datafusion::parquet::basic::Encoding;
use datafusion::parquet::column::page::PageReader as _;
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::parquet::file::page_index::column_index::ColumnIndexMetaData;
use datafusion::parquet::file::serialized_reader::SerializedPageReader;
use futures::stream::{self, StreamExt as _};
use watershed_lake::{FileFilter, FileReader, FileToRead, FoundRows, Pinned, RowLookup};
use watershed_memory::Reservation;
use watershed_schema::Column;

use crate::Optimization;
use crate::runtime::{self, Scope, check_cancelled};

/// This work precedes the first row of the scan, so it is done for few files only.
const FILES_MAX: usize = 32;
/// Each value is a pass over the pages.
const VALUES_MAX: usize = 4;
/// The row groups of a file whose requests overlap.
pub(super) const GROUPS_AT_ONCE: usize = 16;
const CHUNK_BYTES_MAX: u64 = 16 << 20;
/// A page with more matches is read completely.
const PAGE_MATCHES_MAX: usize = 64;

/// The rows to read, by the path of their file. A file that is missing is read completely.
pub(crate) type Selected = BTreeMap<String, ParquetAccessPlan>;

/// The rows that may have one of the ids. A file that cannot be read is left to the scan, which
/// reports it.
pub(crate) async fn select(
    pinned: &Pinned,
    files: &[FileToRead],
    ids: &[(Column, Vec<String>)],
) -> Selected {
    let is_unsorted = |column: &Column| matches!(column, Column::SessionId | Column::ActorId);
    let (Some((column, values)), true) = (
        ids.first().filter(|(_, values)| values.len() <= VALUES_MAX),
        files.len() <= FILES_MAX && ids.iter().all(|(column, _)| is_unsorted(column)),
    ) else {
        return Selected::new();
    };
    if files.is_empty() || !runtime::applies(Optimization::PageSearch) {
        return Selected::new();
    }
    let lookups = Vec::from_iter(files.iter().map(|file| async move {
        let footer = pinned.scan_footer(&file.path, file.size).await.ok()?;
        let schema = footer.file_metadata().schema_descr();
        let mut leaves = schema.columns().iter();
        let lookup = Lookup {
            leaf: leaves.position(|leaf| leaf.path().parts() == [column.name()])?,
            file: pinned.reader(&file.path, file.size).ok()?,
            footer: &footer,
            values,
        };
        let key = RowLookup {
            path: file.path.clone(),
            column: *column,
            values: values.clone(),
        };
        let search = Box::pin(async {
            let filter = FileFilter {
                ids: vec![(*column, values.clone())],
                ..FileFilter::default()
            };
            let kept = pinned.row_groups(file, 0..file.size, &filter).await;
            lookup.in_file(kept.map_err(drop)?).await.ok_or(())
        });
        let found = pinned.rows_of(key, search).await.ok()?;
        Some((file.path.clone(), access_plan(&footer, &found)?))
    }));
    let found = stream::iter(lookups).buffer_unordered(FILES_MAX);
    found.filter_map(std::future::ready).collect().await
}

pub(crate) fn access_plan(
    footer: &ParquetMetaData,
    found: &FoundRows,
) -> Option<ParquetAccessPlan> {
    let mut groups = Vec::new();
    for (group, ranges) in footer.row_groups().iter().zip(found.iter()) {
        let rows = usize::try_from(group.num_rows()).ok()?;
        groups.push(match &ranges[..] {
            [] => RowGroupAccess::Skip,
            [all] if all.len() == rows => RowGroupAccess::Scan,
            _ => RowGroupAccess::Selection(RowSelection::from_consecutive_ranges(
                ranges.iter().cloned(),
                rows,
            )),
        });
    }
    Some(ParquetAccessPlan::new(groups))
}

/// The first row of each page of a column chunk, and then `rows`.
pub(crate) fn page_starts(
    footer: &ParquetMetaData,
    group: usize,
    leaf: usize,
    rows: usize,
) -> Option<Vec<usize>> {
    let index = footer.offset_index()?.get(group)?.get(leaf)?;
    let starts = index
        .page_locations()
        .iter()
        .map(|page| page.first_row_index);
    let starts = starts
        .map(|row| usize::try_from(row).ok())
        .chain([Some(rows)]);
    let starts: Vec<_> = starts.collect::<Option<_>>()?;
    (starts[0] == 0 && starts.is_sorted()).then_some(starts)
}

struct Lookup<'a> {
    file: FileReader,
    footer: &'a ParquetMetaData,
    leaf: usize,
    values: &'a [String],
}

impl Lookup<'_> {
    async fn in_file(&self, kept: Vec<bool>) -> Option<FoundRows> {
        let groups = self.footer.row_groups().iter().zip(kept).enumerate();
        let groups = Vec::from_iter(groups.map(|(index, (group, is_kept))| async move {
            let chunk = group.column(self.leaf);
            let is_prefixed = chunk.dictionary_page_offset().is_none()
                && chunk
                    .encodings()
                    .any(|used| used == Encoding::DELTA_BYTE_ARRAY);
            let rows = usize::try_from(group.num_rows()).ok()?;
            if is_kept && is_prefixed {
                return self.in_group(index, rows).await;
            }
            Some(Vec::from_iter(is_kept.then_some(0..rows)))
        }));
        let found: Vec<_> = stream::iter(groups)
            .buffered(GROUPS_AT_ONCE)
            .collect()
            .await;
        found.into_iter().collect()
    }

    async fn in_group(&self, group: usize, rows: usize) -> Option<Vec<Range<usize>>> {
        let starts = page_starts(self.footer, group, self.leaf, rows)?;
        let chunk = self.footer.row_group(group).column(self.leaf);
        let offset = u64::try_from(chunk.data_page_offset()).ok()?;
        let length = u64::try_from(chunk.compressed_size()).ok()?;
        let (bytes, _memory) = self.read(offset, length).await?;
        let moved = chunk.clone().into_builder().set_data_page_offset(0);
        let mut pages =
            SerializedPageReader::new(Arc::new(bytes), &moved.build().ok()?, rows, None).ok()?;
        let has_levels = chunk.column_descr().max_def_level() > 0;
        let (mut search, mut ranges) = (prefixed::Search::default(), Vec::new());
        for (number, ends) in starts.windows(2).enumerate() {
            if !self.is_within_bounds(group, number) {
                pages.skip_next_page().ok()?;
                continue;
            }
            check_cancelled().ok()?;
            let (page, first) = (pages.get_next_page().ok()??, ends[0]);
            if usize::try_from(page.num_values()).ok()? != ends[1] - first {
                return None;
            }
            match search.rows(&page, has_levels, self.values) {
                Some(found) if found.len() <= PAGE_MATCHES_MAX => {
                    ranges.extend(found.into_iter().map(|row| first + row..first + row + 1));
                }
                _ => ranges.push(first..ends[1]),
            }
        }
        Some(ranges)
    }

    fn is_within_bounds(&self, group: usize, page: usize) -> bool {
        let indexes = self.footer.column_index();
        let index = indexes.and_then(|groups| groups.get(group)?.get(self.leaf));
        match index {
            Some(ColumnIndexMetaData::BYTE_ARRAY(index)) if (page as u64) < index.num_pages() => {
                let bounds = index.min_value(page).zip(index.max_value(page));
                let mut values = self.values.iter().map(String::as_bytes);
                bounds.is_some_and(|(min, max)| values.any(|value| min <= value && value <= max))
            }
            _ => true,
        }
    }

    async fn read(&self, offset: u64, length: u64) -> Option<(Bytes, Reservation)> {
        let bytes = usize::try_from(length).ok();
        let mut memory = Scope::current().reservation();
        memory
            .try_grow(bytes.filter(|_| length <= CHUNK_BYTES_MAX)?)
            .ok()?;
        let bytes = self.file.read_range(offset..offset + length).await.ok()?;
        Some((bytes, memory))
    }
}
