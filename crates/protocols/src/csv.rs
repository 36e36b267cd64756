//! Results as CSV, for the HTTP API and the command line.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, StringArray};
use arrow::datatypes::{DataType, FieldRef};
use arrow::error::ArrowError;
use arrow::json::writer::{EncoderOptions, make_encoder};

/// The kinds of CSV. Lists, maps and structs are JSON in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Csv {
    /// The values as they are.
    Exact,
    /// A spreadsheet takes no name or text for a formula. Numbers keep their sign.
    Spreadsheet,
}

impl Csv {
    /// The lines of a batch.
    ///
    /// # Errors
    /// For a value that has no text form.
    pub fn write(self, batch: &RecordBatch, has_header: bool) -> Result<Vec<u8>, ArrowError> {
        let mut writer = arrow::csv::WriterBuilder::new()
            .with_header(has_header)
            .build(Vec::new());
        if batch.num_columns() == 0 {
            writer.write(batch)?;
            return Ok(writer.into_inner());
        }
        let mut columns = Vec::new();
        for (field, values) in batch.schema_ref().fields().iter().zip(batch.columns()) {
            let values: ArrayRef = if field.data_type().is_nested() {
                Arc::new(as_json(field, values)?)
            } else if self == Self::Spreadsheet && is_text(field.data_type()) {
                let texts = arrow::compute::cast(values, &DataType::Utf8)?;
                let texts = texts.as_string::<i32>().iter();
                Arc::new(StringArray::from_iter(
                    texts.map(|text| text.map(neutralize)),
                ))
            } else {
                Arc::clone(values)
            };
            let name = match self {
                Self::Exact => field.name().into(),
                Self::Spreadsheet => neutralize(field.name()),
            };
            columns.push((name, values));
        }
        writer.write(&RecordBatch::try_from_iter(columns)?)?;
        Ok(writer.into_inner())
    }
}

fn as_json(field: &FieldRef, values: &ArrayRef) -> Result<StringArray, ArrowError> {
    let options = EncoderOptions::default();
    let mut encoder = make_encoder(field, values, &options)?;
    let text = |row| {
        let mut json = Vec::new();
        (!encoder.is_null(row)).then(|| {
            encoder.encode(row, &mut json);
            String::from_utf8_lossy(&json).into_owned()
        })
    };
    Ok((0..values.len()).map(text).collect())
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

#[cfg(test)]
mod tests {
    use arrow::array::ListArray;
    use arrow::datatypes::Int32Type;

    use super::*;

    #[test]
    fn lists_are_json() {
        let lists = [Some(vec![Some(1), None]), None, Some(Vec::new())];
        let lists: ArrayRef = Arc::new(ListArray::from_iter_primitive::<Int32Type, _, _>(lists));
        let batch = RecordBatch::try_from_iter([("a", Arc::clone(&lists)), ("b", lists)]).unwrap();
        let text = String::from_utf8(Csv::Exact.write(&batch, true).unwrap()).unwrap();
        assert_eq!(text, "a,b\n\"[1,null]\",\"[1,null]\"\n,\n[],[]\n");
    }
}
