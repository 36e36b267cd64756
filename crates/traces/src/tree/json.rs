//! A tree as JSON, each row with the requested columns of its event.

use arrow::error::ArrowError;
use arrow::json::LineDelimitedWriter;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;

use super::{Row, Summary, Tree};
use crate::{Error, Event, Table};

/// The events of a trace as a tree, and its figures.
#[derive(Serialize, JsonSchema)]
pub struct TraceTree<'a> {
    #[serde(flatten)]
    summary: &'a Summary,
    /// Parents before their children, siblings by start.
    rows: Vec<Line<'a>>,
}

/// An event in the tree. Times count from the start of the trace.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "TreeRow")]
struct Line<'a> {
    #[serde(flatten)]
    row: &'a Row,
    /// The requested columns; null values are left out.
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    event: &'a RawValue,
}

/// The tree of a result of [`sql`](super::sql), whose first `columns` columns were requested.
///
/// # Errors
/// [`Error::Result`] when a column has no JSON form.
pub fn to_json(table: &Table, columns: usize) -> Result<Vec<u8>, Error> {
    let failed = |error: serde_json::Error| ArrowError::JsonError(error.to_string());
    let requested: Vec<_> = (0..columns).collect();
    let mut writer = LineDelimitedWriter::new(Vec::new());
    for batch in table.batches() {
        writer.write(&batch.project(&requested)?)?;
    }
    writer.finish()?;
    let lines = writer.into_inner();
    let events = serde_json::Deserializer::from_slice(&lines).into_iter();
    let events: Vec<&RawValue> = events.collect::<Result<_, _>>().map_err(failed)?;
    let tree = Tree::of(&Event::all(table));
    let rows = tree.rows.iter().map(|row| Line {
        row,
        event: events[row.index],
    });
    let response = TraceTree {
        summary: &tree.summary,
        rows: rows.collect(),
    };
    Ok(serde_json::to_vec(&response).map_err(failed)?)
}
