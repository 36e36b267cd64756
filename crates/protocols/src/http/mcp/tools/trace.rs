//! The tool `trace`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{Outcome, Tool, rounded, without};
use crate::http::mcp::arguments::{self, Page};
use crate::http::mcp::call::Call;
use crate::http::mcp::line::Line;
use crate::http::mcp::report::Report;
use crate::http::mcp::rows::internal;

const COLUMNS: &str = "event_name service_name http_status db_statement log_level log_message error_type error_message db_row_id";

/// Shows one trace as a tree: a summary, then its spans, logs and database changes, parents before children.
/// own_ms is a span's time without its children, and critical_ms its share of the path that the request waited for.
#[derive(Deserialize, JsonSchema)]
pub(super) struct Trace {
    /// The trace_id of an event.
    trace_id: String,
    /// Columns instead of the usual ones, such as attributes or span_id; ["*"] for all.
    #[serde(default)]
    columns: Vec<String>,
    /// Leaves out rows that are shorter, unless they failed.
    #[serde(default)]
    min_duration_ms: f64,
    #[serde(flatten)]
    page: Page<100>,
}

/// The fields of a row that decide whether it is shown.
#[derive(Deserialize)]
struct Extent {
    start_ms: f64,
    end_ms: f64,
    #[serde(default)]
    failed: bool,
}

impl Tool for Trace {
    async fn run(self, call: &Call) -> Outcome {
        let (page, columns) = (
            self.page.get()?,
            arguments::columns(&self.columns, COLUMNS)?,
        );
        let tree = (call
            .service
            .trace_tree(&call.caller, &self.trace_id, &columns))
        .await?;
        let link = call.link("trace", &[("id", &self.trace_id)]);
        let work = move || report(&tree, link, page, self.min_duration_ms).map_err(internal);
        watershed_memory::request::compute(work)
    }
}

/// A tree can have 500 000 rows, so only those that are shown become values.
fn report(
    tree: &[u8],
    link: String,
    page: (usize, usize),
    min_duration_ms: f64,
) -> serde_json::Result<Report> {
    let mut summary: BTreeMap<&str, &RawValue> = serde_json::from_slice(tree)?;
    let rows = summary.remove("rows").map_or("[]", RawValue::get);
    let (mut report, mut rows) = (
        Report::new(link),
        serde_json::from_str::<Vec<&RawValue>>(rows)?,
    );
    if rows.is_empty() {
        report.note("No event has this trace_id. To find traces, call search with trace_id:*");
        return Ok(report);
    }
    report.summary(Line::of(&without(
        serde_json::to_value(summary)?,
        &["root"],
    )));
    rows.retain(|row| {
        let is_short = |row: Extent| !row.failed && row.end_ms - row.start_ms < min_duration_ms;
        !serde_json::from_str(row.get()).is_ok_and(is_short)
    });
    report.list(rows, page, |row| line(row.get()));
    Ok(report)
}

fn line(json: &str) -> Line {
    let mut row: Value = serde_json::from_str(json).unwrap_or_default();
    let length = |start: &Value, end: &Value| Some(end.as_f64()? - start.as_f64()?);
    let parts = row["critical"].as_array().into_iter().flatten();
    let critical_ms: f64 = parts.filter_map(|part| length(&part[0], &part[1])).sum();
    let duration_ms = length(&row["start_ms"], &row["end_ms"]).unwrap_or_default();
    for (name, ms) in [("critical_ms", critical_ms), ("duration_ms", duration_ms)] {
        row[name] = json!((ms > 0.0).then(|| rounded(ms)));
    }
    if let Value::Object(event) = row["event"].take() {
        event
            .into_iter()
            .for_each(|(name, value)| row[name] = value);
    }
    Line::of(&without(row, &["critical", "end_ms"]))
}
