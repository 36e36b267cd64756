//! Service figures, outgoing calls, the service map, the trace list and the trace tree (`docs/reference/traces.md`).

use axum::extract::State;
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;
use watershed_service::{
    Joins, OutgoingCalls, Refusal, ServiceHealth, ServiceMap, ServiceReport, SpanScope, TRACES_MAX,
    TimeRange, TraceSort, TraceSummary, TraceTree,
};

use super::events::{self, Trace};
use crate::endpoint::{LOOKUP, SAMPLE, SCAN, SUMMARY};
use crate::http::answer::{self, Json};
use crate::http::openapi::{Route, get, tagged};
use crate::http::typed::{ApiError, Capped, InPath, InQuery, Typed};
use crate::http::{Authenticated, Context};

const TREE_COLUMNS: &str =
    "timestamp,event_type,event_name,service_name,span_id,parent_id,duration_ms,log_message";

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/services", SUMMARY.environment_in("environment"), services)
            .named("listServices", "Get the rate, errors and latency of services")
            .about("With `service`, the groups are its operations. The default range is the last hour (`docs/reference/traces.md`).")
            .without(&["sort", "limit", "whole", "exact"])
            .example_query("since=1h"),
        get("/v1/services/health", SCAN.environment_in("environment"), health)
            .named("getServiceHealth", "Get the services that fail or are silent")
            .about("As for rules, late events count at their arrival (`docs/reference/console.md#overview`).")
            .example_query("environment=production"),
        get("/v1/services/map", SAMPLE.environment_in("environment"), map)
            .named("getServiceMap", "Get the calls between services")
            .about("Both ends of a call must match the filters. The default range is the last hour.")
            .without(&["sort", "limit", "whole"])
            .example_query("since=1h"),
        get("/v1/services/calls", SUMMARY.environment_in("environment"), calls)
            .named("listOutgoingCalls", "List the statements and the hosts that services call")
            .about("The default range is the last hour (`docs/reference/traces.md`).")
            .example_query("since=1h"),
        get("/v1/joins", SCAN, joins)
            .named("getJoins", "Get the kinds of events that are joined to requests and people")
            .about("It examines the newest 200 events of each kind in one hour (`docs/reference/console.md#add-data`).")
            .example_query("to=2026-01-01T12:00:00Z"),
        get("/v1/search/traces", LOOKUP.environment_in("environment"), list)
            .named("searchTraces", "List the newest or slowest traces")
            .about("A trace is listed if one of its spans matches, or with `whole` its events together. The default range is the last hour.")
            .without(&["exact"])
            .example_query("q=outcome:error&sort=slowest&limit=10"),
        get("/v1/traces/{id}/tree", LOOKUP, tree)
            .named("getTraceTree", "Get a trace as a tree")
            .about("An unknown trace has no rows. One with more than 500 000 events is refused."),
    ];
    tagged("Services", routes)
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
    /// Only the spans of this service.
    service: String,
    /// Only the spans of this `service.namespace`.
    namespace: String,
    /// Only the spans of this deployment environment.
    environment: String,
    /// `newest` by default.
    sort: Option<TraceSort>,
    /// The most traces; 100 by default.
    #[schemars(range(min = 1, max = TRACES_MAX))]
    limit: Option<u32>,
    /// With `true`, each term of the search may be met by another event of the trace.
    whole: Option<bool>,
    /// With `true`, the map counts all spans, however many they are.
    exact: Option<bool>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct CallOptions {
    since: String,
    from: String,
    to: String,
    timezone: String,
    /// Only the calls of this service.
    service: String,
    /// Only the calls of this `service.namespace`.
    namespace: String,
    /// Only the calls of this deployment environment.
    environment: String,
    /// Only the statements for this `db_system`, such as `postgresql`.
    database: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct HealthOptions {
    /// The time of the report; now by default.
    to: String,
    /// Only the services of this deployment environment.
    environment: String,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct JoinOptions {
    /// The time of the report; now by default.
    to: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TreeOptions {
    /// The columns of each row's `event`, separated by commas; by default those that a waterfall shows.
    columns: Option<String>,
}

impl Options {
    fn scope(self) -> Result<SpanScope, Refusal> {
        if self.sort.is_some() || self.limit.is_some() {
            let message = "sort and limit apply only to GET /v1/search/traces";
            return Err(Refusal::Invalid(message.to_owned()));
        }
        if self.whole.is_some() {
            return Err(Refusal::Invalid(
                "whole applies only to GET /v1/search/traces".to_owned(),
            ));
        }
        if self.exact.is_some() {
            return Err(Refusal::Invalid(
                "exact applies only to GET /v1/services/map".to_owned(),
            ));
        }
        let mut scope =
            TimeRange::of(&self.since, &self.from, &self.to, &self.timezone)?.spans()?;
        (scope.search, scope.service) = (self.q, self.service);
        (scope.namespace, scope.environment) = (self.namespace, self.environment);
        Ok(scope)
    }
}

async fn services(
    State(Context { service, .. }): State<Context>,
    InQuery(options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Typed<Json<ServiceReport>>, ApiError> {
    let json = service.service_figures(&caller, options.scope()?).await?;
    Ok(Typed::encoded(json))
}

async fn health(
    State(Context { service, .. }): State<Context>,
    InQuery(options): InQuery<HealthOptions>,
    caller: Authenticated,
) -> Result<Typed<Json<ServiceHealth>>, ApiError> {
    let mut scope = TimeRange::of("", "", &options.to, "")?.spans()?;
    scope.environment = options.environment;
    Ok(Typed::encoded(
        service.service_health(&caller, scope).await?,
    ))
}

async fn joins(
    State(Context { service, .. }): State<Context>,
    InQuery(options): InQuery<JoinOptions>,
    caller: Authenticated,
) -> Result<Typed<Json<Joins>>, ApiError> {
    let scope = TimeRange::of("", "", &options.to, "")?.spans()?;
    Ok(Typed::encoded(service.joins(&caller, scope.to_us).await?))
}

async fn calls(
    State(Context { service, .. }): State<Context>,
    InQuery(options): InQuery<CallOptions>,
    caller: Authenticated,
) -> Result<Typed<Json<OutgoingCalls>>, ApiError> {
    let range = TimeRange::of(
        &options.since,
        &options.from,
        &options.to,
        &options.timezone,
    )?;
    let scope = SpanScope {
        service: options.service,
        namespace: options.namespace,
        environment: options.environment,
        ..range.spans()?
    };
    Ok(Typed::encoded(
        service
            .outgoing_calls(&caller, scope, options.database)
            .await?,
    ))
}

async fn map(
    State(Context { service, .. }): State<Context>,
    InQuery(mut options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Typed<Json<ServiceMap>>, ApiError> {
    let is_exact = options.exact.take() == Some(true);
    let json = service
        .service_map(&caller, options.scope()?, is_exact)
        .await?;
    Ok(Typed::encoded(json))
}

async fn list(
    State(Context { service, .. }): State<Context>,
    InQuery(mut options): InQuery<Options>,
    caller: Authenticated,
) -> Result<Typed<Capped<TraceSummary>>, ApiError> {
    let (sort, limit) = (
        options.sort.take().unwrap_or_default(),
        options.limit.take(),
    );
    let is_whole = options.whole.take() == Some(true);
    let found = service.trace_list(&caller, options.scope()?, is_whole, sort, limit);
    let (json, is_full) = found.await?;
    let response = answer::respond(StatusCode::OK, answer::JSON, json);
    Ok(Typed::capped(response, is_full))
}

async fn tree(
    State(Context { service, .. }): State<Context>,
    InPath(Trace { id }): InPath<Trace>,
    InQuery(options): InQuery<TreeOptions>,
    caller: Authenticated,
) -> Result<Typed<Json<TraceTree<'static>>>, ApiError> {
    let columns = events::projection(options.columns.as_deref().unwrap_or(TREE_COLUMNS))?;
    let json = service.trace_tree(&caller, &id, &columns).await?;
    Ok(Typed::encoded(json))
}
