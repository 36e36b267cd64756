//! The largest durations that the footer of a file records.

use std::ops::Range;

use datafusion::error::{DataFusionError, Result};
use datafusion::parquet::file::metadata::ParquetMetaData;
use datafusion::parquet::file::page_index::column_index::ColumnIndexMetaData;
use datafusion::parquet::file::statistics::Statistics;
use watershed_lake::{FileToRead, Pinned};
use watershed_schema::{Column, TenantId};
use watershed_supervision::boxed;

use super::tenant_rows;

/// The largest `duration_ms` of each page that has bounds, and no row of another tenant.
#[boxed]
pub async fn of_pages(pinned: &Pinned, file: &FileToRead, tenant: &TenantId) -> Result<Vec<f64>> {
    let footer = pinned.scan_footer(&file.path, file.size).await;
    let footer = footer.map_err(|error| DataFusionError::External(Box::new(error)))?;
    let mut leaves = footer.file_metadata().schema_descr().columns().iter();
    let Some(leaf) = leaves.position(|leaf| leaf.name() == Column::DurationMs.name()) else {
        return Ok(Vec::new());
    };
    let own = match file.owner.as_deref() == Some(tenant.as_str()) {
        true => None,
        false => Some(tenant_rows::find(pinned, file, tenant).await?),
    };
    let mut largest = Vec::new();
    for group in 0..footer.num_row_groups() {
        for (rows, max) in pages(&footer, group, leaf).unwrap_or_default() {
            let covers = |range: &Range<usize>| range.start <= rows.start && rows.end <= range.end;
            if own.as_ref().is_none_or(|own| own[group].iter().any(covers)) {
                largest.push(max);
            }
        }
    }
    Ok(largest)
}

/// Without a page index, the row group is one page.
fn pages(footer: &ParquetMetaData, group: usize, leaf: usize) -> Option<Vec<(Range<usize>, f64)>> {
    let rows = usize::try_from(footer.row_group(group).num_rows()).ok()?;
    let index = footer
        .column_index()
        .and_then(|all| all.get(group)?.get(leaf));
    if let Some(ColumnIndexMetaData::DOUBLE(bounds)) = index
        && let Some(starts) = tenant_rows::page_starts(footer, group, leaf, rows)
    {
        let pages = starts.windows(2).zip(bounds.max_values_iter());
        return Some(
            pages
                .filter_map(|(ends, max)| Some((ends[0]..ends[1], *max?)))
                .collect(),
        );
    }
    match footer.row_group(group).column(leaf).statistics()? {
        Statistics::Double(bounds) => Some(vec![(0..rows, *bounds.max_opt()?)]),
        _ => None,
    }
}
