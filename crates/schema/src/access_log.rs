//! The rows of access logs, whose HTTP columns are read from the line (`docs/reference/logs.md`).
//!
//! No other log record of OTLP has a `status_code`. It marks these rows, and as for a span it keeps
//! `is_error` from following `http_status`, so that a failed request is one error.

use crate::Column;

/// SQL that is true for these rows.
pub const CONDITION: &str =
    "status_code IS NOT NULL AND event_type = 'log' AND event_source = 'otel'";

/// The columns that such a row has from its line.
pub const COLUMNS: [Column; 12] = [
    Column::StatusCode,
    Column::DurationMs,
    Column::HttpMethod,
    Column::HttpHost,
    Column::HttpPath,
    Column::HttpQuery,
    Column::HttpStatus,
    Column::HttpProtocol,
    Column::HttpRequestSize,
    Column::HttpResponseSize,
    Column::HttpReferrer,
    Column::HttpUserAgent,
];
