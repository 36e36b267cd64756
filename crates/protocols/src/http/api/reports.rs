//! Outliers, web vitals, and the lists of persons and sessions.

use axum::extract::State;
use axum::response::IntoResponse as _;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_service::{Outliers, Persons, PersonsWanted, SessionSummary, TimeRange, WebVitals};

use crate::endpoint::{LOOKUP, SAMPLE, SUMMARY};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, Capped, InQuery, JsonBody, Typed};
use crate::http::{Authenticated, Context};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/outliers", SAMPLE.environment_in("q"), outliers)
            .named("findOutliers", "Find the fields that set some events apart")
            .about("The default range is the last hour (`docs/reference/traces.md`).")
            .example_query("q=is_request:true&selection=duration_ms:>1s"),
        get("/v1/web-vitals", SUMMARY.environment_in("q"), web_vitals)
            .named("getWebVitals", "Get the 75th percentile of each web vital")
            .about("The default range is the last hour (`docs/reference/browser.md`).")
            .example_query("since=1d&by=http_route"),
        get("/v1/persons", LOOKUP.environment_in("q"), persons)
            .named("listPersons", "List the most recently seen persons")
            .about("The default range is the last hour (`docs/reference/persons.md`).")
            .example_query("since=14d"),
        post("/v1/search/sessions", LOOKUP, sessions)
            .named("searchSessions", "List the 100 most recently active sessions")
            .about("Each term of the search may be met by another event of a session. The default range is the last hour.")
            .example_body(r#"{"q": "event_type:page is_error:true", "since": "1d"}"#),
    ];
    tagged("Reports", routes)
}

/// A request with a search, a range and these further members.
macro_rules! request {
    ($name:ident { $($members:tt)* }) => {
        #[derive(Default, Deserialize, JsonSchema)]
        #[serde(default, deny_unknown_fields)]
        struct $name {
            /// A search, such as `service_name:cart level:>=warn "timed out"` (`docs/reference/search.md`).
            q: String,
            since: String,
            from: String,
            to: String,
            timezone: String,
            $($members)*
        }

        impl $name {
            fn events(&self) -> Result<watershed_service::Selection, watershed_service::Refusal> {
                TimeRange::of(&self.since, &self.from, &self.to, &self.timezone)?.selection(self.q.clone())
            }
        }
    };
}

request!(OutliersRequest {
    /// A search for the unusual ones among the events, such as `duration_ms:>1s`.
    selection: String,
    /// `true` takes the other events, if they are many, from a sample of the range, and estimates `total`.
    sample: bool,
});
request!(WebVitalsRequest {
    /// A field that splits the page views, such as `http_route`.
    by: Option<String>,
    /// Splits them into steps of time of this length.
    #[schemars(range(min = 1))]
    step_ms: Option<u32>,
});
request!(PersonsRequest {
    /// An id, or a part of a user id, name or e-mail address. It replaces the search and the range.
    who: String,
    /// `who` is a whole id, name or e-mail address, which is much faster to find.
    exact: bool,
    /// `false` counts only the listed persons, which is much faster.
    total: Option<bool>,
});
request!(SessionsSearch {
    /// Up to 200 sessions. They replace the search and the range.
    ids: Option<Vec<String>>,
});

async fn outliers(
    State(Context { service, .. }): State<Context>,
    InQuery(request): InQuery<OutliersRequest>,
    caller: Authenticated,
) -> Result<Json<Outliers>, ApiError> {
    let events = request.events()?;
    Ok(Json(
        service
            .outliers(&caller, &events, &request.selection, request.sample)
            .await?,
    ))
}

async fn web_vitals(
    State(Context { service, .. }): State<Context>,
    InQuery(request): InQuery<WebVitalsRequest>,
    caller: Authenticated,
) -> Result<Json<WebVitals>, ApiError> {
    let (events, by) = (request.events()?, request.by.as_deref());
    Ok(Json(
        service
            .web_vitals(&caller, &events, by, request.step_ms)
            .await?,
    ))
}

async fn persons(
    State(Context { service, .. }): State<Context>,
    InQuery(request): InQuery<PersonsRequest>,
    caller: Authenticated,
) -> Result<Json<Persons>, ApiError> {
    let events = request.events()?;
    let wanted = PersonsWanted {
        who: request.who,
        is_exact: request.exact,
        has_total: request.total.unwrap_or(true),
    };
    Ok(Json(service.persons(&caller, &events, &wanted).await?))
}

async fn sessions(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<SessionsSearch>,
) -> Result<Typed<Capped<SessionSummary>>, ApiError> {
    let request = body.parse()?;
    let (events, ids) = (request.events()?, request.ids.as_deref());
    let (sessions, is_full) = service.sessions(&caller, &events, ids).await?;
    Ok(Typed::capped(Json(sessions).into_response(), is_full))
}
