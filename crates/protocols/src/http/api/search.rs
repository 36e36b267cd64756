//! `GET /v1/search`: a page of the events that match a search, newest first, and why there are none.

use axum::extract::State;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_schema::Search;
use watershed_service::{Refusal, Statement, TimeRange, Unmatched};

use crate::endpoint::{LOOKUP, SCAN};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, tagged};
use crate::http::typed::{ApiError, InQuery};
use crate::http::{Authenticated, Context, sql};

pub(super) fn routes() -> Vec<Route> {
    let route = get("/v1/search", LOOKUP, search)
        .named("searchEvents", "Search events")
        .about(
            "A page of the matching events, the newest first. Without a range, it covers all time.",
        )
        .example_query(
            "q=level:error&since=1h&columns=timestamp,service_name,log_message&limit=20",
        );
    let unmatched = get("/v1/search/unmatched", SCAN, unmatched)
        .named("explainEmptySearch", "Tell why a search finds nothing")
        .about("The default range is the last hour. After three seconds, it returns what it knows.")
        .example_query("q=service:chekout&within=is_log:true&since=1h");
    tagged("Query", [route, unmatched])
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Question {
    /// The search that finds nothing.
    q: String,
    /// A search for the events that it was applied to; all by default.
    within: String,
    since: String,
    from: String,
    to: String,
    timezone: String,
}

async fn unmatched(
    State(Context { service, .. }): State<Context>,
    InQuery(asked): InQuery<Question>,
    caller: Authenticated,
) -> Result<Json<Unmatched>, ApiError> {
    let range = TimeRange::of(&asked.since, &asked.from, &asked.to, &asked.timezone)?;
    let within = range.selection(asked.within)?;
    // This request asks for nothing else, so only the deadline of queries limits it.
    let found = service.unmatched(&caller, &within, &asked.q, std::time::Duration::MAX);
    Ok(Json(found.await?))
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Options {
    /// A search, such as `service_name:cart level:>=warn "timed out"` (`docs/reference/search.md`).
    q: String,
    since: String,
    from: String,
    to: String,
    timezone: String,
    /// Stored or computed columns, separated by commas; all stored ones by default. `_cursor` is added.
    columns: Option<String>,
    /// The most rows; 100 by default. A page with fewer is the last.
    #[schemars(range(min = 1, max = 10_000))]
    limit: Option<u32>,
    /// For the next page: the `_cursor` of the last row.
    after: Option<String>,
    /// `json` by default.
    format: sql::Format,
}

async fn search(
    State(context): State<Context>,
    InQuery(options): InQuery<Options>,
    caller: Authenticated,
) -> Result<sql::Rows, ApiError> {
    let range = TimeRange::of(
        &options.since,
        &options.from,
        &options.to,
        &options.timezone,
    )?;
    let columns = options.columns.iter().flat_map(|names| names.split(','));
    let search = Search {
        text: options.q,
        from: range.from,
        to: range.to,
        columns: columns.map(str::to_owned).collect(),
        limit: options.limit,
        after: options.after,
    };
    let statement = Statement {
        sql: search.to_sql().map_err(Refusal::Invalid)?,
        ..Statement::default()
    };
    Ok(sql::respond(&context.service, &caller, statement, options.format).await?)
}
