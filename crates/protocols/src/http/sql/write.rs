//! The text formats of SQL results.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_service::Encoder;

use crate::Csv;
use crate::http::answer;

type Encoded = Result<Vec<u8>, ArrowError>;

/// The encoding of rows.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ResultFormat")]
pub(in crate::http) enum Format {
    /// An array of objects; NULL values are left out.
    #[default]
    Json,
    /// One object per line.
    Ndjson,
    /// CSV with a header line.
    Csv,
    /// CSV in which a spreadsheet takes no text for a formula.
    CsvSpreadsheet,
    /// The Arrow IPC streaming format.
    Arrow,
    /// A Parquet file.
    Parquet,
}

impl Format {
    pub(super) fn content_type(self) -> &'static str {
        match self {
            Self::Json => answer::JSON,
            Self::Ndjson => answer::NDJSON,
            Self::Csv | Self::CsvSpreadsheet => "text/csv; charset=utf-8",
            Self::Arrow => "application/vnd.apache.arrow.stream",
            Self::Parquet => "application/vnd.apache.parquet",
        }
    }
}

pub(in crate::http) struct JsonLines;

impl Encoder for JsonLines {
    fn rows(&mut self, batch: &RecordBatch) -> Encoded {
        let mut writer = arrow::json::LineDelimitedWriter::new(Vec::new());
        writer.write(batch)?;
        writer.finish()?;
        Ok(writer.into_inner())
    }
}

#[derive(Default)]
pub(super) struct JsonArray {
    has_rows: bool,
}

impl Encoder for JsonArray {
    fn rows(&mut self, batch: &RecordBatch) -> Encoded {
        let lines = JsonLines.rows(batch)?;
        let mut text = Vec::with_capacity(lines.len() + batch.num_rows());
        for line in lines
            .split(|byte| *byte == b'\n')
            .filter(|line| !line.is_empty())
        {
            text.extend_from_slice(if self.has_rows { b",\n" } else { b"[\n" });
            text.extend_from_slice(line);
            self.has_rows = true;
        }
        Ok(text)
    }

    fn end(&mut self) -> Encoded {
        Ok(if self.has_rows { b"\n]\n" } else { b"[]\n" }.to_vec())
    }
}

impl Encoder for Csv {
    fn begin(&mut self, schema: &Schema) -> Encoded {
        self.write(&RecordBatch::new_empty(schema.clone().into()), true)
    }

    fn rows(&mut self, batch: &RecordBatch) -> Encoded {
        self.write(batch, false)
    }
}
