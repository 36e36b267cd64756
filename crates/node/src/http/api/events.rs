//! All events of a trace or a session, streamed like the result of a SQL query.

use axum::extract::{Path, Query, State};
use axum::response::Response;
use http::{HeaderMap, Uri};
use serde::Deserialize;
use watershed_query::SqlQuery;
use watershed_schema::Column;

use super::ApiError;
use crate::http::{Context, sql};
use crate::refusal::Refusal;
use crate::tenant;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// Comma-separated; all columns by default.
    columns: Option<String>,
    format: sql::Format,
    order: Order,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Order {
    #[default]
    Time,
    /// Needs no memory for sorting, however many events there are.
    None,
}

pub(super) async fn trace(
    State(context): State<Context>,
    Path(id): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    // W3C ids are stored in lower case; other ids as they were sent.
    let ids = [literal(&id), literal(&id.to_ascii_lowercase())].join(", ");
    select(&context, &format!("trace_id IN ({ids})"), &uri, &headers).await
}

pub(super) async fn session(
    State(context): State<Context>,
    Path(id): Path<String>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    select(
        &context,
        &format!("session_id = {}", literal(&id)),
        &uri,
        &headers,
    )
    .await
}

async fn select(
    context: &Context,
    condition: &str,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<Response, ApiError> {
    let tenant = tenant::of(headers)?;
    let Query(options) =
        Query::<Options>::try_from_uri(uri).map_err(|error| Refusal::Invalid(error.body_text()))?;
    let columns = match &options.columns {
        Some(names) => projection(names)?,
        None => "*".to_owned(),
    };
    let order = match options.order {
        Order::Time => " ORDER BY timestamp, _shard, _seq",
        Order::None => "",
    };
    let statement = format!("SELECT {columns} FROM events WHERE {condition}{order}");
    let query = SqlQuery {
        tenant,
        sql: statement,
        params: Vec::new(),
        deadline: None,
    };
    Ok(sql::respond(&context.engine, query, options.format).await?)
}

fn projection(names: &str) -> Result<String, Refusal> {
    let mut columns = Vec::new();
    for name in names.split(',') {
        let column = Column::from_name(name).ok_or_else(|| {
            Refusal::Invalid(format!(
                "columns: {name:?} is not a column; GET /v1/fields lists them"
            ))
        })?;
        let quoted = format!("\"{}\"", column.name());
        if !columns.contains(&quoted) {
            columns.push(quoted);
        }
    }
    Ok(columns.join(", "))
}

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
