//! Input that real senders produce is stored, with the same meaning for every sender.

#![allow(clippy::unwrap_used, reason = "tests")]

mod changes;
mod columns;
mod json_mapping;
mod json_sources;
mod sizes;

use support::Texts;

use crate::support::otlp;
use crate::support::rows as support;

fn spans(spans: &str) -> String {
    format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{spans}]}}]}}]}}"#)
}

fn logs(records: &str) -> String {
    format!(
        r#"{{"resourceLogs":[{{"scopeLogs":[{{"scope":{{"name":"shop.cart"}},"logRecords":[{records}]}}]}}]}}"#
    )
}

fn metrics(metrics: &str) -> String {
    format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{metrics}]}}]}}]}}"#)
}

/// The values of space-separated columns, with `-` for null.
fn show(row: &Texts, columns: &str) -> String {
    let value = |name| {
        assert!(
            watershed_schema::Column::from_name(name).is_some(),
            "{name}"
        );
        row.get(name).map_or("-", String::as_str)
    };
    columns.split(' ').map(value).collect::<Vec<_>>().join(" ")
}

/// The error, or the rejects and warnings, of a request.
fn response(path: &str, request: &str) -> String {
    match support::send(path, request) {
        Ok(done) => done.rejects.summary() + &done.warnings.messages().collect::<String>(),
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:.2000}");
}
