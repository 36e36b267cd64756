//! Looks for an event without the query engine, which needs a running node.

use arrow::array::AsArray as _;
use arrow::datatypes::DataType;
use parquet::DecodeResult;
use parquet::arrow::ProjectionMask;
use parquet::arrow::push_decoder::ParquetPushDecoderBuilder;
use watershed_schema::Column;
use watershed_supervision::boxed;

use crate::{FileFilter, FileToRead, Lake, LakeError, Pinned, schema};

impl Lake {
    /// Whether a tenant has a log event of this name with the outcome `success`, or a file that
    /// may have one cannot be read.
    ///
    /// # Errors
    /// When the catalog or a manifest cannot be read.
    #[boxed]
    pub async fn may_have_success(&self, tenant: &str, name: &str) -> Result<bool, LakeError> {
        let filter = FileFilter {
            tenant: Some(tenant.to_owned()),
            event_types: vec!["log".to_owned()],
            ..FileFilter::default()
        };
        let wanted = [
            (Column::Ns, tenant),
            (Column::EventName, name),
            (Column::Outcome, "success"),
        ];
        for table in self.tables().await? {
            let pinned = table.pin().await?;
            for file in pinned.files(&filter).await? {
                if !file.statistics.is_all_null(Column::Outcome)
                    && !matches!(pinned.may_have_row(&file, &wanted).await, Ok(false))
                {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

impl Pinned {
    /// A column that is not found in the file may have any value.
    async fn may_have_row(
        &self,
        file: &FileToRead,
        wanted: &[(Column, &str)],
    ) -> Result<bool, LakeError> {
        let footer = self.footer(&file.path, file.size).await?;
        let columns = footer.file_metadata().schema_descr_ptr();
        let value_of = |(root, field): (usize, &parquet::schema::types::TypePtr)| {
            let info = field.get_basic_info();
            let is_it = |column: Column| match info.has_id() {
                true => info.id() == schema::id(column),
                false => info.name() == column.name(),
            };
            let (_, value) = wanted.iter().find(|(column, _)| is_it(*column))?;
            Some((root, *value))
        };
        let fields = columns.root_schema().get_fields().iter().enumerate();
        let (roots, values): (Vec<_>, Vec<_>) = fields.filter_map(value_of).unzip();
        let mut decoder = ParquetPushDecoderBuilder::try_new_decoder(footer)?
            .with_projection(ProjectionMask::roots(&columns, roots))
            .build()?;
        let reader = self.reader(&file.path, file.size)?;
        loop {
            match decoder.try_decode()? {
                DecodeResult::NeedsData(ranges) => {
                    for range in ranges {
                        decoder.push_range(range.clone(), reader.read_range(range).await?)?;
                    }
                }
                DecodeResult::Data(batch) => {
                    let mut matches = vec![true; batch.num_rows()];
                    for (column, value) in batch.columns().iter().zip(&values) {
                        let texts = arrow::compute::cast(column, &DataType::Utf8)?;
                        for (is_match, text) in matches.iter_mut().zip(texts.as_string::<i32>()) {
                            *is_match &= text == Some(value);
                        }
                    }
                    if matches.contains(&true) {
                        return Ok(true);
                    }
                }
                DecodeResult::Finished => return Ok(false),
            }
        }
    }
}
