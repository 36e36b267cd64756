//! `POST /v1/sql`. Closing the connection cancels the query.
//!
//! The start of a result is held back briefly, so that most errors get a status and a message. A
//! later error aborts the body, so that a partial result is never taken for a whole one.

mod write;

use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tokio::time::{Instant, timeout_at};
use watershed_service::{Caller, Encoder, ParquetWriter, Refusal, Service, Statement};

use super::openapi::{Draft, Part, Route, post, tagged};
use super::typed::{self, ApiError, JsonBody, Typed};
use super::{Authenticated, Context, answer};
use crate::endpoint::SCAN;
use crate::sql::{self, ArrowStream};
use crate::{Csv, headers};
use write::JsonArray;
pub(super) use write::{Format, JsonLines};

/// The response starts when this much of the result is ready, or this long after its first row.
const HELD_BYTES: usize = 256 << 10;
const HELD_TIME: Duration = Duration::from_millis(200);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SqlRequest<'a> {
    /// One statement that reads the table `events`.
    sql: String,
    /// Values for `$1`, `$2`, …
    #[serde(default, borrow)]
    #[schemars(length(max = sql::PARAMS_MAX), extend("items" = { "type": ["string", "number", "boolean", "null"] }))]
    params: Vec<&'a RawValue>,
    /// `json` by default.
    #[serde(default)]
    format: Format,
    /// The time limit; by default that of the node.
    #[serde(default)]
    deadline_ms: u32,
    /// Read without a quorum; recent events may be missing.
    #[serde(default)]
    allow_stale: bool,
}

/// The rows of a query, in the format of the request.
pub(super) type Rows = Typed<Format>;

impl Part for Format {
    fn describe(draft: &mut Draft<'_>) {
        let row = json!({ "type": "object", "additionalProperties": true });
        draft.response(answer::JSON, json!({ "type": "array", "items": row }));
        draft.response(answer::NDJSON, row);
        draft.text(Self::Csv.content_type());
        for format in [Self::Arrow, Self::Parquet] {
            let bytes = json!({ "type": "string", "format": "binary" });
            draft.response(format.content_type(), bytes);
        }
        draft.header(headers::STALE, "`true` for SQL with `allow_stale`.");
    }
}

pub(super) fn routes() -> Vec<Route> {
    let route = post("/v1/sql", SCAN, run)
        .named("runSql", "Run a SQL query")
        .about("The result is streamed, and closing the connection cancels the query. An error after the first rows aborts the response, so a complete one has all rows (`docs/reference/sql.md`).")
        .example_body(r#"{"sql": "SELECT service_name, count(*) AS n FROM events WHERE outcome = $1 GROUP BY 1", "params": ["error"]}"#);
    tagged("Query", [route])
}

async fn run(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<SqlRequest<'static>>,
) -> Result<Rows, ApiError> {
    let request: SqlRequest<'_> = typed::parse(&body.0)?;
    let statement = Statement {
        allow_stale: request.allow_stale,
        sql: request.sql,
        params: sql::params(request.params.into_iter().map(RawValue::get))?,
        deadline: sql::deadline(request.deadline_ms),
    };
    let mut response = respond(&service, &caller, statement, request.format).await?;
    if request.allow_stale {
        response
            .0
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
) -> Result<Rows, Refusal> {
    let encoder: Box<dyn Encoder> = match format {
        Format::Json => Box::<JsonArray>::default(),
        Format::Ndjson => Box::new(JsonLines),
        Format::Csv => Box::new(Csv::Exact),
        Format::CsvSpreadsheet => Box::new(Csv::Spreadsheet),
        Format::Parquet => Box::<ParquetWriter>::default(),
        Format::Arrow => Box::<ArrowStream>::default(),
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
    let response = answer::respond(StatusCode::OK, format.content_type(), body);
    Ok(Typed::new(response))
}
