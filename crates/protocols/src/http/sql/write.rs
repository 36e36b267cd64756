//! The text formats of SQL results.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use serde::Deserialize;
use watershed_service::Encoder;

type Encoded = Result<Vec<u8>, ArrowError>;

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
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

pub(super) struct JsonLines;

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

pub(super) enum Csv {
    Exact,
    Spreadsheet,
}

impl Csv {
    fn write(&self, batch: &RecordBatch, has_header: bool) -> Encoded {
        let mut writer = arrow::csv::WriterBuilder::new()
            .with_header(has_header)
            .build(Vec::new());
        match self {
            Self::Spreadsheet if batch.num_columns() > 0 => {
                writer.write(&without_formulas(batch)?)?;
            }
            _ => writer.write(batch)?,
        }
        Ok(writer.into_inner())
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

/// Neutralizes column names and texts. Numbers keep their sign.
fn without_formulas(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (field, values) in batch.schema_ref().fields().iter().zip(batch.columns()) {
        let values: ArrayRef = if is_text(field.data_type()) {
            let texts = arrow::compute::cast(values, &DataType::Utf8)?;
            let texts = texts.as_string::<i32>().iter();
            Arc::new(
                texts
                    .map(|text| text.map(neutralize))
                    .collect::<StringArray>(),
            )
        } else {
            Arc::clone(values)
        };
        fields.push(Field::new(
            neutralize(field.name()),
            values.data_type().clone(),
            true,
        ));
        columns.push(values);
    }
    RecordBatch::try_new(Schema::new(fields).into(), columns)
}

fn is_text(data_type: &DataType) -> bool {
    match data_type {
        DataType::Dictionary(_, values) => is_text(values),
        other => matches!(
            other,
            DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8
        ),
    }
}

/// Puts an apostrophe before a text that a spreadsheet would evaluate.
fn neutralize(text: &str) -> Cow<'_, str> {
    const FORMULA: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
    if text.starts_with(['\t', '\r', '\n']) || text.trim_start().starts_with(FORMULA) {
        format!("'{text}").into()
    } else {
        text.into()
    }
}
