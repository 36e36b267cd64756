//! The first rows of a statement. Once the report is full, the query is cancelled.

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use futures::{StreamExt as _, TryStreamExt as _};
use serde_json::Value;
use watershed_service::{Encoder, Population, Refusal, Statement};

use super::call::Call;
use super::line::{Line, TEXT_BYTES_DEFAULT};
use super::report::Report;
use crate::http::sql::JsonLines;

/// Writes the cursor, a tab and the line of each row, on the query threads.
#[derive(Clone, Copy)]
pub(super) struct Rows {
    pub(super) limit: usize,
    pub(super) text_bytes: usize,
    /// Whether the last column is a cursor, which is not shown.
    pub(super) has_cursor: bool,
}

impl Encoder for Rows {
    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let mut batch = batch.slice(0, batch.num_rows().min(self.limit));
        self.limit -= batch.num_rows();
        let cursors = (self.has_cursor).then(|| batch.remove_column(batch.num_columns() - 1));
        let cursors = cursors.map(|cursors| arrow::compute::cast(&cursors, &DataType::Utf8));
        let cursors = cursors.transpose()?;
        let (json, mut out) = (JsonLines.rows(&batch)?, Vec::new());
        for (row, json) in String::from_utf8_lossy(&json).lines().enumerate() {
            let cursor = cursors
                .as_ref()
                .map_or("", |all| all.as_string::<i32>().value(row));
            let line = Line::of_json(json, self.text_bytes);
            out.extend([cursor, "\t", line.as_str(), "\n"].concat().into_bytes());
        }
        Ok(out)
    }
}

pub(super) fn statement(sql: String) -> Statement {
    Statement {
        sql,
        ..Statement::default()
    }
}

impl Rows {
    pub(super) fn up_to(limit: usize) -> Self {
        Self {
            limit,
            text_bytes: TEXT_BYTES_DEFAULT,
            has_cursor: false,
        }
    }

    /// Adds the rows to a report. If there are more, returns the cursor of the last one added.
    pub(super) async fn fill(
        self,
        report: &mut Report,
        call: &Call,
        statement: Statement,
    ) -> Result<Option<String>, Refusal> {
        let encoder = Box::new(Self {
            limit: self.limit + 1,
            ..self
        });
        let mut pieces = (call
            .service
            .execute_encoded(&call.caller, statement, encoder))
        .await?;
        let mut last = String::new();
        while let Some(piece) = pieces.next().await {
            if let Err(Refusal::Incomplete(reason)) = piece {
                report.summary(Line::of(&serde_json::json!({ "_incomplete": reason })));
                report.note("Cut by the deadline. The last line says how to continue.");
                break;
            }
            for row in String::from_utf8_lossy(&piece?).lines() {
                let (cursor, line) = row.split_once('\t').unwrap_or_default();
                if report.rows() == self.limit || !report.push(Line::restore(line)) {
                    return Ok(Some(last));
                }
                cursor.clone_into(&mut last);
            }
        }
        Ok(None)
    }
}

/// All rows of a statement that limits its result.
pub(super) async fn select(call: &Call, sql: String) -> Result<Vec<Value>, Refusal> {
    let encoder = Box::new(Rows::up_to(usize::MAX));
    let pieces = call
        .service
        .execute_encoded(&call.caller, statement(sql), encoder);
    let json = pieces.await?.map_ok(Vec::from).try_concat().await?;
    let rows = serde_json::Deserializer::from_slice(&json).into_iter();
    rows.collect::<Result<_, _>>().map_err(internal)
}

/// Adds the note that tells whether an empty result is a zero, or comes from missing data.
pub(super) async fn explain_empty(report: &mut Report, call: &Call, population: Population) {
    let newest = select(call, population.newest_sql());
    if let Ok(Ok(rows)) = tokio::time::timeout(Population::DEADLINE, newest).await {
        let newest_us = rows.first().and_then(|row| row["us"].as_i64());
        report.note(format!("Note: {}", population.explain(newest_us)));
    }
}

/// Adds the note that names the term which no event of the search `within` matches.
pub(super) async fn explain_search(
    report: &mut Report,
    call: &Call,
    times: &super::arguments::Times,
    within: &str,
    search: &str,
) {
    let within = watershed_service::Selection {
        search: within.to_owned(),
        from_us: times.from_ms * 1_000,
        to_us: times.to_ms * 1_000 + 999,
    };
    let found = (call.service).unmatched(&call.caller, &within, search, Population::DEADLINE);
    if let Some(note) = found.await.ok().and_then(|found| found.note()) {
        report.note(format!("Note: {note}"));
    }
}

pub(super) fn internal(error: impl std::fmt::Display) -> Refusal {
    Refusal::Internal(format!("result: {error}"))
}
