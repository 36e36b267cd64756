//! The columns and functions that queries can use, the frequent values of fields, and histograms.

use std::collections::BTreeSet;

use axum::extract::State;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_schema::{COMPUTED, Column, Kind};
use watershed_service::{
    FacetsRequest, FacetsResponse, HistogramCell, HistogramKey, JsonPathsRequest, TimeRange,
};

use crate::endpoint::{SAMPLE, SUMMARY};
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, InQuery, JsonBody, Sorted, sorted};
use crate::http::{Authenticated, Context};

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        get("/v1/fields", SAMPLE, fields)
            .named("listFields", "List the columns, JSON paths and SQL functions")
            .example_query("since=1d"),
        post("/v1/facets", SUMMARY, facets)
            .named("countFacets", "Count the frequent values of fields")
            .about("One scan counts all fields and the histogram. Without a range, it covers all time.")
            .example_body(r#"{"fields": ["service_name"], "since": "15m", "bucket_ms": 60000}"#),
        get("/v1/histogram", SUMMARY.environment_in("q"), histogram)
            .named("countOverTime", "Count events over time, by level or by duration")
            .about("The default range is the last hour.")
            .example_query("q=is_log:true&by=level&bucket_ms=600000&since=1d"),
    ];
    tagged("Query", routes)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct HistogramOptions {
    /// A search (`docs/reference/search.md`).
    #[serde(default)]
    q: String,
    /// Required: `level` or `duration`.
    by: HistogramKey,
    /// Required: the width of the buckets, of which there may be 1 000.
    bucket_ms: u64,
    #[serde(default)]
    since: String,
    #[serde(default)]
    from: String,
    #[serde(default)]
    to: String,
    #[serde(default)]
    timezone: String,
}

async fn histogram(
    State(Context { service, .. }): State<Context>,
    InQuery(asked): InQuery<HistogramOptions>,
    caller: Authenticated,
) -> Result<Json<Vec<HistogramCell>>, ApiError> {
    let range = TimeRange::of(&asked.since, &asked.from, &asked.to, &asked.timezone)?;
    let (selection, bucket_ms) = (range.selection(asked.q)?, asked.bucket_ms);
    let cells = service.histogram(
        &caller,
        &selection,
        asked.by,
        bucket_ms.try_into().unwrap_or(i64::MAX),
    );
    Ok(Json(cells.await?))
}

#[derive(Serialize, JsonSchema)]
struct Fields {
    columns: Vec<Field>,
    /// Queries compute these, and `SELECT *` leaves them out.
    computed_columns: Vec<Field>,
    /// The names of the SQL functions.
    functions: &'static [String],
    /// With a time range: up to 1 000 paths that occur in `attributes`, `properties` and `traits`.
    #[serde(skip_serializing_if = "Option::is_none")]
    paths: Option<BTreeSet<String>>,
}

/// A column of `events`.
#[derive(Serialize, JsonSchema)]
struct Field {
    name: &'static str,
    r#type: FieldType,
    description: &'static str,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(in crate::http) enum FieldType {
    Text,
    Json,
    Integer,
    Double,
    Boolean,
    Bytes,
    Timestamp,
}

impl From<Kind> for FieldType {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Text => Self::Text,
            Kind::Json | Kind::Payload => Self::Json,
            Kind::Int | Kind::Int32 => Self::Integer,
            Kind::Float => Self::Double,
            Kind::Bool => Self::Boolean,
            Kind::Bytes => Self::Bytes,
            Kind::Time => Self::Timestamp,
        }
    }
}

fn field(name: &'static str, kind: Kind, description: &'static str) -> Field {
    Field {
        name,
        r#type: kind.into(),
        description,
    }
}

async fn fields(
    State(context): State<Context>,
    InQuery(range): InQuery<JsonPathsRequest>,
    caller: Authenticated,
) -> Result<Sorted<Fields>, ApiError> {
    let mut paths = None;
    if range != JsonPathsRequest::default() {
        paths = Some(context.service.paths(&caller, range).await?);
    }
    let stored = Column::ALL.iter().map(|column| column.spec());
    let computed = COMPUTED.iter();
    Ok(sorted(Fields {
        columns: stored
            .map(|one| field(one.name, one.kind, one.doc))
            .collect(),
        computed_columns: computed
            .map(|one| field(one.name, one.kind, one.doc))
            .collect(),
        functions: watershed_service::function_names(),
        paths,
    }))
}

async fn facets(
    State(context): State<Context>,
    caller: Authenticated,
    body: JsonBody<FacetsRequest>,
) -> Result<Json<FacetsResponse>, ApiError> {
    Ok(Json(context.service.facets(&caller, &body.parse()?).await?))
}
