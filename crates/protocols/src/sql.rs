//! The parts of an SQL request and its response that HTTP and gRPC share.

use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use serde_json::Value;
use watershed_service::{Encoder, Param, Refusal};

/// The limit of a statement together with its parameters.
pub(crate) const REQUEST_BYTES_MAX: usize = 1 << 20;
pub(crate) const PARAMS_MAX: usize = 65_535;

/// The deadline of a request; 0 is the server's default.
pub(crate) fn deadline(ms: u32) -> Option<Duration> {
    (ms > 0).then(|| Duration::from_millis(ms.into()))
}

/// Parses parameters, each a JSON value.
pub(crate) fn params<'a>(
    values: impl ExactSizeIterator<Item = &'a str>,
) -> Result<Vec<Param>, Refusal> {
    if values.len() > PARAMS_MAX {
        return Err(Refusal::Invalid(format!(
            "params: {} values, limit {PARAMS_MAX}",
            values.len()
        )));
    }
    let params = values.enumerate().map(|(index, json)| {
        param(json).ok_or_else(|| Refusal::Invalid(format!("params[{index}]: expected a JSON string, a number, true, false or null, found {json:.40}")))
    });
    params.collect()
}

fn param(json: &str) -> Option<Param> {
    if json.trim_start().starts_with(['[', '{']) {
        return None;
    }
    match serde_json::from_str(json).ok()? {
        Value::Null => Some(Param::Null),
        Value::Bool(value) => Some(Param::Bool(value)),
        Value::String(text) => Some(Param::Text(text)),
        number => number
            .as_i64()
            .map(Param::Int)
            .or_else(|| number.as_f64().map(Param::Float)),
    }
}

/// The Arrow IPC streaming format.
#[derive(Default)]
pub(crate) struct ArrowStream(Option<StreamWriter<Vec<u8>>>);

impl ArrowStream {
    fn writer(&mut self) -> &mut StreamWriter<Vec<u8>> {
        self.0.as_mut().expect("invariant: `begin` is called first")
    }
}

impl Encoder for ArrowStream {
    fn is_typed(&self) -> bool {
        true
    }

    fn begin(&mut self, schema: &Schema) -> Result<Vec<u8>, ArrowError> {
        self.0 = Some(StreamWriter::try_new(Vec::new(), schema)?);
        Ok(std::mem::take(self.writer().get_mut()))
    }

    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        self.writer().write(batch)?;
        Ok(std::mem::take(self.writer().get_mut()))
    }

    fn end(&mut self) -> Result<Vec<u8>, ArrowError> {
        self.writer().finish()?;
        Ok(std::mem::take(self.writer().get_mut()))
    }
}
