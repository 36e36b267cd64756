//! `/v1/rules`: the messages of `alerts.proto` as JSON. The body of a request is a rule file.

use axum::extract::{Request, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Deserialize;
use watershed_schema::proto::{
    ApplyRulesRequest, ApplyRulesResponse, ListRulesResponse, TestRulesRequest, TestRulesResponse,
};
use watershed_service::Refusal;

use super::{ApiError, body, parameters};
use crate::http::{Authenticated, Context};

pub(super) fn routes() -> Router<Context> {
    Router::new()
        .route("/v1/rules", get(list).post(apply))
        .route("/v1/rules/test", post(test))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Expected {
    version: Option<u64>,
}

async fn file(request: Request) -> Result<String, Refusal> {
    watershed_panels::text_of(&body(request).await?).map_err(|error| Refusal::Invalid(error.0))
}

async fn list(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
) -> Result<Json<ListRulesResponse>, ApiError> {
    Ok(Json(service.rules(&caller).await?))
}

async fn apply(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    request: Request,
) -> Result<Json<ApplyRulesResponse>, ApiError> {
    let Expected { version } = parameters(request.uri())?;
    let request = ApplyRulesRequest {
        file: file(request).await?,
        expected_version: version,
    };
    Ok(Json(Box::pin(service.apply_rules(&caller, request)).await?))
}

async fn test(
    State(Context { service, .. }): State<Context>,
    caller: Authenticated,
    request: Request,
) -> Result<Json<TestRulesResponse>, ApiError> {
    let range: TestRulesRequest = parameters(request.uri())?;
    let request = TestRulesRequest {
        file: file(request).await?,
        ..range
    };
    Ok(Json(Box::pin(service.test_rules(&caller, request)).await?))
}
