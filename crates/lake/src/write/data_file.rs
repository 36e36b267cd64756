//! The manifest entry of a Parquet file, built from its footer. iceberg-rust has this conversion
//! only inside its own writer, which takes whole rows.

use std::collections::HashMap;

use iceberg::spec::{
    DataContentType, DataFile, DataFileBuilder, DataFileFormat, PartitionSpec, Struct,
    TableMetadata,
};
use iceberg::{Error, ErrorKind};
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};

use crate::LakeError;
use crate::statistics::footer::Metrics;
use crate::statistics::positions::Positions;
use crate::statistics::{SORT_ORDER_ID, has_several_shards};

/// A complete Parquet file.
pub(crate) struct ParquetFile {
    pub(crate) path: String,
    pub(crate) bytes: u64,
    pub(crate) footer: ParquetMetaData,
    /// NaN counts by field id; the footer does not have them.
    pub(crate) nans: HashMap<i32, u64>,
    pub(crate) positions: Positions,
}

impl ParquetFile {
    pub(crate) fn into_data_file(
        mut self,
        table: &TableMetadata,
        spec: &PartitionSpec,
        partition: Struct,
    ) -> Result<DataFile, LakeError> {
        let metrics = Metrics::of(&self.footer, table)?;
        if has_several_shards(&metrics.lower, &metrics.upper) {
            self.nans.extend(self.positions.into_counts());
        }
        let groups = self.footer.row_groups().iter();
        DataFileBuilder::default()
            .content(DataContentType::Data)
            .file_path(self.path)
            .file_format(DataFileFormat::Parquet)
            .partition(partition)
            .partition_spec_id(spec.spec_id())
            .record_count(self.footer.file_metadata().num_rows().unsigned_abs())
            .file_size_in_bytes(self.bytes)
            .column_sizes(metrics.sizes)
            .value_counts(metrics.values)
            .null_value_counts(metrics.nulls)
            .nan_value_counts(self.nans)
            .lower_bounds(metrics.lower)
            .upper_bounds(metrics.upper)
            .split_offsets(groups.map(RowGroupMetaData::file_offset).collect())
            .sort_order_id(SORT_ORDER_ID)
            .build()
            .map_err(|error| Error::new(ErrorKind::Unexpected, error.to_string()).into())
    }
}
