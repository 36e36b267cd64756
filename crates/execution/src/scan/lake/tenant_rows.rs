//! Finds a tenant's rows in a file that several tenants share.
//!
//! Our row groups are sorted by tenant, so the page index decides all but the pages at the two ends.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::error::{DataFusionError, Result};
use datafusion::parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, RowSelection,
};
use datafusion::parquet::arrow::{ParquetRecordBatchStreamBuilder, ProjectionMask};
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::parquet::file::page_index::column_index::ColumnIndexMetaData;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use watershed_lake::{FileToRead, FoundRows, LakeError, Pinned, RowLookup};
use watershed_schema::{Column, TenantId};

use super::files::LakeFile;
use crate::runtime::check_cancelled;

/// The row groups of a file whose requests overlap.
const GROUPS_AT_ONCE: usize = 16;

/// Exactly the tenant's rows in a file. They are cached.
pub(super) async fn find(
    pinned: &Pinned,
    file: &FileToRead,
    tenant: &TenantId,
) -> Result<FoundRows> {
    let footer = pinned.scan_footer(&file.path, file.size).await;
    let footer = footer.map_err(external)?;
    let key = RowLookup {
        path: file.path.clone(),
        tenant: tenant.clone(),
    };
    let search = Search {
        pinned,
        file,
        footer: &footer,
        tenant: tenant.as_str(),
    };
    pinned.rows_of(key, Box::pin(search.in_file())).await
}

fn external(error: LakeError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

struct Search<'a> {
    pinned: &'a Pinned,
    file: &'a FileToRead,
    footer: &'a Arc<ParquetMetaData>,
    tenant: &'a str,
}

/// The rows of a row group that may be the tenant's.
#[derive(Default)]
struct Pages {
    certain: Vec<Range<usize>>,
    possible: Vec<Range<usize>>,
}

impl Search<'_> {
    async fn in_file(&self) -> Result<FoundRows> {
        let mut leaves = self.footer.file_metadata().schema_descr().columns().iter();
        let leaf = leaves.position(|leaf| leaf.path().parts() == [Column::Ns.name()]);
        let groups = self.footer.row_groups().iter().enumerate();
        let groups = Vec::from_iter(groups.map(|(index, group)| async move {
            match (leaf, usize::try_from(group.num_rows())) {
                (Some(leaf), Ok(rows @ 1..)) => self.in_group(index, leaf, rows).await,
                _ => Ok(Vec::new()),
            }
        }));
        let found: Vec<_> = stream::iter(groups)
            .buffered(GROUPS_AT_ONCE)
            .try_collect()
            .await?;
        Ok(found.into())
    }

    async fn in_group(&self, group: usize, leaf: usize, rows: usize) -> Result<Vec<Range<usize>>> {
        let Pages {
            certain: mut found,
            possible,
        } = self.pages(group, leaf, rows).unwrap_or_else(|| Pages {
            certain: Vec::new(),
            possible: Vec::from_iter(std::iter::once(0..rows)),
        });
        if possible.is_empty() {
            return Ok(found);
        }
        let bytes = LakeFile::open(self.pinned, self.file)?;
        let footer =
            ArrowReaderMetadata::try_new(Arc::clone(self.footer), ArrowReaderOptions::new())?;
        let column = ProjectionMask::leaves(footer.parquet_schema(), [leaf]);
        let selection = RowSelection::from_consecutive_ranges(possible.iter().cloned(), rows);
        let mut batches = ParquetRecordBatchStreamBuilder::new_with_metadata(bytes, footer)
            .with_row_groups(vec![group])
            .with_projection(column)
            .with_row_selection(selection)
            .build()?;
        let mut numbers = possible.into_iter().flatten();
        while let Some(batch) = batches.try_next().await? {
            check_cancelled()?;
            let tenants = cast(batch.column(0), &DataType::Utf8)?;
            for (tenant, row) in tenants.as_string::<i32>().iter().zip(&mut numbers) {
                if tenant == Some(self.tenant) {
                    add(&mut found, row..row + 1);
                }
            }
        }
        found.sort_unstable_by_key(|range| range.start);
        Ok(found)
    }

    /// `None` without a usable page index.
    fn pages(&self, group: usize, leaf: usize, rows: usize) -> Option<Pages> {
        let ColumnIndexMetaData::BYTE_ARRAY(bounds) =
            self.footer.column_index()?.get(group)?.get(leaf)?
        else {
            return None;
        };
        let starts = page_starts(self.footer, group, leaf, rows)?;
        if bounds.num_pages() + 1 != starts.len() as u64 {
            return None;
        }
        let chunk = self.footer.row_group(group).column(leaf);
        let is_required = chunk.column_descr().max_def_level() == 0;
        let (tenant, mut pages) = (self.tenant.as_bytes(), Pages::default());
        for (page, ends) in starts.windows(2).enumerate() {
            let (min, max) = bounds.min_value(page).zip(bounds.max_value(page))?;
            // Equal bounds prove the value even if the writer truncates long ones.
            if min == tenant && max == tenant && (is_required || bounds.null_count(page) == Some(0))
            {
                add(&mut pages.certain, ends[0]..ends[1]);
            } else if min <= tenant && tenant <= max {
                add(&mut pages.possible, ends[0]..ends[1]);
            }
        }
        Some(pages)
    }
}

/// The first row of each page of a column chunk, and then `rows`.
pub(super) fn page_starts(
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

pub(super) fn add(ranges: &mut Vec<Range<usize>>, rows: Range<usize>) {
    match ranges.last_mut() {
        Some(last) if last.end == rows.start => last.end = rows.end,
        _ => ranges.push(rows),
    }
}
