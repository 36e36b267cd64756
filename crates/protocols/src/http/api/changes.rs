//! `/v1/cdc/checkpoint`.

use axum::extract::State;
use schemars::JsonSchema;
use serde::Serialize;
use watershed_sources::cdc::checkpoint::{Progress, Resumption, Source};

use crate::endpoint::INGEST;
use crate::http::answer::Json;
use crate::http::openapi::{Route, get, post, tagged};
use crate::http::typed::{ApiError, InQuery, JsonBody};
use crate::http::{Authenticated, Context};

const EXAMPLE: &str = r#"{"source": {"cluster": "7", "database": "shop", "slot": "watershed"},
    "checkpoint": {"stream": "a", "timeline": 1, "confirmed": 23803720}, "lag_bytes": 0, "retained_bytes": 56}"#;

pub(super) fn routes() -> Vec<Route> {
    let routes = [
        post("/v1/cdc/checkpoint", INGEST, store)
            .named("putCheckpoint", "Store the progress of a replication slot")
            .about("`watershed cdc postgres` uses it (`docs/reference/changes.md`).")
            .example_body(EXAMPLE),
        get("/v1/cdc/checkpoint", INGEST, read)
            .named("getCheckpoint", "Find where a replication slot resumes")
            .example_query("cluster=7&database=shop&slot=watershed"),
    ];
    tagged("Change capture", routes)
}

#[derive(Serialize, JsonSchema)]
struct StoredCheckpoint {
    /// Always true.
    is_stored: bool,
}

async fn read(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    InQuery(source): InQuery<Source>,
) -> Result<Json<Resumption>, ApiError> {
    Ok(Json(service.resumption(&caller, source).await?))
}

async fn store(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    body: JsonBody<Progress>,
) -> Result<Json<StoredCheckpoint>, ApiError> {
    service.put_checkpoint(&caller, body.parse()?).await?;
    Ok(Json(StoredCheckpoint { is_stored: true }))
}
