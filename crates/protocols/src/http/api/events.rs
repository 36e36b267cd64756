//! All events of a trace or a session, streamed like the result of a SQL query.

use axum::extract::State;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_schema::sql::literal;
use watershed_schema::{Column, Search};
use watershed_service::{Caller, Refusal, Statement};

use crate::endpoint::LOOKUP;
use crate::http::openapi::{Route, get, tagged};
use crate::http::typed::{ApiError, InPath, InQuery};
use crate::http::{Authenticated, Context, sql};

const ABOUT: &str = "They are streamed like the result of SQL. An unknown id has no rows.";
const EXAMPLE: &str = "columns=timestamp,event_name,duration_ms";

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/traces/{id}", LOOKUP, trace)
            .named("getTrace", "Get all events of a trace")
            .about(ABOUT)
            .example_query(EXAMPLE),
        get("/v1/sessions/{id}", LOOKUP, session)
            .named("getSession", "Get all events of a session")
            .about(ABOUT)
            .example_query(EXAMPLE),
    ];
    tagged("Query", routes)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct Trace {
    /// The `trace_id`.
    #[schemars(example = &"0af7651916cd43dd8448eb211c80319c")]
    pub(super) id: String,
}

#[derive(Deserialize, JsonSchema)]
struct Session {
    /// The `session_id`.
    #[schemars(example = &"s-42")]
    id: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// Names of columns, separated by commas; all by default.
    columns: Option<String>,
    /// `json` by default.
    format: sql::Format,
    /// `time` by default.
    order: Order,
}

/// The order of events.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventOrder")]
enum Order {
    #[default]
    Time,
    /// Needs no memory for sorting, however many events there are.
    None,
}

async fn trace(
    State(context): State<Context>,
    InPath(Trace { id }): InPath<Trace>,
    InQuery(options): InQuery<Options>,
    caller: Authenticated,
) -> Result<sql::Rows, ApiError> {
    // W3C ids are stored in lower case; other ids as they were sent.
    let ids = [literal(&id), literal(&id.to_ascii_lowercase())].join(", ");
    select(&context, &format!("trace_id IN ({ids})"), options, &caller).await
}

async fn session(
    State(context): State<Context>,
    InPath(Session { id }): InPath<Session>,
    InQuery(options): InQuery<Options>,
    caller: Authenticated,
) -> Result<sql::Rows, ApiError> {
    let condition = format!("session_id = {}", literal(&id));
    select(&context, &condition, options, &caller).await
}

async fn select(
    context: &Context,
    condition: &str,
    options: Options,
    caller: &Caller,
) -> Result<sql::Rows, ApiError> {
    let columns = match &options.columns {
        Some(names) => {
            let quoted = |column: Column| format!("\"{}\"", column.name());
            let columns: Vec<_> = projection(names)?.into_iter().map(quoted).collect();
            columns.join(", ")
        }
        None => "*".to_owned(),
    };
    let order = match options.order {
        Order::Time => format!(" ORDER BY {}", Search::order("ASC")),
        Order::None => String::new(),
    };
    let statement = Statement {
        sql: format!("SELECT {columns} FROM events WHERE {condition}{order}"),
        ..Statement::default()
    };
    Ok(sql::respond(&context.service, caller, statement, options.format).await?)
}

pub(super) fn projection(names: &str) -> Result<Vec<Column>, Refusal> {
    let mut columns = Vec::new();
    for name in names.split(',') {
        let column = Column::from_name(name).ok_or_else(|| {
            Refusal::Invalid(format!(
                "columns: {name:?} is not a column; GET /v1/fields lists them"
            ))
        })?;
        if !columns.contains(&column) {
            columns.push(column);
        }
    }
    Ok(columns)
}
