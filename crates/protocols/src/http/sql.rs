//! `POST /v1/sql`. Closing the connection cancels the query.
//!
//! The start of a result is held back briefly, so that most errors get a status and a message. A
//! later error aborts the body, so that a partial result is never taken for a whole one.

mod write;

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::time::{Instant, timeout_at};
use watershed_service::{Caller, Encoder, ParquetWriter, Refusal, Service, Statement};

use super::{Authenticated, Context, answer};
use crate::Csv;
use crate::sql::{self, ArrowStream};
use crate::{headers, inbound};
use write::JsonArray;
pub(super) use write::{Format, JsonLines};

/// The response starts when this much of the result is ready, or this long after its first row.
const HELD_BYTES: usize = 256 << 10;
const HELD_TIME: Duration = Duration::from_millis(200);
const CSV: &str = "text/csv; charset=utf-8";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SqlRequest<'a> {
    /// One statement that reads the table `events`.
    sql: String,
    /// Values for `$1`, `$2`, …
    #[serde(default, borrow)]
    params: Vec<&'a RawValue>,
    #[serde(default)]
    format: Format,
    /// 0 = the server's default.
    #[serde(default)]
    deadline_ms: u32,
    /// Read without a quorum; recent events may be missing.
    #[serde(default)]
    allow_stale: bool,
}

pub(super) fn routes() -> Router<Context> {
    Router::new().route("/v1/sql", post(handle))
}

async fn handle(
    State(context): State<Context>,
    caller: Authenticated,
    request: Request,
) -> Response {
    run(&context.service, &caller, request)
        .await
        .unwrap_or_else(|refusal| answer::refusal_json(&refusal))
}

async fn run(service: &Service, caller: &Caller, request: Request) -> Result<Response, Refusal> {
    let (parts, body) = request.into_parts();
    let body = inbound::plain(&parts, body, sql::REQUEST_BYTES_MAX).await?;
    let request: SqlRequest<'_> = serde_json::from_slice(&body)
        .map_err(|error| Refusal::Invalid(format!("body: {error}")))?;
    let statement = Statement {
        allow_stale: request.allow_stale,
        sql: request.sql,
        params: sql::params(request.params.into_iter().map(RawValue::get))?,
        deadline: sql::deadline(request.deadline_ms),
    };
    let mut response = respond(service, caller, statement, request.format).await?;
    if request.allow_stale {
        response
            .headers_mut()
            .insert(headers::STALE, http::HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// Runs a query and streams its rows as the body of a response.
pub(super) async fn respond(
    service: &Service,
    caller: &Caller,
    statement: Statement,
    format: Format,
) -> Result<Response, Refusal> {
    let (content_type, encoder): (_, Box<dyn Encoder>) = match format {
        Format::Json => (answer::JSON, Box::<JsonArray>::default()),
        Format::Ndjson => ("application/x-ndjson", Box::new(JsonLines)),
        Format::Csv => (CSV, Box::new(Csv::Exact)),
        Format::CsvSpreadsheet => (CSV, Box::new(Csv::Spreadsheet)),
        Format::Parquet => (
            "application/vnd.apache.parquet",
            Box::<ParquetWriter>::default(),
        ),
        Format::Arrow => (
            "application/vnd.apache.arrow.stream",
            Box::<ArrowStream>::default(),
        ),
    };
    let mut pieces = service
        .execute_encoded(caller, statement, encoder)
        .await?
        .fuse();
    let (mut held, mut held_bytes, end) = (Vec::new(), 0, Instant::now() + HELD_TIME);
    // Clients read JSON and CSV as a whole, and a slow search should end with its message.
    let is_incremental = matches!(format, Format::Ndjson | Format::Arrow);
    while held_bytes < HELD_BYTES {
        let next = if is_incremental {
            timeout_at(end, pieces.next()).await
        } else {
            Ok(pieces.next().await)
        };
        let Ok(Some(piece)) = next else { break };
        let piece = piece?;
        held_bytes += piece.len();
        held.push(Ok(piece));
    }
    let pieces = pieces.flat_map(move |piece| {
        let last_line = match (&piece, format) {
            (Err(Refusal::Incomplete(reason)), Format::Ndjson) => {
                Some(Ok(format!("{}\n", json!({"_error": reason})).into()))
            }
            _ => None,
        };
        stream::iter(last_line.into_iter().chain([piece]))
    });
    let rest = pieces.or_else(|error| async {
        tracing::warn!(%error, "a query failed after its first rows");
        // Lets the server send the status and the rows so far before it aborts.
        tokio::task::yield_now().await;
        Err(error)
    });
    let body = Body::from_stream(stream::iter(held).chain(rest));
    Ok(answer::respond(StatusCode::OK, content_type, body))
}
