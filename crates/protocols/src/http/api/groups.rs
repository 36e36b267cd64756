//! `/v1/errors` and `/v1/logs/patterns`: exceptions and log messages in groups.

use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_service::{
    ErrorDetails, ErrorGroups, ErrorStatus, LogPatterns, Refusal, Selection, TimeRange,
};

use crate::endpoint::{EDIT, SUMMARY};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, InPath, InQuery, JsonBody};
use crate::http::{Authenticated, Context};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/errors", SUMMARY.environment_in("q"), errors)
            .named("listErrors", "List the groups of exceptions")
            .about("The default range is the last hour (`docs/reference/errors.md`).")
            .without(&["last", "sample"])
            .example_query("since=1d&persons=true"),
        get("/v1/errors/{fingerprint}", SUMMARY.environment_in("q"), error)
            .named("getError", "Get a group of exceptions with its newest events")
            .about("The default range is the last hour. A group without an event in the range is not found, unless `last` is set.")
            .without(&["status", "persons", "sample"])
            .example_query("since=1d"),
        post("/v1/errors/{fingerprint}/status", EDIT.audited("error.status_changed"), set_status)
            .named("setErrorStatus", "Resolve, ignore or reopen a group of exceptions")
            .example_body(r#"{"status": "resolved"}"#),
        post("/v1/errors/{fingerprint}/merge", EDIT.audited("error.merged"), merge)
            .named("mergeError", "Merge a group of exceptions into another, or separate it again")
            .example_body(r#"{"into": "0123456789abcdef"}"#),
        get("/v1/logs/patterns", SUMMARY.environment_in("q"), log_patterns)
            .named("listLogPatterns", "List the patterns of log messages")
            .about("The default range is the last hour (`docs/reference/logs.md`).")
            .without(&["status", "persons", "last"])
            .example_query("q=level:>=warn&since=1h"),
    ];
    tagged("Errors and logs", routes)
}

#[derive(Deserialize, JsonSchema)]
struct Group {
    /// The `fingerprint` of a group.
    #[schemars(pattern("^[0-9a-f]{16}$"))]
    fingerprint: String,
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
    /// Only the groups with this status.
    status: Option<ErrorStatus>,
    /// `true` counts the persons of each group, which reads the range a second time.
    persons: Option<bool>,
    /// `true` moves the range to the last occurrence and drops the search, if the group has no event otherwise.
    last: Option<bool>,
    /// `true` estimates the trends of a long range, which is much faster. Counts are exact.
    sample: Option<bool>,
}

impl Options {
    /// Refuses the options that were not taken out before.
    fn selection(self) -> Result<Selection, Refusal> {
        if self.status.is_some() || self.persons.is_some() {
            let message = "status, persons: only GET /v1/errors has these parameters";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        if self.sample.is_some() {
            let message = "sample: only GET /v1/logs/patterns has this parameter";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        if self.last.is_some() {
            let message = "last: only GET /v1/errors/{fingerprint} has this parameter";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        let range = TimeRange::of(&self.since, &self.from, &self.to, &self.timezone)?;
        range.selection(self.q)
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ErrorStatusChange")]
struct Change {
    status: ErrorStatus,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ErrorMerge")]
struct Merge {
    /// The `fingerprint` of the group that gets its events; null separates it again.
    into: Option<String>,
}

async fn errors(
    State(Context { service, .. }): State<Context>,
    InQuery(mut options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Json<ErrorGroups>, ApiError> {
    let (status, persons) = (options.status.take(), options.persons.take() == Some(true));
    let selection = options.selection()?;
    Ok(Json(
        service.errors(&caller, &selection, status, persons).await?,
    ))
}

async fn error(
    State(Context { service, .. }): State<Context>,
    InPath(Group { fingerprint }): InPath<Group>,
    InQuery(mut options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Json<ErrorDetails>, ApiError> {
    let may_move = options.last.take() == Some(true);
    let selection = options.selection()?;
    Ok(Json(
        service
            .error(&caller, &selection, &fingerprint, may_move)
            .await?,
    ))
}

async fn set_status(
    State(Context { service, .. }): State<Context>,
    InPath(Group { fingerprint }): InPath<Group>,
    caller: Authenticated,
    body: JsonBody<Change>,
) -> Result<Json<Change>, ApiError> {
    let change = body.parse()?;
    service
        .set_error_status(&caller, &fingerprint, change.status)
        .await?;
    Ok(Json(change))
}

async fn merge(
    State(Context { service, .. }): State<Context>,
    InPath(Group { fingerprint }): InPath<Group>,
    caller: Authenticated,
    body: JsonBody<Merge>,
) -> Result<Json<Merge>, ApiError> {
    let merge = body.parse()?;
    (service.merge_error(&caller, &fingerprint, merge.into.as_deref())).await?;
    Ok(Json(merge))
}

async fn log_patterns(
    State(Context { service, .. }): State<Context>,
    InQuery(mut options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Json<LogPatterns>, ApiError> {
    let may_sample = options.sample.take().unwrap_or_default();
    let selection = options.selection()?;
    Ok(Json(
        service
            .log_patterns(&caller, &selection, may_sample)
            .await?,
    ))
}
